"""The plan follows its trials without holding up a key, and one key checks again what a base has held."""

import asyncio
from copy import replace

import pytest

from sot_tui.engine.client import CountTrials, PlanTasks, RunCheck, TrialCount
from sot_tui.fleet.planned.warnings.trials import TRIAL
from sot_tui.fleet.planned.warnings.values import PlanWarning
from sot_tui.git.checks.results import CheckState
from sot_tui.screens.checks.dialog import CheckDialog
from sot_tui.screens.planned import trials
from sot_tui.screens.planned.plan_dialog import PlanDialog
from tests.planned.test_task_dialogs import PLAN, REQUEST, make_scene
from tests.support.screens.night import Night
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import open_scene, press

__all__ = ["patient_pilot"]
pytestmark = pytest.mark.shorten(trials, POLL_SECS=0.05)

OFFER = PlanWarning(TRIAL.topic, "It has not been tried", agent="claude")
UNTRIED = replace(PLAN, base="main", warnings=(OFFER,))


async def test_agent_is_tried_once_and_only_after_the_key():
    def count_trials():
        return sum(bool(command.try_agent) for command in scene.commands_of_type(PlanTasks))

    async def preview(command):
        if command.try_agent:
            return replace(UNTRIED, running_trials=1)
        failure = OFFER.replace(problem="It failed. " * 30, remedy="Try another", output=("no port",))
        return replace(UNTRIED, warnings=(failure,)) if count_trials() else UNTRIED

    scene = make_scene()
    scene.answers |= {PlanTasks: preview, CountTrials: TrialCount(0)}
    async with open_scene(scene, (80, 24)) as opened:
        await opened.app.push_screen(PlanDialog(opened.app.machine_state, REQUEST, UNTRIED, may_be_one=False))
        await opened.until(lambda: scene.commands_of_type(PlanTasks))
        assert (scene.commands_of_type(PlanTasks)[0].try_base, count_trials()) == (True, 0)
        await press(opened, "s")
        await opened.until(lambda: "press t to read on" in opened.screen_text())
        await press(opened, "down", "t")
        await opened.until(lambda: "Try another" in opened.screen_text())
        assert count_trials() == 1


async def test_late_result_undoes_no_correction():
    async def preview(_command):
        await is_ready.wait()
        return replace(UNTRIED, base="main, which passes")

    is_ready = asyncio.Event()
    scene = make_scene()
    scene.answers[PlanTasks] = preview
    async with open_scene(scene) as opened:
        await opened.app.push_screen(dialog := PlanDialog(opened.app.machine_state, REQUEST, UNTRIED, may_be_one=False))
        await opened.until(lambda: scene.commands_of_type(PlanTasks))
        await press(opened, "w")
        is_ready.set()
        await opened.until(lambda: "which passes" in opened.screen_text())
        assert dialog.request.time_limit == 7200


async def test_one_key_checks_again_all_that_a_failing_base_has_held():
    scene = Night([(name, name, "! Done", "") for name in ("tax", "vat", "fee")])
    checks = scene.fleet.checks
    held = {key: checks[key].replace(state=CheckState.BASE_FAILS) for key in ("row:shop-wt-tax", "row:shop-wt-vat")}
    scene.show(scene.fleet.replace(checks=checks | held))
    async with open_scene(scene) as opened:
        await opened.app.push_screen(dialog := CheckDialog(opened.app.machine_state, "row:shop-wt-tax"))
        await dialog.action_act("reload")
        await opened.until(lambda: "Checking 2 tasks again" in opened.screen_text())
        assert [command.agent for command in scene.commands_of_type(RunCheck)] == list(held)
