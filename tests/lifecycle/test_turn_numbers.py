"""Each turn gets one number, and records are tied to it whatever the clock does."""

import asyncio
import os
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import BLOCKED, DONE, ERROR, IDLE, WORKING
from sot_tui.agents.sessions.turn_mark import TurnMark
from sot_tui.base import paths
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.turns.turn_numbers import TurnCounter
from sot_tui.fleet.lifecycle.facts import identify_stop
from sot_tui.fleet.lifecycle.holds import ListHolds
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.planned.task_file import StoredTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import ENDED_BY_USER
from sot_tui.fleet.turns.last_turn import has_gone_on
from sot_tui.fleet.turns.turn_file import TURN_FILE, NumberedTurns
from sot_tui.fleet.turns.values import TurnState
from sot_tui.git.decisions.values import Decision
from sot_tui.git.pulls.values import CombinedRequestPart, PullRequestStatus, ReturnedTask
from tests.planned.stand_ins import (
    AGENT,
    EXITED,
    FINISHED,
    FOLDER,
    NO_TURN,
    NOW,
    STARTED,
    engine,
    make_fleet,
    make_queue,
    make_task,
    with_numbered_turns,
)
from tests.support.simulated_engine import settle

__all__ = ["engine"]
pytestmark = pytest.mark.guard

TASK = {"started_tasks": {AGENT: StartedTask("task:tax")}}
RUNS = {"state": WORKING, "session": {"finished": 0.0, "answer": ""}}
FIRST = TurnMark(1, FINISHED)
SET_BACK = FINISHED - 600
SECOND_TURN = {"session": {"turn_started": SET_BACK - 5, "finished": SET_BACK}, "check": {"turn_stamp": SET_BACK}}
OVERLOADED = RUNS | {"state": ERROR, "report": {"summary": "API Error: 529 Overloaded"}}


def play(*steps):
    fleet = None
    for changes in steps:
        fleet = with_numbered_turns(make_fleet(**TASK | changes), fleet)
    return fleet


def find_cause(fleet):
    return decide_agent_phase(fleet, get_roster(fleet).find(AGENT), NOW).cause


def resumed(answered_at):
    return {"state": IDLE, "session": NO_TURN | {"answer": "Done.", "answered_at": answered_at}}


def reports(state, since, **more):
    return {"state": state, "session": None, "report": {"since": since}, **more}


@pytest.mark.parametrize(
    ("steps", "state", "number"),
    [
        pytest.param([RUNS], TurnState.RUNNING, None, id="running"),
        pytest.param([RUNS, RUNS | {"state": BLOCKED}, RUNS, {}, {"state": IDLE}], TurnState.FINISHED, 1, id="dialog"),
        pytest.param([RUNS, RUNS | {"state": DONE, "report": {"since": NOW}}], TurnState.RUNNING, None, id="late log"),
        pytest.param([RUNS, OVERLOADED], TurnState.STOPPED, 1, id="failed"),
        pytest.param([{}, OVERLOADED | {"session": NO_TURN}], TurnState.STOPPED, 2, id="failed far into the log"),
        pytest.param([{}, SECOND_TURN], TurnState.FINISHED, 2, id="clock set back"),
        pytest.param([{}, {"state": WORKING}, {}], TurnState.FINISHED, 1, id="work that is no turn"),
        pytest.param([{}, reports(DONE, NOW), resumed(FINISHED)], TurnState.FINISHED, 1, id="resumed"),
        pytest.param([{}, resumed(SET_BACK)], TurnState.FINISHED, 2, id="turn without an engine, then a reboot"),
        pytest.param([RUNS, reports(IDLE, NOW, row=EXITED)], TurnState.STOPPED, 1, id="killed"),
        pytest.param([reports(WORKING, 5), reports(IDLE, 6)], TurnState.FINISHED, 1, id="no log"),
        pytest.param([reports(DONE, 9), reports(DONE, 6)], TurnState.FINISHED, 2, id="no log, quick turns"),
        pytest.param([reports(WORKING, 5), reports(IDLE, 6, queue=make_queue())], TurnState.STOPPED, 1, id="start-up"),
    ],
)
def test_turn_is_numbered_once_when_it_is_over(steps, state, number):
    turn = play(*steps).turns[AGENT]
    assert (turn.state, turn.mark.number) == (state, number)


