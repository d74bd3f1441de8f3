"""The lists of search results and of finished work, without a running app."""

import time
from types import SimpleNamespace

import pytest

from sot_tui.engine import client as commands
from sot_tui.git.decisions.values import Decision
from sot_tui.screens.history import finished
from sot_tui.screens.history.conversations import ConversationHistoryScreen
from sot_tui.screens.widgets.lines import LineList
from tests.dashboard.unit.list_window import Window, change, ignore, make_read_only
from tests.support.screens.fleets import NOW

pytestmark = pytest.mark.guard

HOSTILE = "a\x1b[2Jb"
HIT = commands.ConversationSearchHit("claude", "past", "/logs/past", "", NOW, "/src/api", "Tax", "Tax", 1, NOW)
HOSTILE_HIT = HIT.replace(id=HOSTILE, folder=HOSTILE, title=HOSTILE, agent="unknown")
TURN = commands.FinishedTask(HIT, "Done", NOW, 5, "wt/tax", (HOSTILE,), HOSTILE, False, "", False)


def open_screen(kind, window):
    """Return a history screen that needs no running app."""

    class Unmounted(kind):
        result_list = LineList(ignore)
        app = SimpleNamespace(run_worker=lambda job, **_: job.close())
        preview_pane = SimpleNamespace(show_transcript=ignore)
        set_widget_text = _search_after_delay = staticmethod(ignore)

    Unmounted.result_list.set_line_keys = lambda keys, _first="": setattr(Unmounted.result_list, "_keys", keys)
    return Unmounted(window.state, (80, 24), ignore, ignore)


@pytest.mark.parametrize("field", ["error", "warning"])
@pytest.mark.parametrize(
    ("kind", "command", "result"),
    [
        (ConversationHistoryScreen, commands.SearchConversations, commands.ConversationSearchResults),
        (finished.FinishedWorkScreen, commands.ListFinishedWork, commands.FinishedTasksThisWeek),
    ],
)
async def test_incomplete_results_are_marked_as_such(kind, command, result, field):
    window = Window({})
    window.scene.answers[command] = result(**{field: "unreadable"})
    await open_screen(kind, window).load_results()
    assert "unreadable" in window.message


async def test_result_is_drawn_and_copied_harmlessly_and_resumed_only_once():
    window = Window({})
    copied = []
    window.scene.answers[commands.SearchConversations] = commands.ConversationSearchResults((HOSTILE_HIT,))
    screen = open_screen(ConversationHistoryScreen, window)
    await screen.load_results()
    screen.result_list._selected = "1"
    screen.copy_with_notice = lambda text, _: copied.append(text)
    screen.action_copy()
    assert "\x1b" not in "".join([*copied, *(span.text for span in screen.paint_result("1", 80, False))])
    assert not screen.get_transcript_for_result("1").path
    assert not screen.explain_why_action_unavailable("resume")
    screen.action_resume()
    assert screen.explain_why_action_unavailable("resume") == "Starting …"
    screen.get_transcript_for_result = ignore
    screen.action_reload()
    assert screen.explain_why_action_unavailable("resume") == "Select a conversation first"
    make_read_only(window.scene)
    await screen.load_results()
    assert [search.may_index for search in window.scene.commands_of_type(commands.SearchConversations)] == [True, False]


@pytest.mark.parametrize(
    ("decisions", "reads"),
    [
        pytest.param({"tax": Decision("v1"), "cart": Decision("v1")}, 2, id="accepted"),
        pytest.param({"tax": Decision(rejected_version="v1")}, 2, id="rejected"),
        pytest.param({"tax": Decision("v2")}, 2, id="accepted again"),
        pytest.param({}, 2, id="reopened"),
        pytest.param({"tax": Decision("v1", read_at=NOW)}, 1, id="only its files were read"),
    ],
)
async def test_finished_work_is_read_again_when_a_decision_arrives(decisions, reads):
    window = Window({})
    change(window.scene, decisions={"tax": Decision("v1")})
    screen = open_screen(finished.FinishedWorkScreen, window)
    await screen.load_results()
    change(window.scene, decisions=decisions)
    screen.refresh_from_agent_snapshot()
    await screen.load_results()
    assert len(window.scene.commands_of_type(commands.ListFinishedWork)) == reads


async def test_finished_work_is_drawn_harmlessly_and_each_task_has_only_its_own_turns():
    def make_turn(folder, ended):
        return TURN.replace(conversation=HIT.replace(folder=folder, text=HOSTILE), ended=ended)

    now = time.time()
    first = commands.PastTask(HOSTILE, HOSTILE, "/src/tax", commands.REJECTED, now, now + 2)
    again = first.replace(outcome=commands.LANDED, began_at=now + 3, changed_at=now + 6)
    turns = (
        make_turn("/src/taxes", now),
        make_turn("/src/tax", now + 1),
        make_turn("/src/tax/api", now + 4),
        make_turn("/src/tax", now + 5),
    )
    window = Window({})
    window.scene.answers[commands.ListFinishedWork] = commands.FinishedTasksThisWeek(
        groups=(commands.FinishedTaskGroup(HOSTILE, True, HOSTILE, turns),), past_tasks=(first, again)
    )
    screen = open_screen(finished.FinishedWorkScreen, window)
    await screen.load_results()
    (group,) = screen._groups
    assert [(item.task, *item.turns) for item in group.items] == [
        (again, *turns[2:]),
        (first, turns[1]),
        (None, turns[0]),
    ]
    assert group.totals.startswith("1 landed, 1 rejected, 1 other task")
    assert "\x1b" not in "".join(span.text for at in ("0", "0/0", "0/2") for span in screen.paint_result(at, 80, False))
    assert "\x1b" not in screen.get_transcript_for_result("0/0").excerpt[-1].text
