"""An action that does not fit the selected agent or its machine is refused with the reason."""

import pytest

from sot_tui.agents.report import REPORT, StatusReport
from sot_tui.fleet.values.terminals import RowSnapshot
from tests.dashboard.unit.list_window import OUTAGE, Window, change, change_row, clock
from tests.support.screens.fleets import NOW, agents, entry, unread_summary
from tests.support.screens.night import Night
from tests.support.screens.scenes import Scene

__all__ = ["clock"]

pytestmark = pytest.mark.guard


SHELL = RowSnapshot("side", "side", "side", "/src/api", "none", "ready", beside="api")
TAX = "shop-wt-tax"


@pytest.mark.parametrize(
    ("selected", "action", "reason"),
    [
        ("far", "reply", "Nothing was sent"),
        ("api", "run_again", "is still running"),
        ("other", "shell", "no folder on this machine"),
        ("a; reboot", "copy", "not a valid address"),
        ("api", "shell", ""),
        ("far", "shell", "Nothing was sent"),
    ],
)
async def test_action_says_why_it_does_not_fit_the_selected_agent(selected, action, reason):
    scene = Scene({"api": "o"})
    change(
        scene,
        registry_entries={
            **scene.fleet.registry_entries,
            **agents({"other": entry("nas", root="/src"), "a; reboot": entry()}),
        },
    )
    window = Window(scene, selected, atlas=Scene({"far": "o"}))
    window.state.dashboard.machines["atlas"].outage = OUTAGE
    explanation = window.availability.explain_why_action_unavailable(action)
    assert reason in explanation if reason else not explanation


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
async def test_action_that_does_not_apply_to_the_selected_agent_is_refused(selected, action, reason):
    window = Window({"api": "o", "docs": "-", "plain": "o", "limited": "o"})
    window.scene.make_peers("plain")
    listed = {handle: agent for handle, agent in window.scene.fleet.registry_entries.items() if handle != "plain-box"}
    change(
        window.scene, registry_entries=listed | agents({"outside": entry()}), mail={"operator-box": unread_summary(1)}
    )
    limit = StatusReport("error", "You've hit your 5-hour limit · resets 11pm (UTC)", REPORT, NOW - 2 * 86400)
    change_row(window.scene, "limited", report=limit)
    change_row(window.scene, "plain", handle="")
    window.refresh()
    window.select(selected)
    assert reason in window.availability.explain_why_action_unavailable(action)


async def test_reply_does_not_silently_skip_a_marked_terminal_that_cannot_be_written_to():
    window = Window({"api": "o"}, "api")
    change(window.scene, rows={**window.scene.fleet.rows, "side": SHELL})
    window.state.dashboard.marked |= {window.entry("api").identity, window.entry("side").identity}
    assert "cannot get messages" in window.availability.explain_why_action_unavailable("reply")


async def test_every_action_that_would_reach_an_offline_machine_is_refused():
    window = Window({}, "far", atlas=Scene({"far": "? make"}))
    window.state.dashboard.machines["atlas"].outage = OUTAGE
    for action in ("answer", "allow_all", "end", "merge", "interrupt", "type", "new_agent", "account", "broadcast"):
        assert "Nothing was sent" in window.availability.explain_why_action_unavailable(action), action


async def test_planned_task_is_never_acted_on_as_an_agent_nor_while_its_machine_is_offline():
    window = Window(Night([("tax", "Round tax", "* Working", ""), ("cart", "Save carts", "", "tax")]))
    task = next(line for line in window.state.dashboard.all_agents.entries.values() if line.agent.planned_task)
    window.selection.select_entry(task.identity)
    explain = window.availability.explain_why_action_unavailable
    assert (explain("end"), "has not started" in explain("interrupt")) == ("", True)
    assert "on their own" in window.availability.explain_why_agent_cannot_be_ended(task)
    window.state.outage = OUTAGE
    assert "Nothing was sent" in explain("end")
    window.state.dashboard.marked |= {task.identity, window.entry(TAX).identity}
    assert not window.availability.list_planned_targets("end")
    assert "No marked agent can be ended" in explain("end")


async def test_refusal_says_that_the_filter_hides_the_need():
    window = Window({"api": "? make", "docs": "o"})
    window.selection.filter.text = "docs"
    window.refresh()
    assert "filter hides" in window.availability.explain_why_action_unavailable("next_waiting")
