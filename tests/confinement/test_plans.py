"""A plan for the sandbox learns before anything starts whether its set-up and check work confined."""

import asyncio
import json
import os
from copy import replace
from pathlib import Path

import pexpect
import pytest

from sot_tui.base import paths
from sot_tui.engine.client import CountTrials, PlanTasks, TrialCount
from sot_tui.fleet.planned.warnings.agents import warn_of_unconfinable_commands
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe
from sot_tui.screens.planned import trials
from sot_tui.screens.planned.plan_dialog import PlanDialog
from tests.planned.night import GATE, Night, git
from tests.planned.test_task_dialogs import PLAN, REQUEST, make_scene
from tests.support.polling import until
from tests.support.programs import QUOTED_COMMAND
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import open_scene, press

__all__ = ["patient_pilot"]

STATUS = json.dumps({"enabled": True, "strictMode": True, "autoAllowBashIfSandboxed": True})
CLAUDE = f"""#!/bin/sh
case "$*" in
  "sandbox --help") echo claude sandbox ;;
  *"sandbox status") echo '{STATUS}' ;;
  *) exec "$0-script" "$@" ;;
esac
"""
"""It claims to have a sandbox, and has none. So these tests give it only harmless commands."""


def pretend_to_have_sandbox(program):
    program.rename(f"{program}-script")
    program.write_text(CLAUDE)
    program.chmod(0o755)


@pytest.fixture
def night(machine):
    made = Night(machine)
    made.use_script_with_conversation()
    pretend_to_have_sandbox(machine.home / ".local/bin/claude")
    machine.start()
    return made


def plan_in_shell(night, options):
    tasks = night.machine.write("list.md", "- touch tax\n")
    command = f"{QUOTED_COMMAND} plan {tasks} {options}"
    return pexpect.spawn(command, cwd=night.project, env=dict(os.environ), timeout=90, dimensions=(40, 400))


@pytest.mark.e2e
@pytest.mark.needs("bwrap")
def test_base_that_passes_only_with_the_users_rights_starts_no_sandboxed_task(night, machine):
    question.save_answer(str(night.project), ProjectRecipe(setup="touch ~/database"))
    (warning, *_) = night.try_plan(try_base=True, mode="sandbox")["warnings"]
    assert (warning["topic"], warning["mode"]) == ("sandbox", "auto")

    machine.write(".claude/settings.json", {"permissions": {"disableAutoMode": "disable"}})
    question.save_answer(str(night.project), ProjectRecipe(check="touch ~/database"))
    with plan_in_shell(night, "--mode sandbox --yes") as shell:
        shell.expect("main passes only outside the sandbox: touch: .* plan with --mode 'edits and check'")
        shell.expect(pexpect.EOF)
    assert shell.exitstatus == 1
    assert night.states() == {}


@pytest.mark.e2e
@pytest.mark.needs("bwrap")
def test_check_that_is_approved_for_a_sandboxed_plan_first_runs_confined(night, machine):
    git(night.project, "config", "--remove-section", "sot-tui")
    (night.project / "Makefile").write_text("test:\n\t-touch ~/escaped\n\t@echo '3 passed, 2 skipped in 0.1s'\n")
    git(night.project, "add", "Makefile")
    git(night.project, "commit", "-qm", "Add the tests")
    with plan_in_shell(night, "--mode sandbox") as shell:
        shell.expect("Use these settings")
        shell.sendline("y")
        shell.expect("passes its check with 2 tests skipped.*Planned 1 task")
    assert "trying the check on the base" not in Path(paths.events_log_path(os.environ)).read_text()
    assert not (machine.home / "escaped").exists()


@pytest.mark.e2e
@pytest.mark.needs("bwrap")
def test_user_need_not_wait_for_the_base_and_the_task_is_still_confined(night, machine):
    escape = "[ ! -e tax ] || ! touch ~/escaped"
    question.save_answer(str(night.project), ProjectRecipe(setup="! touch ~/escaped", check=f"{GATE} && {escape}"))
    with plan_in_shell(night, "--mode sandbox") as shell:
        shell.expect("Press Enter to start without its result")
        assert night.states() == {}
        shell.sendline("")
        shell.expect("Planned 1 task")
    machine.write("go", "")
    night.wait_for(**{"touch-tax": "passed"})
    assert not (machine.home / "escaped").exists()


@pytest.mark.e2e
@pytest.mark.needs("bwrap")
def test_check_of_a_sandboxed_task_in_the_users_own_checkout_is_confined(night, machine):
    question.save_answer(str(night.project), ProjectRecipe(check="! touch ~/escaped"))
    night.plan("", "touch tax", mode="sandbox", in_place=True)
    (name,) = until(
        lambda: [name for name, line in night.lines().items() if line.get("state") == "done"], night.describe
    )
    assert "Committed" in machine.run("merge", f"@{name}", "--commit", "--yes")
    assert not (machine.home / "escaped").exists()


class WaitingPlan:
    """An engine whose trial of the base ends, with `warnings`, when `has_ended` is set."""

    def __init__(self, *warnings):
        self.scene = make_scene()
        self.scene.answers |= {PlanTasks: self._plan, CountTrials: self._count}
        self.has_ended = asyncio.Event()
        self.stored = []
        self._warnings = warnings

    async def _count(self, _command):
        return TrialCount(0 if self.has_ended.is_set() else 1)

    async def _plan(self, command):
        is_running = not self.has_ended.is_set()
        plan = replace(PLAN, base="main", running_trials=int(is_running), warnings=() if is_running else self._warnings)
        if is_running and command.awaits_base:
            return replace(plan, is_waiting=True)
        if not command.preview:
            self.stored.append(command)
        return plan

    async def confirm(self, opened):
        dialog = PlanDialog(opened.app.machine_state, REQUEST, replace(PLAN, base="main"), may_be_one=False)
        await opened.app.push_screen(dialog)
        await press(opened, "y")
        await opened.until(lambda: "once the base has passed in the sandbox" in opened.screen_text())
        assert not self.stored
        return dialog


@pytest.mark.shorten(trials, POLL_SECS=0.05)
@pytest.mark.parametrize("is_patient", [True, False])
async def test_dashboard_starts_the_plan_after_the_trial_or_at_a_second_key(is_patient):
    engine = WaitingPlan()
    async with open_scene(engine.scene) as opened:
        await engine.confirm(opened)
        if is_patient:
            engine.has_ended.set()
        else:
            await press(opened, "y")
        await opened.until(lambda: "Planned" in opened.screen_text())
        assert len(engine.stored) == 1


@pytest.mark.shorten(trials, POLL_SECS=0.05)
async def test_dashboard_stays_open_for_a_base_that_needs_the_users_rights_and_offers_a_mode():
    engine = WaitingPlan(warn_of_unconfinable_commands("main passes only outside the sandbox", "auto"))
    async with open_scene(engine.scene, (160, 40)) as opened:
        dialog = await engine.confirm(opened)
        engine.has_ended.set()
        await opened.until(lambda: "Nothing has started" in opened.screen_text())
        assert "press s for the mode auto" in opened.screen_text()
        await press(opened, "s")
        await opened.until(lambda: dialog.request.mode == "auto")
        assert not engine.stored
