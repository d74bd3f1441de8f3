"""An agent that repeats a request says so, and needs the user after a while, but is never taken for stopped."""

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.report import DONE, NO_NETWORK, RETRYING, SCREEN, WORKING, StatusReport
from sot_tui.agents.terminal_status import find_retry_on_screen
from sot_tui.fleet.evidence import RETRY_NEED_SECS
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.overview import build_agent_list_snapshot
from sot_tui.fleet.status.attention import AttentionReason, get_reason_agent_needs_user
from sot_tui.fleet.status.signs import choose_sign
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.notify.unhooked_needs import build_pushes_for_waiting_agents
from tests.lifecycle.test_waits import make_night, read
from tests.planned.stand_ins import AGENT, NOW

pytestmark = pytest.mark.guard

OFFLINE = {"screen_report": StatusReport(source=SCREEN, since=NOW, kind=NO_NETWORK)}
LATER = NOW + RETRY_NEED_SECS
REFUSED = "✻ Connection refused — a firewall or proxy may be blocking it (ECONNREFUSED) ·"


@pytest.mark.parametrize(
    ("agent", "screen", "kind"),
    [
        ("codex", "• Reconnecting... waiting for network (38s • esc to interrupt)", NO_NETWORK),
        ("codex", "◦ Reconnecting... 3/5 (4s • esc to interrupt)", RETRYING),
        ("codex", "  └ Reconnecting... waiting for network (38s • esc to interrupt)", ""),
        ("codex", "• Reconnecting... waiting for network is what it prints", ""),
        ("claude", f"{REFUSED}\n  retrying in 19s · attempt 7/10", NO_NETWORK),
        ("claude", "✻ 500 Internal server error · retrying in 2s · attempt 5/10", RETRYING),
        ("claude", "● It printed: Connection refused · retrying in 2s", ""),
        ("claude", "✻ Worked for 3s\n\n  curl: failed · retrying in 2s", ""),
    ],
)
def test_only_the_agents_own_status_line_shows_a_retry(agent, screen, kind):
    assert find_retry_on_screen(["› Go", *screen.split("\n")], catalog.BUILT_IN[agent]) == kind


@pytest.mark.parametrize("changes", [{}, {"started_tasks": {}, "check": None}], ids=["planned", "by hand"])
def test_agent_without_a_network_needs_the_user_after_some_minutes(changes):
    fleet = make_night(state=WORKING, row=OFFLINE, **changes)
    agent = read(fleet)[0]
    assert agent.status(NOW).summary == "Waiting for the network"
    assert get_reason_agent_needs_user(fleet, agent, LATER - 1) is None
    assert get_reason_agent_needs_user(fleet, agent, LATER).why is AttentionReason.STALLED
    assert choose_sign(build_agent_list_snapshot(fleet, UserMarks(), LATER).entries[AGENT]).word == "retrying"
    pushes = build_pushes_for_waiting_agents(fleet, "box", LATER, lambda _: True)
    assert [push.body for push in pushes] == ["Waiting for the network"]


def test_task_without_a_network_is_still_in_its_turn():
    agent, task = read(make_night(state=WORKING, row=OFFLINE), LATER)
    assert (task.phase, agent.status(LATER).is_mid_turn) == (Phase.WORKING, True)


def test_retry_that_is_left_on_the_screen_does_not_outlast_the_turn():
    status = read(make_night(state=DONE, row=OFFLINE))[0].status(LATER)
    assert (status.summary, status.stalled_at) == ("Done.", None)
