"""The top bar, the banners and the list's texts hide no need, say what is not known, and draw no escape."""

from types import SimpleNamespace

import pytest
from textual.geometry import Size

from sot_tui.agents.report import REPORT, StatusReport
from sot_tui.base.git.check import TurnEnd
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values import RegistryReadResult, RegistryReadStatus
from sot_tui.screens.list import layout, wording
from sot_tui.screens.messages.drafts import Draft
from sot_tui.screens.terminal import heading, wall
from sot_tui.screens.widgets.status_lines import StuckLockBanner
from sot_tui.screens.widgets.top_bar import TopBar
from tests.dashboard.unit.list_window import OUTAGE, Window, change, change_row, clock, make_read_only
from tests.support.screens.fleets import NOW, OTHER_MACHINE_LOCK, agents, entry, fleet, unread_summary
from tests.support.screens.night import Night
from tests.support.screens.scenes import Scene

__all__ = ["clock"]
pytestmark = pytest.mark.guard

HOSTILE, SHOWN = "a\x1b[2Jb", "a␛[2Jb"
UNREADABLE = RegistryReadResult(RegistryReadStatus.UNREADABLE, NOW)
TAX = "shop-wt-tax"


def draw(kind, *args):
    """Return the text of a one-line widget, without a running app."""

    class Unmounted(kind):
        size, drawn = Size(200, 1), ""
        app = SimpleNamespace(size=size)

        def set_content(self, content):
            self.drawn = content.plain

        def set_buttons(self, parts, **_):
            self.drawn = "".join(content.plain for content, _ in parts)

    widget = Unmounted(*args)
    widget.update_text()
    return widget.drawn if widget.display else ""


def add_draft(window, **fields):
    window.state.drafts.get_or_add_draft(Draft("to-api", "api-box", "Hello", **fields))


@pytest.mark.parametrize(
    ("prepare", "words"),
    [
        (lambda w: w.scene.put("api", "? make"), ["1 asks"]),
        (lambda w: setattr(w.state, "is_loading_machines", True), ["Loading"]),
        (lambda w: change(w.scene, registry=UNREADABLE), ["unreadable"]),
        (lambda w: (w.scene.put("api", "? make"), change(w.scene, registry=UNREADABLE)), ["1 asks", "unreadable"]),
        (lambda w: make_read_only(w.state.add_machine(HOSTILE, Scene({})).client), [f"{SHOWN}: read-only"]),
        (lambda w: setattr(w.state, "machines_not_shown", (HOSTILE,)), [f"{SHOWN} not shown"]),
        (lambda w: change(w.scene, mail={"operator-box": unread_summary(2)}), ["2 messages"]),
        (lambda w: add_draft(w, send_error="offline"), ["1 not sent"]),
        (lambda w: make_read_only(w.scene), ["Read-only"]),
    ],
)
async def test_top_bar_says_what_waits_and_what_is_not_known(prepare, words):
    prepare(window := Window({}))
    text = draw(TopBar, window.state, lambda: True)
    assert [word for word in words if word not in text] == []


async def test_task_when_it_ends_with_a_question_then_it_does_not_look_finished():
    window = Window(Night([("tax", "Round tax", "+ Which rate?", "")]))
    checks = window.scene.fleet.checks
    change(window.scene, checks={key: one._replace(turn_end=TurnEnd(asks=True)) for key, one in checks.items()})
    assert "1 asks" in draw(TopBar, window.state, lambda: True)
    assert wording.get_state_symbol_and_colour(window.entry(TAX))[1] == "blocked"


async def test_lock_when_it_is_stuck_then_a_banner_names_its_holder():
    window = Window({})
    change(window.scene, lock=OTHER_MACHINE_LOCK._replace(holder=f"{HOSTILE} pid 9"))
    assert SHOWN in draw(StuckLockBanner, window.state)
    banner = SimpleNamespace(_window_state=window.state, _available_width=200)
    assert all(SHOWN in text.plain for text in StuckLockBanner._format_stuck_lock(banner))


def test_list_when_it_has_not_been_read_yet_then_it_is_not_said_to_be_empty():
    assert not wording.format_empty_list_text(fleet(registry=RegistryReadResult(RegistryReadStatus.NOT_YET)))


@pytest.mark.parametrize(
    ("prepare", "words"),
    [
        (lambda _: None, "Crashed"),
        (lambda scene: change_row(scene, "api", error="no such program"), "Could not run"),
        (lambda scene: scene.interrupt("api"), "in the middle of a turn"),
    ],
)
async def test_line_when_its_agent_has_ended_badly_then_it_says_how(prepare, words):
    window = Window({"api": "x"})
    prepare(window.scene)
    assert words in wording.format_agent_summary(window.scene.fleet, window.entry("api"), NOW)


