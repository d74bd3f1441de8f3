"""The lists of search results and of finished work, without a running app."""

from types import SimpleNamespace

import pytest

from sot_tui.engine import client as commands
from sot_tui.fleet.checks.morning import TaskOutcome, TaskResult
from sot_tui.screens.history import finished
from sot_tui.screens.history.conversations import ConversationHistoryScreen
from sot_tui.screens.widgets.lines import LineList
from tests.dashboard.unit.list_window import Window, ignore, make_read_only
from tests.support.screens.fleets import NOW
from tests.support.screens.night import Night

pytestmark = pytest.mark.guard

HOSTILE = "a\x1b[2Jb"
HIT = commands.ConversationSearchHit("claude", "past", "/logs/past", "", NOW, "/src/api", "Tax", "Tax", 1, NOW)
HOSTILE_HIT = HIT._replace(id=HOSTILE, folder=HOSTILE, title=HOSTILE, agent="unknown")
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


@pytest.mark.parametrize("field", ["fault", "warning"])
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


async def test_finished_work_is_drawn_harmlessly_and_each_task_has_only_its_own_turns():
    window = Window(Night([("tax", HOSTILE, "+ Done.", "")]))
    own = TURN._replace(conversation=HIT._replace(id="tax"))
    screen = open_screen(finished.FinishedWorkScreen, window)
    screen._groups = (commands.FinishedTaskGroup(HOSTILE, True, HOSTILE, (TURN,)),)
    screen._absence = finished.AbsenceSection(window.state, [TURN, own], ())
    ((key, task),) = screen._absence.tasks.items()
    screen._absence.tasks[key] = task._replace(name=HOSTILE)
    assert task.turns == [own]
    assert "\x1b" not in "".join(span.text for at in ("0", "0/0", key) for span in screen.paint_result(at, 80, False))
    assert "\x1b" not in task.list_entries()[-1].text
    assert (
        task._replace(result=TaskResult(None, TaskOutcome.PASSED, NOW, "test_tax.py")).outcome_label == "tests changed"
    )
