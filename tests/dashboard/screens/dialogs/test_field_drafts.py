"""Every dialog's text is back in the next dashboard, even if the last one closed before any pause in typing."""

from copy import replace

import pytest
from textual.widgets import Input

from sot_tui.engine import client as commands
from sot_tui.fleet.planned.conditions import AT, NOW, StartCondition
from sot_tui.git.working_copy.values import ProjectQuestion, ProjectRecipe
from sot_tui.screens.answers.questions import question_from_request
from sot_tui.screens.dialogs.hand_over import HandOverDialog
from sot_tui.screens.dialogs.name_and_note import NameAndNoteDialog
from sot_tui.screens.dialogs.own_words import TextAnswerDialog
from sot_tui.screens.dialogs.project import ProjectDialog
from sot_tui.screens.machines.dialog import SshDestinationDialog
from sot_tui.screens.merges.plan_dialog import MergeDialog
from sot_tui.screens.planned.edit_dialog import EditTaskDialog
from sot_tui.screens.prompts.box import SendWhenDialog
from sot_tui.screens.pulls.dialog import PullRequestDialog
from sot_tui.screens.terminals import live
from sot_tui.screens.text_box import field_draft
from tests.answers.screens.test_requests import ASKED
from tests.planned.test_task_dialogs import SECOND
from tests.pulls.test_confirming_in_dialogs import planned
from tests.support.screens.merge_scene import MergeScene, preview
from tests.support.screens.real_engine import joined_dashboard
from tests.support.screens.scenes import open_scene

pytestmark = [pytest.mark.shorten(field_draft, AUTOSAVE_SECS=600), pytest.mark.shorten(live, RETRY_SECS=0)]

AGENT = "row:shop-wt-coupons"
HAND_OVER = commands.HandOverPlan(("codex",), "Go on", "/notes.md")
PROJECT = ProjectQuestion("/shop", ProjectRecipe(), ProjectRecipe())
DIALOG_BY_FIELDS = {
    "#name, #note": lambda state, _: NameAndNoteDialog(state, AGENT, "coupons"),
    "#own-text": lambda state, line: TextAnswerDialog(state, line, question_from_request(ASKED)),
    "#hand-over-prompt": lambda state, line: HandOverDialog(state, line, HAND_OVER, ()),
    "#project-setup, #project-check": lambda state, _: ProjectDialog(state, PROJECT),
    "#pull-title, #pull-body": lambda state, _: PullRequestDialog(state, AGENT),
    "#merge-message, #merge-commit-messages Input": lambda state, _: MergeDialog(state, AGENT),
    "#prompt-text, #spawn-when": lambda state, _: EditTaskDialog(state, SECOND),
    "#when": lambda state, _: SendWhenDialog(state, NOW, AGENT),
    "#host": lambda state, _: SshDestinationDialog(state, ""),
}


async def open_fields(opened, selector):
    state = opened.app.machine_state
    await opened.app.push_screen(DIALOG_BY_FIELDS[selector](state, state.find_agent_list_entry(AGENT)))
    await opened.until(lambda: not any(worker.group == "plan" for worker in opened.app.workers))
    await opened.pilot.pause()
    return [opened.app.screen.query_one(part) for part in selector.split(", ")]


def name_text_attribute(field):
    return "value" if isinstance(field, Input) else "text"


@pytest.mark.parametrize("selector", DIALOG_BY_FIELDS)
async def test_text_is_back_after_quitting(selector):
    scene = MergeScene()
    scene.viewers.clear()
    scene.answers[commands.PreviewMerges] = commands.MergePreviews((replace(preview(AGENT), is_accepted=True),))
    scene.answers[commands.PlanNextPullRequestStep] = planned()
    async with open_scene(scene) as opened:
        for field in await open_fields(opened, selector):
            setattr(field, name_text_attribute(field), f"typed in {field.id}")
        await opened.pilot.pause()
    scene.answers[commands.LoadDrafts] = commands.SavedDraftList(tuple(scene.drafts.values()))
    async with open_scene(scene) as opened:
        await opened.until(opened.app.dashboard.drafts.list_unsent)
        for field in await open_fields(opened, selector):
            assert getattr(field, name_text_attribute(field)) == f"typed in {field.id}"


async def test_prompt_still_waits_for_its_time_after_quitting(comm_home):
    when = StartCondition(AT, at=4e9)
    async with joined_dashboard(comm_home) as opened:
        draft = opened.app.dashboard.drafts.get_or_create_prompt_draft(("anna",))
        draft.text = "Not before then"
        draft.when = when
    async with joined_dashboard(comm_home) as opened:
        await opened.until(lambda: [draft.when for draft in opened.app.dashboard.drafts.list_unsent()] == [when])
