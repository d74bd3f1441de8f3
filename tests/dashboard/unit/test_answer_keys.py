"""A key or click answers only the question that the user has had time to read, and only once."""

import pytest

from sot_tui.agents.channels.effects import ALLOW_ONCE, DENY
from sot_tui.agents.report import StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.engine.client import AnswerAgentRequest, AnswerDialog, TerminalDialogContent
from sot_tui.fleet.values.requests import PendingAgentRequest
from sot_tui.screens.answers import questions
from sot_tui.screens.list import replying
from sot_tui.screens.terminals.question_placement import ShownQuestionState
from tests.dashboard.unit.list_window import Window, change, change_row, clock
from tests.support.screens.fleets import DIALOG, NOW, agents, entry

__all__ = ["clock"]

pytestmark = pytest.mark.guard


QUESTION = questions.question_from_dialog(DIALOG)
OTHER_QUESTION = questions.question_from_dialog(
    TerminalDialogContent(tuple(line.replace("build", "home") for line in DIALOG.lines), DIALOG.keys)
)
SHOWN_AT = 1000.0


def show(window, question, *, visible=True):
    window.pane.shown_question = ShownQuestionState(question, visible)
    window.pane.question_shown_at = SHOWN_AT
    window.answerer.record_question_shown_in_pane()


@pytest.fixture
def window():
    window = Window({"first": "? make", "api": "? rm -rf build", "web": "? make test", "busy": "* Working"}, "api")
    show(window, QUESTION)
    return window


async def press(window, key, after=5.0):
    """Press a key some seconds after the question was shown, and return the answers sent so far."""
    window.state.dashboard.typed_at = SHOWN_AT + after
    window.answerer.handle_answer_key(key)
    await window.screen.finish()
    return [(answer.row, answer.key) for answer in window.scene.commands_of_type(AnswerDialog)]


async def test_key_answers_a_question_that_the_user_selected_unless_it_was_typed_ahead(window):
    assert not await press(window, "1", after=-0.1)
    assert "only just appeared" in window.message
    assert await press(window, "1", after=0.1) == [("api", "1")]


async def test_key_is_ignored_if_the_question_was_just_replaced(window):
    window.pane.shown_question = ShownQuestionState(OTHER_QUESTION, fully_visible=True)
    assert not await press(window, "1", after=0.1)
    show(window, OTHER_QUESTION)
    assert not await press(window, "1", after=0.1)
    assert await press(window, "1") == [("api", "1")]


async def test_key_is_ignored_if_the_selected_agent_has_just_begun_to_ask(window):
    window.select("busy")
    show(window, None)
    window.scene.put("busy", "? make")
    window.refresh()
    show(window, QUESTION)
    assert not await press(window, "1", after=0.1)


async def test_click_is_ignored_if_the_buttons_have_just_moved(window):
    window.pane.request_view.moved_at = SHOWN_AT + 4.9
    window.state.dashboard.clicked_at = SHOWN_AT + 5
    assert not await press(window, "1")


async def test_key_pressed_twice_does_not_answer_the_next_agent(window, clock):
    clock.now = SHOWN_AT + 5
    await press(window, "1")
    assert window.selected != "api"
    show(window, QUESTION)
    assert await press(window, "1", after=5.1) == [("api", "1")]


async def test_key_first_reveals_a_question_that_is_not_visible(window):
    show(window, QUESTION, visible=False)
    assert not await press(window, "1")
    assert len(window.screen.dialogs) == 1


@pytest.mark.parametrize("meanwhile", [lambda w: w.select("web"), lambda w: setattr(w, "is_typing", True)])
async def test_full_screen_question_does_not_open_after_the_user_has_moved_on(window, meanwhile):
    show(window, QUESTION, visible=False)
    window.answerer.handle_answer_key("1")
    meanwhile(window)
    await window.screen.finish()
    assert not window.screen.dialogs


async def test_keys_are_refused_while_an_answer_is_being_sent_or_nothing_can_be_read(window):
    explain = window.availability.explain_why_action_unavailable
    assert not explain("answer")
    window.view.is_opening = True
    assert "only just appeared" in explain("answer")
    window.view.is_opening = False
    window.state.dashboard.typed_at = SHOWN_AT + 5
    window.answerer.handle_answer_key("1")
    reason = explain("answer")
    await window.screen.finish()
    assert "on its way" in reason
    window.select("busy")
    assert "not asking" in explain("answer")


async def test_lasting_answer_is_not_sent_if_cancelled_or_double_clicked(window, clock):
    clock.now = SHOWN_AT + 5
    assert not await press(window, "2")
    window.screen.choices = [1, 1]
    window.state.dashboard.clicked_at = SHOWN_AT + 5
    assert not await press(window, "2")
    assert await press(window, "2", after=6) == [("api", "2")]


async def test_selection_stays_for_the_next_dialog_after_a_startup_dialog_is_answered(window):
    lines = ("Do you trust the files in this folder?", "", "❯ 1. Yes, proceed", "  2. No, exit")
    show(window, questions.question_from_dialog(TerminalDialogContent(lines, ("1", "2"))))
    window.screen.choices = [1]
    assert await press(window, "1") == [("api", "1")]
    assert window.selected == "api"


async def test_selection_stays_if_the_agent_has_another_request(window):
    first = PendingAgentRequest("1", "s", "hook", NOW, "permission", "Run", ("make",), ("Yes", "No"))
    sessions = {"row:api": Session("claude", "s", row="api")}
    change(window.scene, sessions=sessions, requests={"1": first, "2": first.replace(id="2")})
    answers = (questions.AnswerOption("1", "Yes", ALLOW_ONCE), questions.AnswerOption("2", "No", DENY))
    show(window, questions.AgentQuestion(first.lines, answers, first))
    window.selection.by_user = True
    await press(window, "1")
    assert window.scene.commands_of_type(AnswerAgentRequest)
    assert window.selected == "api"


async def test_answer_does_not_move_the_selection_if_the_user_has_moved_or_is_typing(window):
    window.answerer.select_next_waiting_agent(window.entry("web").identity)
    assert window.selected == "api"
    window.screen.list_has_focus = bool
    window.answerer.select_next_waiting_agent(window.entry("api").identity)
    assert window.selected == "api"


async def test_reply_key_writes_no_prompt_if_the_agent_wants_a_text_answer_or_takes_no_prompts(window):
    assert replying.list_agents_to_prompt(window.selection, accepts_free_text=False)
    assert not replying.list_agents_to_prompt(window.selection, accepts_free_text=True)
    window.scene.make_peers("api")
    change_row(window.scene, "api", foreground_program="")
    assert not replying.list_agents_to_prompt(window.selection, accepts_free_text=False)


async def test_reply_key_writes_a_prompt_for_a_question_that_has_ended_a_turn():
    window = Window({"api": "o"}, "api")
    asking = entry(workspace_id="api", state="blocked", question="Which list?", summary="Which list?")
    change(window.scene, registry_entries=agents({"api-box": asking}))
    change_row(window.scene, "api", report=StatusReport())
    window.refresh()
    assert window.entry("api").agent.status(NOW).fact == "question"
    assert replying.list_agents_to_prompt(window.selection, accepts_free_text=False)
