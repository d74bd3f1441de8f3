"""The events of a turn: each comes once, and only when its details have arrived."""

import pytest

from sot_tui.agents.report import FILE, REPORT, SCREEN, BackgroundTask, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.base.clock import format_timestamp
from sot_tui.fleet.evidence import COMMAND_SECS
from sot_tui.fleet.queries.turn_progress import check_whether_turn_has_ended
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.events import SESSION_FILES_SERVICE, Turn, TurnTracker, list_settled_needs
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot
from tests.agents.unit.fleet.sample_agents import session
from tests.support.state_scene import LIMIT, NOW, make_entry, make_fleet, make_row, stamp

STEPS = (Turn.STARTED, Turn.ENDED, Turn.ASKS, Turn.LIMITED)
LIMIT_WITH_RESET = "You've hit your 5-hour limit · resets 7pm (UTC)"
EMPTY = Fleet(host="box")
OUTSIDE = "session:claude:s"


def in_terminals(state, since, says="text", ids=("r",), **more):
    row = RowSnapshot("", "", "api", "/", "claude", "ready", report=StatusReport(state, says, REPORT, NOW + since))
    return EMPTY.replace(rows={name: row.replace(id=name, **more) for name in ids})


def outside(state, since, key="session:claude:s"):
    return EMPTY.replace(
        sessions={key: Session("claude", "s", report=StatusReport(state, "", FILE, NOW + since), pid=7)}
    )


def joined(fleet, since=0, **fields):
    stamp = format_timestamp(NOW + since)
    return fleet.replace(
        registry_entries={"api": RegistryEntry("api", "box", last_seen=stamp, status_at=stamp, **fields)}
    )


WORKING = (1, in_terminals("working", 1), "started working")
STORIES = {
    "a dialog is part of its turn": [
        WORKING,
        (2, in_terminals("blocked", 2), "asks blocked"),
        (3, in_terminals("working", 3), ""),
        (4, in_terminals("done", 4), "ended done"),
        (5, in_terminals("idle", 5), ""),
        (9, in_terminals("idle", 5), ""),
        (10, in_terminals("working", 10), "started working"),
    ],
    "the outcome follows the idle report": [
        WORKING,
        (2, in_terminals("idle", 2), ""),
        (2.3, in_terminals("done", 2.3), "ended done"),
        (9, in_terminals("done", 2.3), ""),
    ],
    "no outcome follows": [WORKING, (2, in_terminals("idle", 2), ""), (2.5, in_terminals("idle", 2), "ended idle")],
    "too quick to be seen working": [(1, in_terminals("done", 1), "ended done")],
    "ended before tracking began": [(1, in_terminals("done", -1), "")],
    "began before tracking began": [(1, in_terminals("working", -1), ""), (2, in_terminals("done", 2), "ended done")],
    "a gap in the evidence is no end": [
        WORKING,
        (2, in_terminals("", 0), ""),
        (9, in_terminals("", 0), ""),
        (10, in_terminals("working", 10), ""),
    ],
    "a failure gives no reason": [
        WORKING,
        (2, in_terminals("error", 2, ""), ""),
        (8, in_terminals("error", 2, ""), "ended error"),
    ],
    "a failure turns out to be a limit": [
        WORKING,
        (2, in_terminals("error", 2, ""), ""),
        (3, in_terminals("error", 2, LIMIT_WITH_RESET), "limited limited"),
        (9, in_terminals("error", 2.5, LIMIT_WITH_RESET), ""),
        (10, in_terminals("working", 10), "started working"),
        (11, in_terminals("error", 11, LIMIT_WITH_RESET), "limited limited"),
    ],
    "a limit names no reset": [
        (1, in_terminals("error", 1, "You've hit your limit"), ""),
        (7, in_terminals("error", 1, "You've hit your limit"), "limited limited"),
    ],
    "a question at its start is no turn": [
        (1, in_terminals("blocked", 1), "asks blocked"),
        (2, in_terminals("idle", 2), ""),
        (9, in_terminals("idle", 2), ""),
    ],
    "a question ends the turn": [
        WORKING,
        (2, joined(in_terminals("idle", 2), 2, workspace_id="r", question="Which?"), "asks blocked"),
        (3, in_terminals("working", 3), "started working"),
    ],
    "it joins in its terminal": [WORKING, (2, joined(in_terminals("working", 1), workspace_id="r"), "")],
    "it joins outside, and is killed": [
        (1, outside("working", 1), "started working"),
        (2, joined(outside("working", 1, "api")), ""),
        (3, EMPTY, "ended ended"),
    ],
    "a shell beside an agent has no turns": [(1, in_terminals("working", 1, beside="other"), "")],
}


@pytest.mark.parametrize("story", STORIES)
def test_each_step_of_a_turn_gives_one_event_as_the_evidence_changes(story):
    tracker = TurnTracker(EMPTY, NOW, ())
    for second, fleet, expected in STORIES[story]:
        events = [event for event in tracker.update(fleet, NOW + second) if event.kind in STEPS]
        assert ", ".join(f"{event.kind.name.lower()} {event.state.value}" for event in events) == expected, second


def test_limit_that_stops_two_agents_limits_each_and_changes_the_plan_once():
    events = TurnTracker(EMPTY, NOW, ()).update(in_terminals("error", 1, LIMIT_WITH_RESET, ids="ab"), NOW + 7)
    assert [(event.kind, event.agent.id) for event in events if event.kind is not Turn.STIRRED] == [
        (Turn.LIMITED, "row:a"),
        (Turn.LIMITED, "row:b"),
        (Turn.CHANGED, "row:a"),
    ]


