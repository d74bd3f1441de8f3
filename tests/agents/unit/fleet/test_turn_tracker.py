"""The events of a turn: each comes once, and only when its details have arrived."""

import pytest

from sot_tui.agents.report import FILE, REPORT, SCREEN, BackgroundTask, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.base.clock import format_timestamp
from sot_tui.fleet.evidence import COMMAND_SECS
from sot_tui.fleet.queries.turn_progress import check_whether_turn_has_ended
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns import Turn, TurnTracker, list_settled_needs
from sot_tui.fleet.values import Agent, Fleet, RowSnapshot, State

NOW = 1_780_000_000.0
STEPS = (Turn.STARTED, Turn.ENDED, Turn.ASKS, Turn.LIMITED)
LIMIT = "You've hit your 5-hour limit · resets 7pm (UTC)"
EMPTY = Fleet(host="box")


def in_terminals(state, since, says="text", ids=("r",), **more):
    row = RowSnapshot("", "", "api", "/", "claude", "ready", report=StatusReport(state, says, REPORT, NOW + since))
    return EMPTY._replace(rows={name: row._replace(id=name, **more) for name in ids})


def outside(state, since, key="session:claude:s"):
    return EMPTY._replace(
        sessions={key: Session("claude", "s", report=StatusReport(state, "", FILE, NOW + since), pid=7)}
    )


def joined(fleet, since=0, **fields):
    stamp = format_timestamp(NOW + since)
    return fleet._replace(agents={"api": Agent("api", "box", last_seen=stamp, status_at=stamp, **fields)})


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
        (3, in_terminals("error", 2, LIMIT), "limited limited"),
        (9, in_terminals("error", 2.5, LIMIT), ""),
        (10, in_terminals("working", 10), "started working"),
        (11, in_terminals("error", 11, LIMIT), "limited limited"),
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
def test_events_when_the_evidence_changes_then_each_step_of_a_turn_comes_once(story):
    tracker = TurnTracker(EMPTY, NOW, ())
    for second, fleet, expected in STORIES[story]:
        events = [event for event in tracker.update(fleet, NOW + second) if event.kind in STEPS]
        assert ", ".join(f"{event.kind.name.lower()} {event.state.value}" for event in events) == expected, second


def test_limit_when_it_stops_two_agents_then_each_is_limited_and_the_plan_changes_once():
    events = TurnTracker(EMPTY, NOW, ()).update(in_terminals("error", 1, LIMIT, ids="ab"), NOW + 7)
    assert [(event.kind, event.agent.id) for event in events if event.kind is not Turn.STIRRED] == [
        (Turn.LIMITED, "row:a"),
        (Turn.LIMITED, "row:b"),
        (Turn.CHANGED, "row:a"),
    ]


def test_dialog_when_its_terminal_was_just_taken_over_then_it_is_not_news():
    tracker = TurnTracker(EMPTY, NOW, ())
    tracker.ignore_the_past(NOW + 1, ["old"])
    fleet = in_terminals("", 0, ids=("old", "new"), screen=StatusReport("blocked", "rm?", SCREEN, NOW + 2))
    assert [event.agent.id for event in tracker.update(fleet, NOW + 2) if event.kind is Turn.ASKS] == ["row:new"]


@pytest.mark.parametrize(("later", "outcome"), [(0.1, None), (0.5, "done")])
def test_wait_when_the_agent_is_idle_before_its_hooks_have_run_then_it_gives_them_their_time(later, outcome):
    fleet = joined(in_terminals("idle", 0), state=State.WORKING, workspace_id="r")
    agent = get_roster(fleet).find("api")
    progress = check_whether_turn_has_ended(fleet, agent, NOW + later, turn_is_due=False, awaits_reply=False)
    assert progress.outcome == outcome


@pytest.mark.parametrize(("reason", "later", "count"), [("", 1, 0), ("", 7, 1), ("no credit", 1, 1)])
def test_settled_needs_when_a_failure_has_no_reason_yet_then_it_is_held_back(reason, later, count):
    assert len(list(list_settled_needs(in_terminals("error", 0, reason), NOW + later))) == count


def test_tracker_when_only_time_passes_then_a_background_command_still_expires():
    row = in_terminals("done", 1).rows["r"]
    command = BackgroundTask("c", "working", "make watch", NOW + 1, command=True)
    fleet = EMPTY._replace(rows={"r": row._replace(report=row.report._replace(parts=(command,)))})
    tracker = TurnTracker(EMPTY, NOW, ())
    steps = [
        [event.kind for event in tracker.update(fleet, NOW + later) if event.kind in STEPS]
        for later in (1, COMMAND_SECS, COMMAND_SECS + 2)
    ]
    assert steps == [[Turn.STARTED], [], [Turn.ENDED]]
