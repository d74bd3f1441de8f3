"""A planned task keeps its planner's environment, and the machine is called awake only where that is so."""

import os
import sys
import time
from pathlib import Path

import pytest

from sot_tui.base import processes
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.planned import recovery, stay_awake
from sot_tui.engine.terminals.environment import agent_shell, kept_environment, planned_environment
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.values import PlannedTask
from tests.planned.night import GATE
from tests.planned.short_waits import NO_PLUGIN
from tests.support.polling import until

pytestmark = NO_PLUGIN


def test_environment_outlives_the_engine_and_after_a_reboot_names_what_is_missing(tmp_path, monkeypatch):
    monkeypatch.setattr(planned_environment, "KEEPER_POLL_SECS", 0.05)
    home = get_current_comm_home()
    engine = {**os.environ, "SHELL": "/bin/bash", "PWD": str(tmp_path)}
    Path(engine["HOME"], ".bashrc").write_text("export REGION=eu STAGE=live API_KEY=paid")
    planner = engine | {"REGION": "eu", "STAGE": "test", "TOKEN": "made-up", "GNOME_X": "1", "_SOT_SHELL": "/bin/bash"}
    found = agent_shell.read_agent_shell(home, planner, str(tmp_path), "none").variables
    task = task_file.StoredTask(PlannedTask("a", "a", *[str(tmp_path)] * 3, "a", "claude"))
    record = kept_environment.record_environment(home, found.environ, str(tmp_path))
    with planned_environment.keep_environment(engine, found.environ, record, [task]) as (task,):
        task_file.TASK_FILE.save(home.disk, engine, task_file.TaskFileContents((task,)))
    assert "made-up" not in Path(task_file.TASK_FILE.get_path(engine)).read_text()
    environ, lacks = planned_environment.restore_environment(home, engine, task)
    assert (environ["TOKEN"], environ["STAGE"], lacks) == ("made-up", "test", "")
    task_file.TASK_FILE.save(home.disk, engine, task_file.TaskFileContents(()))
    until(lambda: processes.is_pid_unused(task.environment.pid))
    environ, lacks = planned_environment.restore_environment(home, engine, task)
    assert lacks.startswith("it was planned with STAGE")
    assert "TOKEN" in lacks
    assert (environ["REGION"], "API_KEY" in environ, "GNOME" in lacks) == ("eu", False, False)
    again = engine | {"STAGE": "test", "TOKEN": "made-up"}
    assert not planned_environment.restore_environment(home, again, task)[1]
    assert "your shell's TOKEN" in planned_environment.restore_environment(home, again | {"TOKEN": "new"}, task)[1]


@pytest.mark.e2e
@pytest.mark.timeout(300)
@pytest.mark.shorten(recovery, SETTLE_SECS=1)
def test_tasks_are_held_after_a_reboot_until_the_variable_is_back(night, machine, monkeypatch):
    machine.stop()
    monkeypatch.setenv("DATABASE", "test-db")
    machine.start()
    night.plan("a", "echo $DATABASE >a", "at", at=time.time() + 3600)
    later = night.plan("b", "touch b", "at", at=time.time() + 3600)
    monkeypatch.delenv("DATABASE")
    night.cut_power()
    machine.start()
    for stored in task_file.TASK_FILE.load(get_current_comm_home().disk, os.environ).tasks:
        machine.run_engine_command("change_task", id=stored.task.id, when={})
    night.wait_for(**dict.fromkeys("ab", "held: it was planned with DATABASE, which sot-tui does not store"))
    machine.run_engine_command("change_task", id=later, when={})
    night.wait_for(b="passed")
    machine.stop()
    monkeypatch.setenv("DATABASE", "again")
    machine.start()
    night.wait_for(a="passed")
    assert (night.tree("a") / "a").read_text() == "again\n"


@pytest.mark.stress
@pytest.mark.e2e
@pytest.mark.timeout(300)
@pytest.mark.shorten(recovery, SETTLE_SECS=1)
def test_task_that_a_reboot_interrupted_does_not_go_on_without_its_variable(night, machine, monkeypatch):
    machine.stop()
    monkeypatch.setenv("DATABASE", "test-db")
    machine.start()
    night.plan("a", GATE)
    night.wait_for(a="working")
    monkeypatch.delenv("DATABASE")
    night.cut_power()
    machine.start()
    until(lambda: "started with DATABASE" in night.lines().get("shop/a", {}).get("summary", ""), night.describe)
    assert night.heard() == [GATE]
    machine.stop()
    monkeypatch.setenv("DATABASE", "test-db")
    machine.start()
    until(lambda: len(night.heard()) == 2, night.heard)


@pytest.mark.skipif(sys.platform != "linux", reason="a Mac has caffeinate")
@pytest.mark.parametrize(
    ("systemd", "desktop", "gnome", "expected"),
    [
        (257, "", None, True),
        (252, "KDE", None, False),
        (257, "ubuntu:GNOME", None, False),
        (252, "GNOME", "exit 1", False),
        (252, "GNOME", "", True),
        (None, "", None, False),
    ],
)
def test_machine_counts_as_kept_awake_only_with_a_lock_that_binds(tmp_path, systemd, desktop, gnome, expected):
    for name, script in {"systemd": systemd and f"echo systemd {systemd}", "gnome-session": gnome}.items():
        if script is not None:
            (tmp_path / f"{name}-inhibit").write_text(f"#!/bin/sh\n{script}\n")
            (tmp_path / f"{name}-inhibit").chmod(0o755)
    assert stay_awake.can_prevent_sleep({"PATH": str(tmp_path), "XDG_CURRENT_DESKTOP": desktop}) == expected