def test_dialog_in_a_terminal_that_was_just_taken_over_is_not_reported_as_new():
    tracker = TurnTracker(EMPTY, NOW, ())
    tracker.ignore_the_past(NOW + 1, ["old"])
    fleet = in_terminals("", 0, ids=("old", "new"), screen_report=StatusReport("blocked", "rm?", SCREEN, NOW + 2))
    assert [event.agent.id for event in tracker.update(fleet, NOW + 2) if event.kind is Turn.ASKS] == ["row:new"]


@pytest.mark.guard
def test_dialog_that_was_on_screen_before_tracking_began_is_not_reported_as_new():
    tracker = TurnTracker(make_fleet(make_row("")), NOW, {"r"})
    asking = make_fleet(make_row("", screen_report=StatusReport("blocked", "Run it?", SCREEN, NOW + 1)))
    assert {event.kind for event in tracker.update(asking, NOW + 1)} <= {Turn.STIRRED, Turn.NEEDS}


@pytest.mark.parametrize(("later", "outcome"), [(0.1, None), (0.5, "done")])
def test_wait_allows_time_for_the_hooks_if_the_agent_goes_idle_before_they_run(later, outcome):
    fleet = joined(in_terminals("idle", 0), state=State.WORKING, workspace_id="r")
    agent = get_roster(fleet).find("api")
    progress = check_whether_turn_has_ended(fleet, agent, NOW + later, turn_is_due=False, awaits_reply=False)
    assert progress.outcome == outcome


@pytest.mark.parametrize(("reason", "later", "count"), [("", 1, 0), ("", 7, 1), ("no credit", 1, 1)])
def test_failure_is_held_back_from_the_settled_needs_until_it_has_a_reason(reason, later, count):
    assert len(list(list_settled_needs(in_terminals("error", 0, reason), NOW + later))) == count


def test_background_command_expires_even_if_only_time_passes():
    row = in_terminals("done", 1).rows["r"]
    command = BackgroundTask("c", "working", "make watch", NOW + 1, command=True)
    fleet = EMPTY.replace(rows={"r": row.replace(report=row.report.replace(parts=(command,)))})
    tracker = TurnTracker(EMPTY, NOW, ())
    steps = [
        [event.kind for event in tracker.update(fleet, NOW + later) if event.kind in STEPS]
        for later in (1, COMMAND_SECS, COMMAND_SECS + 2)
    ]
    assert steps == [[Turn.STARTED], [], [Turn.ENDED]]


@pytest.mark.guard
@pytest.mark.parametrize(
    ("after", "has_ended"),
    [
        (make_fleet(), True),
        (make_fleet(service_failures=(ServiceFailure(SESSION_FILES_SERVICE, "unreadable", NOW),)), False),
        (make_fleet(sessions={"session:claude:new": session(id="new")}), False),
    ],
)
def test_unreadable_or_merely_cleared_session_has_not_ended(after, has_ended):
    tracker = TurnTracker(make_fleet(sessions={OUTSIDE: session()}), NOW, ())
    assert any(event.state is State.ENDED for event in tracker.update(after, NOW + 1)) == has_ended


@pytest.mark.guard
def test_end_is_reported_once_even_if_the_registry_learns_of_it_later():
    entry = make_entry(last_seen=stamp(1))
    gone = {"h": HandleSessionLink(gone=True)}
    tracker = TurnTracker(make_fleet(entry, sessions={"h": session()}), NOW, ())
    events = tracker.update(make_fleet(entry, session_links=gone), NOW + 2)
    assert [event.state for event in events if event.kind is Turn.CHANGED] == [State.ENDED]


def list_news(before, after, kinds=(Turn.CHANGED, Turn.ENDED, Turn.ASKS, Turn.LIMITED)):
    return [event.kind for event in TurnTracker(before, NOW, ()).update(after, NOW + 20) if event.kind in kinds]


def on_screen(says, since):
    return make_fleet(make_row("", screen_report=StatusReport("blocked", says, SCREEN, NOW + since)))


NO_NEWS = {
    "another machine's result": (
        make_fleet(),
        make_fleet(make_entry(host="atlas", state=State.DONE, status_at=stamp(5))),
    ),
    "a limit from before": (make_fleet(), make_fleet(make_row("error", summary=LIMIT))),
    "the same result again": (make_fleet(make_row("done")), make_fleet(make_row("done", since=5))),
    "a redrawn dialog": (on_screen("Run", -5), on_screen("Run it?", 5)),
}


@pytest.mark.guard
@pytest.mark.parametrize(("before", "after"), NO_NEWS.values(), ids=NO_NEWS)
def test_foreign_old_or_repeated_change_is_not_an_event(before, after):
    assert list_news(before, after) == []


@pytest.mark.guard
def test_old_mail_does_not_raise_a_new_alert_when_it_is_first_counted():
    uncounted = make_fleet(make_entry("me"), operator="me")
    assert list_news(uncounted, uncounted.replace(mail={"me": InboxSummary(unread=1)}), [Turn.NEEDS]) == []


@pytest.mark.guard
@pytest.mark.parametrize(("state", "says"), [("done", "Done"), ("blocked", "permission prompt")])
def test_change_waits_briefly_for_its_text_to_reach_the_transcript(state, says):
    fleet = make_fleet(
        make_row(state, summary=says, since=19), sessions={"row:r": Session("claude", "s", transcript="/log")}
    )
    assert list_news(make_fleet(), fleet) == []