async def test_line_when_a_prompt_did_not_reach_its_ended_agent_then_it_says_so():
    window = Window({"api": "-"})
    line = window.entry("api")._replace(why=AttentionReason.UNDELIVERED)
    assert "not delivered" in wording.format_agent_summary(window.scene.fleet, line, NOW)


async def test_pane_shows_a_question_that_is_not_in_the_terminal_and_draws_no_escape():
    window = Window({"api": "o", "docs": "x"})
    asking = entry(workspace_id="api", state="blocked", question=HOSTILE, summary=HOSTILE)
    change(window.scene, agents={**window.scene.fleet.agents, **agents({"api-box": asking})})
    change_row(window.scene, "api", title=HOSTILE, report=StatusReport())
    change_row(window.scene, "docs", error=HOSTILE)
    shown, asks, failed = window.scene.fleet, window.entry("api"), window.entry("docs")
    noted = asks._replace(mark=asks.mark._replace(note=HOSTILE))
    for content in (
        wording.format_note_below_terminal(shown, asks, NOW),
        wording.format_note_below_terminal(shown, failed, NOW),
        wording.format_text_for_unavailable_terminal(shown, failed, NOW, ""),
        wording.format_last_known_agent_state(shown, failed, NOW, HOSTILE),
        heading.format_pane_header(shown, noted, NOW, "", 200, [HOSTILE]),
    ):
        assert SHOWN in content.plain
        assert "\x1b" not in content.plain


def test_needs_when_they_do_not_fit_then_the_selected_one_shows_and_the_others_are_counted():
    rows = [layout.AgentListRow(layout.ListRowKind.LINE, layout.AgentListSection.NEEDS, str(at)) for at in range(9)]
    shown = layout.AgentListRowArranger().arrange_rows(rows, 4, "8")
    assert [row.text or row.key for row in shown] == ["6 more need you ↑", "6", "7", "8"]


async def test_grid_when_a_machine_is_offline_then_its_terminals_get_no_tile():
    state = Window({"api": "* Working"}, atlas=Scene({"far": "* Working"})).state
    assert len(wall.choose_agents_for_tiles(state, (), 9, "")) == 2
    state.machines["atlas"].outage = OUTAGE
    assert len(wall.choose_agents_for_tiles(state, (), 9, "")) == 1


@pytest.mark.parametrize(
    ("selected", "action", "reason"),
    [
        ("api", "undo", "nothing to undo"),
        ("api", "allow_all", "No other task"),
        ("api", "mark_seen", "no finished work"),
        ("api", "snooze", "nothing to snooze"),
        ("docs", "type", "has ended"),
        ("plain", "account", "started here"),
        ("plain", "reply", "cannot get messages"),
        ("outside", "end", "its own terminal"),
        ("operator-box", "interrupt", "Select an agent"),
        ("limited", "snooze", "has reset"),
    ],
)
async def test_action_when_it_does_not_apply_to_the_selected_agent_then_it_is_refused(selected, action, reason):
    window = Window({"api": "o", "docs": "-", "plain": "o", "limited": "o"})
    window.scene.make_peers("plain")
    listed = {handle: agent for handle, agent in window.scene.fleet.agents.items() if handle != "plain-box"}
    change(window.scene, agents=listed | agents({"outside": entry()}), mail={"operator-box": unread_summary(1)})
    limit = StatusReport("error", "You've hit your 5-hour limit · resets 11pm (UTC)", REPORT, NOW - 2 * 86400)
    change_row(window.scene, "limited", report=limit)
    change_row(window.scene, "plain", handle="")
    window.refresh()
    window.select(selected)
    assert reason in window.availability.explain_why_action_unavailable(action)


async def test_planned_task_is_never_acted_on_as_an_agent_nor_while_its_machine_is_offline():
    window = Window(Night([("tax", "Round tax", "* Working", ""), ("cart", "Save carts", "", "tax")]))
    task = next(line for line in window.state.all_agents.entries.values() if line.agent.planned)
    window.selection.select_entry(task.identity)
    explain = window.availability.explain_why_action_unavailable
    assert (explain("end"), "has not started" in explain("interrupt")) == ("", True)
    assert "on their own" in window.availability.explain_why_agent_cannot_be_ended(task)
    window.state.outage = OUTAGE
    assert "Nothing was sent" in explain("end")
    window.state.marked |= {task.identity, window.entry(TAX).identity}
    assert not window.availability.list_planned_targets("end")
    assert "No marked agent can be ended" in explain("end")


async def test_need_when_the_filter_hides_it_then_the_refusal_says_so():
    window = Window({"api": "? make", "docs": "o"})
    window.selection.filter.text = "docs"
    window.refresh()
    assert "filter hides" in window.availability.explain_why_action_unavailable("next_waiting")
