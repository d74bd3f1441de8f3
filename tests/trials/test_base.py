"""A plan names its base, says what that lacks, and runs the check there."""

import os

import pexpect
import pytest

from tests.planned.night import GATE, git
from tests.support.programs import QUOTED_COMMAND

pytestmark = pytest.mark.e2e


def commit(folder, name):
    (folder / name).write_text(name)
    git(folder, "add", ".")
    git(folder, "commit", "-qm", name)


def test_check_runs_only_when_asked_and_not_again_on_a_tree_that_has_just_passed(night, machine):
    night.set_check(f"echo >> ~/runs; {GATE}")
    machine.start()
    assert "Base: main.\n" in night.plan_list("- Round tax", "--dry-run")
    assert night.preview()["running_trials"] == 0
    assert night.preview(try_base=True)["base"] == "main, whose check is running"
    machine.write("go", "")
    assert night.try_plan()["base"] == "main, which passes its check"
    assert night.try_plan(try_base=True)["base"] == "main, which passes its check"
    assert (machine.home / "runs").read_text() == "\n"
    assert [path for path in (night.project / ".git").rglob("*") if path.is_symlink()] == []
    commit(night.project, "newer")
    assert night.preview()["base"] == "main"


def test_check_that_is_not_approved_does_not_run(night, machine):
    git(night.project, "config", "sot-tui.check", "touch ~/ran")
    machine.start()
    assert night.try_plan(try_base=True)["base"] == "main"
    assert not (machine.home / "ran").exists()


def test_base_is_fetched_and_checked_as_a_task_would_get_it(night, machine):
    origin = machine.folder / "origin"
    git(machine.folder, "clone", "-q", night.project, origin)
    git(night.project, "remote", "add", "-f", "origin", origin)
    commit(origin, "broken")
    machine.start()
    warning = night.try_plan(try_base=True)["warnings"][0]
    assert warning["problem"] == "On origin/main alone: The check failed (exit 1). FAILED broken"
    commit(night.project, "mine")
    warning = night.try_plan(try_base=True)["warnings"][0]
    assert warning["problem"] == "main is 1 ahead of origin/main and 1 behind; starting from main"


@pytest.mark.stress
def test_shell_prints_results_while_it_asks_and_outlasts_its_daemon(night, machine):
    commit(night.project, "broken")
    tasks = machine.write("list.md", "- touch tax\n- touch vat\n")
    machine.start()
    command = f"{QUOTED_COMMAND} spawn --tasks {tasks}"
    with pexpect.spawn(command, cwd=night.project, env=dict(os.environ), timeout=90) as shell:
        shell.expect(r"Go ahead.*On main alone.*FAILED broken.*Go ahead")
        shell.sendline("s")
        shell.expect(r"It failed without the agent too.*Go ahead")
        machine.stop()
        shell.sendline("y")
        shell.expect("Planned 2 tasks")
