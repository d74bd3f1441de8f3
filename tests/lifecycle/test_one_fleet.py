"""Commands take the running engine's fleet, and the engine knows of their landings."""

import json
import os
import signal

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.comm.registry import read_registry
from sot_tui.engine.checks import lapses
from sot_tui.engine.control_socket.ops import window_ops
from sot_tui.engine.planned import resting
from sot_tui.fleet.reading import current, scan
from tests.nights import wall_clock
from tests.nights.stage import wrap_installation
from tests.planned.night import Night
from tests.planned.short_waits import NO_PLUGIN
from tests.support.held_landing import hold_landing
from tests.support.machine import machine
from tests.support.polling import until

__all__ = ["machine"]
pytestmark = [pytest.mark.e2e, pytest.mark.slow, pytest.mark.shorten(resting, GRACE_SECS=1, RETRY_SECS=1), NO_PLUGIN]

WORK = "touch tax; git add tax; git commit -m Tax"


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.use_script_with_conversation()
    machine.project = made.project
    return made


def finish_task(night):
    night.machine.start()
    night.plan("tax", WORK)
    until(lambda: night.lines()["shop/tax"].get("run", {}).get("ended"), night.describe)
    return night.lines()["shop/tax"]


def list_task(night):
    return next(line for line in json.loads(night.machine.run("list", "--json"))["agents"] if line["row"])


@pytest.mark.shorten(window_ops, PART_CHARS=300)
def test_command_sees_each_message_that_was_just_filed_without_a_scan(night, monkeypatch):
    address = finish_task(night)["handle"]
    home = get_current_comm_home()
    monkeypatch.setattr(scan, "scan_fleet", lambda *_, **__: pytest.fail("it scanned"))
    for count in range(1, 21):
        with open(home.inbox_path(address), "a") as inbox:
            print(json.dumps({"from": "other", "to": "", "msg": "Hello"}), file=inbox)
        assert current.read_fleet(home, os.environ, read_registry(home)).mail[address].total == count


def test_task_is_landing_for_as_long_as_the_command_lives_even_with_a_new_engine(night):
    finish_task(night)
    with hold_landing(night.machine, night.project, "--passed") as command:
        assert night.lines()["shop/tax"]["phase"] == "landing"
        night.kill_service()
        night.machine.start()
        assert list_task(night)["phase_reason"] == "it is being merged: from the command line"
        command.kill()
    assert list_task(night)["phase"] == "to_review"
    night.machine.run("merge", "--passed", "--keep", "--yes")
    until(lambda: list_task(night)["phase"] == "landed")
    assert not list(night.machine.folder.glob("**/tui/landings/*"))


def test_task_is_unknown_to_a_command_that_cannot_reach_the_engine(night, monkeypatch):
    night.machine.start()
    night.plan_list("- touch one\n- touch two\n", "--run", "side-by-side")
    until(lambda: list(night.states().values()) == ["passed", "passed"], night.describe)
    own, other = (line for line in night.lines().values() if line["row"])
    night.machine.daemon.send_signal(signal.SIGSTOP)
    try:
        task = list_task(night)
        monkeypatch.setenv("SOT_WORKSPACE_ID", own["row"])
        listing = night.machine.run("list")
    finally:
        night.machine.daemon.send_signal(signal.SIGCONT)
    assert (task["phase"], task["phase_reason"]) == (None, "unknown, since no background service answers")
    fellow = listing.partition("the other tasks of your list:\n")[2]
    assert fellow.split()[0] == f"@{other['handle']}:"
    assert "; task: unknown, since no background service answers\n" in fellow
    assert "not started" not in listing


def test_task_gets_its_prompt_and_its_result_after_the_clock_is_set_back(night):
    machine = night.machine
    machine.commands = wrap_installation(machine.commands, machine.folder / "installation")
    machine.start()
    wall_clock.set_offset(machine.folder, -600)
    night.plan("tax", WORK)
    night.wait_for(tax="passed")


@pytest.mark.stress
@pytest.mark.shorten(lapses, FILES_SECS=1)
def test_edit_in_the_main_checkout_is_named_until_it_is_undone(night):
    night.machine.start()
    night.plan("tax", "touch tax; touch -t 202001010000 ../../shop/stray")
    night.wait_for(tax="passed")
    assert list_task(night)["check"]["main_checkout_changes"] == ["stray"]
    (night.project / "stray").unlink()
    until(lambda: not list_task(night)["check"]["main_checkout_changes"])


def test_task_is_checked_again_when_its_discarded_worktree_is_restored(night):
    finish_task(night)
    night.machine.run("worktree-clean", "--discard", "--ignored", "tax")
    night.wait_for(tax="not_run")
    night.machine.run("worktree-new", "tax", "--restore")
    night.wait_for(tax="passed")
