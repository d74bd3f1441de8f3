"""What the list, the pane and the summary say about a task is true, and holds no control characters."""

import pytest
from textual.content import Content

from sot_tui.agents.transcripts.reading.entries import ANSWER, MAIL, PROMPT, TranscriptEntry
from sot_tui.engine.client import ConversationPage, ReadConversationPage
from sot_tui.fleet.planned.agents import describe_mode
from sot_tui.fleet.values.attention import Absence
from sot_tui.git.checks.results import TurnEnd
from sot_tui.git.status import ChangedFile, PredictedConflict
from sot_tui.screens.checks import line_text, summary
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.list.entry_text import format_word
from sot_tui.screens.planned import wording
from sot_tui.screens.results import exchanges
from sot_tui.screens.results.view import TaskResultView
from sot_tui.screens.reviews import status_text
from sot_tui.screens.window_state import DashboardState
from tests.planned.stand_ins import make_task
from tests.support.screens.fleets import NOW
from tests.support.screens.night import FAILURE, Night, find_folder

pytestmark = pytest.mark.guard

AGENT = "row:shop-wt-tax"
FOLDER = find_folder("tax")


def open_window(activity, check=(), git=()):
    scene = Night([("tax", "Round tax", activity, "")])
    fleet = scene.fleet
    checks = {AGENT: fleet.checks[AGENT].replace(**dict(check))}
    statuses = {FOLDER: fleet.git[FOLDER].replace(**dict(git))}
    scene.show(fleet.replace(checks=checks, git=statuses))
    state = DashboardState(scene).local
    return state, state.find_agent_list_entry(AGENT)


def draw_result(state, line, read=(None, ())):
    drawn = []
    view = TaskResultView()
    view._shown = (state, line, 100, 20)
    view._page._transcript, view._page._exchanges = read
    view.set_content = drawn.append
    view._draw()
    return drawn[0]


@pytest.mark.parametrize(
    ("activity", "check", "style", "reason"),
    [
        ("+ Done", {}, "done", ""),
        ("! Done", {}, "warn", FAILURE),
        ("! Done", {"changed_tests": ("test_tax.py",)}, "warn", f"{FAILURE} · Changed test_tax.py"),
        ("+ Done", {"turn_end": TurnEnd(0, "Which?", True)}, "blocked", "Which?"),
    ],
)
def test_line_and_result_of_a_task_that_needs_attention_warn_and_say_why(activity, check, style, reason):
    state, line = open_window(activity, check)
    (badge,) = format_word(state.fleet, line, NOW)
    assert (badge[1], line_text.format_check_summary(line, NOW)) == (style, reason)
    assert line_text.is_told_by_check(line, NOW) == (not reason)
    assert any(span.style == "$state-error" for span in draw_result(state, line).spans) == (style == "warn")


def test_result_never_shows_the_answer_of_the_task_that_was_selected_before():
    other = Transcript("claude", "/logs/other", "other"), [exchanges.Exchange("Other task", "Other answer")]
    assert "Other" not in draw_result(*open_window("+ Done"), other).plain


def test_names_and_output_from_outside_hold_no_control_characters(monkeypatch):
    files = (ChangedFile("a\x1b", "modified", "b\x1b"),)
    state, line = open_window("! Done", {"summary": "FAILED \x1b"}, {"largest_files": files})
    monkeypatch.setattr(status_text.pull_request_text, "format_pull_request_badge", lambda _: "#1\x1b")
    shown = (
        draw_result(state, line).plain,
        status_text.render_changes_panel(state.fleet, line, 100, lambda _: Content("")).plain,
        status_text.format_pull_request_number(line)[0].text,
        wording.format_planned_task(make_task(text="a\x1b", note="b\x1b", arguments=("c\x1b",)), NOW).plain,
    )
    assert [text.count("␛") for text in shown] == [3, 2, 1, 3]


def test_plan_does_not_call_permissions_chosen_by_arguments_the_usual_ones():
    assert "usual" not in describe_mode("claude", "", ["--dangerously-skip-permissions"])


def test_git_status_is_not_shown_for_an_agent_elsewhere_nor_its_conflicts_during_a_turn():
    conflicts = {"conflicts": (PredictedConflict("main", True, ("tax.py",), 1),)}
    (_, done) = open_window("+ Done")
    (state, working) = open_window("* Working", git=conflicts)
    assert [len(status_text.format_conflict_warning(state.fleet, line)) for line in (done, working)] == [1, 0]
    assert status_text.find_git_status(state.fleet, done.replace(agent=done.agent.replace(is_local=False))) is None


def test_answer_to_a_peers_message_is_not_shown_as_the_answer_to_the_task():
    turns = ((PROMPT, "Round tax"), (ANSWER, "Rounded"), (MAIL, "Lunch?"), (ANSWER, "No"))
    (exchange,) = exchanges.pair_prompts_with_answers(TranscriptEntry(*turn) for turn in turns)
    assert exchange.answer == "Rounded"


async def test_first_words_of_a_very_long_turn_are_not_shown_as_its_answer():
    async def read(command):
        first = (TranscriptEntry(PROMPT, "Round tax"), TranscriptEntry(ANSWER, "I will look"))
        return ConversationPage(first * (command.forward and not command.position), 1, 2, has_more=True)

    scene = Night([])
    scene.answers[ReadConversationPage] = read
    (exchange,) = await exchanges.read_first_and_last_exchange(scene, Transcript("claude", "/logs/tax", "tax"))
    assert (exchange.prompt, exchange.answer) == ("Round tax", "")


@pytest.mark.parametrize(("night_ended", "pause_began"), [(NOW, NOW - 33000), (NOW - 4000, NOW - 3000)])
def test_summary_keeps_the_night_beside_an_overlapping_or_empty_pause(night_ended, pause_began):
    state, _ = open_window("! Done")
    state.client.show(state.fleet.replace(absence=(night := Absence(NOW - 34500, night_ended))))
    state.dashboard.pauses.note_input(pause_began)
    assert summary.find_absence(state) == night
