"""Where the user reads a task's report, and what the dashboard's plan proposes."""

import re
from copy import replace

import pytest

from sot_tui.agents.permission_modes import EDITS_AND_CHECK
from sot_tui.agents.report import DONE
from sot_tui.engine.client import MergePreviews, PlanTasks, PreviewMerges
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import TurnEnd
from sot_tui.screens.planned.corrections import list_modes
from sot_tui.screens.planned.plan_dialog import PlanDialog
from sot_tui.screens.window_state import DashboardState
from tests.briefing.test_reports import QUESTION, finish_with
from tests.checks.test_check_pushes import push
from tests.lifecycle.test_waits import ENTRY, read
from tests.planned.stand_ins import NOW
from tests.planned.test_task_dialogs import AGENT, PLAN, REQUEST, make_scene
from tests.support.screens.merge_scene import MergeScene, preview
from tests.support.screens.merging import plan_together
from tests.support.screens.pilot import patient_pilot
from tests.support.screens.scenes import open_scene, press

__all__ = ["patient_pilot"]


def make_result(ending):
    scene = make_scene("+ I have looked at the cart.")
    check = scene.fleet.checks[AGENT].replace(turn_end=TurnEnd(answer_end=ending))
    scene.show(scene.fleet.replace(checks={AGENT: check}, started_tasks={AGENT: StartedTask("task:tax", "list")}))
    return scene


@pytest.mark.parametrize("has_reported", [True, False])
async def test_line_shows_the_headline_or_else_the_page_says_that_there_is_none(has_reported):
    async with open_scene(make_result("SITREP: " * has_reported + "cents are kept")) as opened:
        await opened.until(lambda: "I have looked at the cart." in opened.screen_text())
        assert ("cents are kept" in opened.screen_text()) is has_reported
        assert ("It gave no report" in opened.screen_text()) is not has_reported


@pytest.mark.parametrize("keyword", ["SITREP:", "**SITREP:**", "SITREP-QUESTION:"])
async def test_page_shows_a_report_without_its_keyword(keyword):
    async with open_scene(make_scene(f"+ {keyword} cents are kept")) as opened:
        await opened.until(lambda: re.search("Claude Code  .*cents are kept", opened.screen_text()))
        assert re.search("Claude Code  +cents are kept", opened.screen_text())


@pytest.mark.parametrize(
    ("report", "body"),
    [("SITREP: cents are kept", "Check passed. cents are kept"), (QUESTION, "Asks: I need the key")],
)
def test_push_gives_the_headline_once(report, body):
    assert push((finish_with(f"I have looked at the cart.\n{report}", state=DONE, registry_entries={}), NOW)) == [body]


@pytest.mark.parametrize(("chosen", "tries", "words"), [(0, 2, "goes back to the agent once"), (1, 1, "waits for you")])
async def test_plan_sends_a_failure_back_once_unless_the_user_has_chosen(chosen, tries, words):
    async with open_scene(make_scene()) as opened:
        dialog = PlanDialog(opened.app.machine_state, replace(REQUEST, tries=chosen), PLAN, may_be_one=False)
        await opened.app.push_screen(dialog)
        await opened.until(lambda: words in opened.screen_text())
        assert dialog.request.tries == tries


@pytest.mark.parametrize("can_allow", [True, False])
async def test_plan_offers_the_check_only_if_the_engine_can_allow_it(can_allow):
    plan = replace(PLAN, can_allow_check=can_allow)
    async with open_scene(make_scene()) as opened:
        await opened.app.push_screen(dialog := PlanDialog(opened.app.machine_state, REQUEST, plan, may_be_one=False))
        await press(opened)
        assert (EDITS_AND_CHECK in list_modes(dialog.request, dialog.plan)) is can_allow


@pytest.mark.parametrize("names", [["tax"], ["tax", "coupons"]])
async def test_merge_plan_shows_the_headline(names):
    async def plan(command):
        return MergePreviews(tuple(replace(preview(key), headline="cents are kept") for key in command.agents))

    scene = MergeScene()
    scene.answers[PreviewMerges] = plan
    async with open_scene(scene) as opened:
        await plan_together(opened, [f"row:shop-wt-{name}" for name in names])
        await opened.until(lambda: "cents are kept" in opened.screen_text())


def test_question_that_hooks_have_recorded_is_listed_as_a_result():
    agents = {"tax": ENTRY.replace(state=State.BLOCKED, question="I need the key", fact="question")}
    scene = make_scene()
    scene.show(finish_with(QUESTION, registry_entries=agents))
    line = DashboardState(scene).local.find_agent_list_entry(read(scene.fleet)[0].id)
    assert (line.has_result, line.awaits_decision) == (True, True)


async def test_plan_shows_the_briefing_after_the_text():
    scene = make_scene()
    scene.answers[PlanTasks] = replace(PLAN, shown_text="Round tax", shown_briefing="Your user is away")
    async with open_scene(scene) as opened:
        await opened.app.push_screen(PlanDialog(opened.app.machine_state, REQUEST, PLAN, may_be_one=False))
        await press(opened, "t")
        await opened.until(lambda: "Your user is away" in opened.screen_text())