def test_lost_count_neither_ends_a_rejection_nor_hides_the_next_turn():
    mark = TurnMark(40, FINISHED)
    rejected = {"decisions": {"task:tax": Decision(rejected_version="v", version="v", turn=mark, read_turn=mark)}}
    assert find_cause(play(rejected)) is Cause.REJECTED
    assert find_cause(play(rejected, rejected | SECOND_TURN)) is Cause.CHECK  # until its files are read


def make_landing(cause, at):
    if cause is Cause.DID_NOT_LAND:
        merge = MergeQueueEntry("m", AGENT, "", "", "", state=MergeState.FAILED, has_fix_prompt=True)
        return {"merges": {"m": merge.replace(since=at, turn=FIRST)}}
    if cause is Cause.RETURNED:
        return {"pull_requests": {FOLDER: PullRequestStatus(returned=ReturnedTask(FOLDER, FOLDER, "", at, FIRST))}}
    return {"pull_requests": {FOLDER: PullRequestStatus(part=CombinedRequestPart("b", "", "c1", at, 0, FIRST))}}


@pytest.mark.parametrize("at", [NOW, STARTED])
@pytest.mark.parametrize("cause", [Cause.DID_NOT_LAND, Cause.RETURNED, Cause.PULL_REQUEST])
def test_landing_counts_until_the_next_turn_whatever_its_time(cause, at):
    landing = make_landing(cause, at)
    assert find_cause(play({}, landing)) is cause
    assert find_cause(play({}, landing | SECOND_TURN)) is Cause.PASSED


def test_stopped_task_works_until_the_engine_has_decided_whether_to_continue_it():
    fleet = play(OVERLOADED)
    stop = identify_stop(get_roster(fleet).find(AGENT), NOW)
    causes = [find_cause(fleet.replace(reviewed_stops=stops)) for stops in ((), (stop,), None)]
    assert causes == [Cause.CONTINUES, Cause.ERROR, Cause.ERROR]


def test_continue_is_for_one_failed_turn_whatever_the_clock_does():
    stopped = get_roster(play(OVERLOADED)).find(AGENT)
    later = get_roster(play(OVERLOADED, {"session": {"finished": STARTED - 60}})).find(AGENT)
    mark = stopped.recorded_turn.mark
    assert not has_gone_on(stopped, mark, STARTED - 600, NOW)
    assert not has_gone_on(stopped, TurnMark(), STARTED + 1, NOW), "its log came after the report of the failure"
    assert has_gone_on(later, mark, NOW, NOW)


@pytest.mark.parametrize(("activity", "is_held"), [("", True), ("Reading tax.py", False)])
def test_expired_login_holds_the_list_until_a_new_try_gets_a_reply(activity, is_held):
    refused = OVERLOADED | {"report": {"summary": "Please run /login · API Error: 401"}}
    fleet = play(refused, RUNS | {"session": NO_TURN | {"turn_started": NOW, "activity": activity}})
    assert bool(ListHolds(fleet, (), NOW).find_hold(StoredTask(make_task("next")))) is is_held


def test_task_that_was_stopped_before_it_got_its_prompt_calls_the_user():
    fleet = play({"row": EXITED | {"end_reason": ENDED_BY_USER}, "session": None, "check": None, "queue": make_queue()})
    status = decide_agent_phase(fleet, get_roster(fleet).find(AGENT), NOW)
    assert (status.cause, status.is_users_doing) == (Cause.STOPPED_BY_USER, False)


async def test_engine_counts_on_while_it_cannot_save_and_saves_later(engine):
    core = engine.core
    core.get(MessageFolderScanner).first_scan_done.set()
    core.provide(create_session_watcher, SimpleNamespace(rescan_and_wait=settle))
    path = f"{paths.tui_state_folder(os.environ)}/turn-numbers.json"
    os.makedirs(path)
    core.start_service(core.get(TurnCounter))
    await asyncio.sleep(1)
    for number, changes in enumerate(({}, SECOND_TURN), 1):
        shown = make_fleet(**changes)
        core.update_fleet(rows=shown.rows, sessions=shown.sessions)
        assert core.fleet.turns[AGENT].mark.number == number
        await asyncio.sleep(5)
    assert [fault.service for fault in core.fleet.service_failures] == ["turn numbers"]
    os.rmdir(path)
    await asyncio.sleep(5)
    assert TURN_FILE.load_or_empty(core.home.disk, os.environ) == NumberedTurns(core.fleet.turns, 2)
