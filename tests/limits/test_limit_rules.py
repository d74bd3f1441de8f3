"""What a limit is, when it resets, and what counts as one need, one push and one change."""

import pytest

from sot_tui.agents import limit_messages
from sot_tui.agents.report import REPORT, SCREEN, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage
from sot_tui.base.clock import format_timestamp, parse_timestamp
from sot_tui.fleet import usage
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status import limit_notices
from sot_tui.fleet.status.attention import capture_state_for_snooze, collect_attention_items
from sot_tui.fleet.status.stopped_agents import list_agents_at_same_usage_limit
from sot_tui.fleet.turns.events import Turn, TurnTracker
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot

NOW = parse_timestamp("2026-12-25T16:00:00Z")
RESET = NOW + 3 * 3600
HIT = StatusReport("error", "You've hit your 5-hour limit · resets 7pm (UTC)", REPORT, NOW)


def fleet_of(*reports, way="report"):
    rows = [RowSnapshot(f"r{n}", "", f"r{n}", "/", "claude", "ready", **{way: one}) for n, one in enumerate(reports)]
    return Fleet(host="box", rows={row.id: row for row in rows})


@pytest.mark.parametrize(
    ("words", "reset"),
    [
        ("resets 7pm (Europe/Berlin)", "2026-12-25T18:00:00Z"),
        ("resets 12:30am (UTC)", "2026-12-26T00:30:00Z"),
        ("resets 3:59pm (UTC)", "2026-12-25T15:59:00Z"),
        ("resets Dec 24 at 9am (UTC)", "2026-12-24T09:00:00Z"),
        ("resets Jan 1 at 9am (UTC)", "2027-01-01T09:00:00Z"),
        ("try again at Dec 28th, 2026 7:05 PM (UTC)", "2026-12-28T19:05:00Z"),
        *(
            (words, format_timestamp(0))
            for words in ("resets 99:99", "resets 7pm (No/Where)", "resets 5 days from now")
        ),
    ],
)
def test_reset_when_named_in_words(words, reset):
    assert format_timestamp(limit_messages.parse_usage_limit_reset_time(words, NOW)) == reset


@pytest.mark.parametrize(
    "words",
    [
        "Context limit reached",
        "API Error: 400",
        "Shall I retry on API Error: 429?",
        "Usage limit reached on staging. Buy more? It is $90",
    ],
)
def test_each_failure_that_is_not_a_plan_limit_is_a_separate_need(words):
    assert len(collect_attention_items(fleet_of(*[HIT.replace(summary=words)] * 2), NOW)) == 2


def test_twenty_agents_that_stop_in_turn_give_one_need_and_one_push_until_the_next_limit():
    stops = [HIT.replace(since=NOW + 3 * n) for n in range(20)]
    told = []
    for n in range(1, 40):
        fleet = fleet_of(*stops[max(0, n - 20) : n])
        now = NOW + 3 * n
        assert len(collect_attention_items(fleet, now)) == 1
        told += [one.key for one in limit_notices.find_unreported_usage_limits(fleet, now, told)]
    assert len(told) == 1
    assert (
        len(
            list(
                limit_notices.find_unreported_usage_limits(
                    fleet_of(HIT, HIT.replace(since=RESET + 900)), RESET + 999, told
                )
            )
        )
        == 1
    )


def test_limits_of_two_accounts_are_two_needs():
    fleet = fleet_of(HIT, HIT, HIT).replace(sessions={"row:r0": Session("claude", "a", account="/work")})
    assert len(collect_attention_items(fleet, NOW)) == 2


def test_snoozed_limit_returns_at_its_reset():
    fleet = fleet_of(HIT, HIT)
    fleet = fleet.replace(snoozes={"row:r0": capture_state_for_snooze(get_roster(fleet).find("row:r0"))})
    assert [len(collect_attention_items(fleet, now)) for now in (NOW, RESET)] == [0, 1]


def test_top_bar_drops_the_figure_of_a_usage_window_that_has_reset():
    windows = (RateLimitWindow(300, 61.0, RESET, NOW), RateLimitWindow(10080, 20.0, RESET + 9, NOW))
    fleet = Fleet(sessions={"a": Session("claude", "a", usage=SessionUsage(windows=windows))})
    said = [usage.format_top_bar_usage(fleet, now)[0][:1] for now in (NOW, RESET, RESET + 9)]
    assert said == [["61% of your plan used"], ["20% of your plan used (3h ago)"], []]


def list_changes(tracker, fleet, now):
    return [event for event in tracker.update(fleet, now) if event.kind is Turn.CHANGED]


def test_old_or_reworded_report_is_not_a_change():
    changes = TurnTracker(Fleet(), NOW, ["r0"])
    asks = StatusReport("blocked", "rm?", REPORT, NOW + 2)
    assert not list_changes(changes, fleet_of(asks.replace(source=SCREEN), way="screen_report"), NOW + 2)
    for report, states in (
        (StatusReport("done", "", REPORT, NOW - 1), []),
        (asks.replace(since=NOW + 3), [State.BLOCKED]),
        (asks.replace(since=NOW + 3, summary="rm -r?"), []),
        (asks.replace(since=NOW + 4, summary="make?"), [State.BLOCKED]),
        (StatusReport(), []),
        (asks.replace(since=NOW + 4, summary="make?"), []),
        (StatusReport("error", "", REPORT, NOW + 8), []),
        (HIT, [State.LIMITED]),
        (HIT.replace(since=NOW + 1), []),
    ):
        assert [one.state for one in list_changes(changes, fleet_of(report), NOW + 9)] == states, report


def test_others_at_the_same_limit_are_found_even_if_the_chosen_entry_has_changed():
    """The dialog for an account offered to move one agent alone: its entry had been stamped while it was open."""
    fleet = fleet_of(HIT, HIT, HIT)
    first, *others = get_roster(fleet)
    stamped = first.replace(entry=first.entry.replace(last_seen=format_timestamp(NOW)))
    assert list_agents_at_same_usage_limit(fleet, stamped, NOW) == others
