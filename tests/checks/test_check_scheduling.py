"""When the check service runs, stops and forgets a check. Its workers are stand-ins."""

import asyncio
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import BLOCKED, ERROR, IDLE, WORKING, BackgroundTask
from sot_tui.agents.sessions.usage import SessionUsage
from sot_tui.base.errors import RefusedError
from sot_tui.engine.checks import base_trial, commands, jobs, service
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.checks.store import CheckRecord, CheckRequest
from sot_tui.engine.client import ReadCheckOutput, RunCheck
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.jobs.worker_process import WorkerDiedError
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.git.checks.results import CheckState, WorkCheck
from tests.checks.without_workers import AFTER_TURN, CHECKING, FAILED, INPUTS, MERGE, NEXT_TURN, NOT_RUN, PASSED, checks
from tests.planned.stand_ins import (
    AGENT,
    EXITED,
    FINISHED,
    FOLDER,
    NO_TURN,
    NOW,
    STARTED,
    engine,
    make_agent,
    make_queue,
)
from tests.support.polling import eventually
from tests.support.simulated_engine import settle

__all__ = ["checks", "commands", "engine"]
pytestmark = [pytest.mark.guard, pytest.mark.shorten(jobs, _MERGE_POLL_SECS=0.01)]


async def test_finished_turn_is_checked_once_in_the_environment_of_its_agent(checks):
    assert [await checks.show(), await checks.tick(), await checks.finish(PASSED)] == [CHECKING, CHECKING, PASSED]
    assert [(run.environ, run.task.reuse_pass) for run in checks.runs] == [({"FROM": "the agent's start"}, True)]


async def end_turn_before_its_log_is_read(checks, **log):
    await checks.show()
    await checks.finish(PASSED, inputs=INPUTS)
    await checks.show(state=WORKING)
    checks.unread_log = {"turn_started": FINISHED + 59, "finished": FINISHED + 60, **log}
    await checks.show()


async def test_result_is_kept_over_a_turn_for_mail_that_ends_before_its_log_is_read(checks):
    await end_turn_before_its_log_is_read(checks, is_mail_turn=True)
    assert (await checks.tick(), checks.saved.is_kept, len(checks.runs)) == (PASSED, True, 1)


async def test_turn_that_ends_before_its_log_is_read_is_checked_once(checks):
    await end_turn_before_its_log_is_read(checks)
    await checks.show(**NEXT_TURN)
    assert (checks.saved.turn_stamp, len(checks.runs)) == (FINISHED + 60, 2)


@pytest.mark.shorten(service, _LOG_SECS=0.01)
async def test_check_begins_although_the_scan_of_sessions_hangs(checks):
    checks.rescan_and_wait = asyncio.Event().wait
    await checks.show(state=WORKING)
    assert await checks.show() is CHECKING


@pytest.mark.parametrize(
    "changes",
    [{"state": BLOCKED}, {"state": IDLE, "session": NO_TURN}, {"queue": make_queue()}],
    ids=["asks", "no turn yet", "more prompts"],
)
async def test_unfinished_work_is_not_checked(checks, changes):
    assert (await checks.show(**changes), checks.runs) == (AFTER_TURN, [])


@pytest.mark.parametrize(
    ("ended", "now", "state"),
    [(IDLE, IDLE, CHECKING), (ERROR, IDLE, AFTER_TURN), (WORKING, BLOCKED, AFTER_TURN)],
)
async def test_agent_without_a_log_is_checked_only_after_a_turn_that_ended_well(checks, ended, now, state):
    await checks.show(state=WORKING, session=None)
    await checks.show(state=ended, session=None)
    assert await checks.show(state=now, session=None) is state


@pytest.mark.parametrize(("log", "state"), [("/logs/tax", CheckState.AFTER_TURN), ("", CheckState.CHECKING)])
async def test_session_that_only_goes_idle_is_checked_unless_it_has_a_log(checks, log, state):
    changes = {"state": IDLE, "session": {**NO_TURN, "transcript": log}}
    await checks.show(**changes | {"state": WORKING})
    assert await checks.show(**changes) is state


async def test_check_runs_only_if_the_project_or_the_user_asked_for_it(checks):
    await checks.show()
    checks.checks_turns = False
    checks.engine.core.get(CheckService).note_project_change()
    assert (await checks.tick(), checks.running) == (None, [])
    await checks.store.request_checks(FOLDER)
    assert (await checks.tick(), checks.store.requests) == (CHECKING, {})
    assert checks.running[0].task.task_period == (STARTED, FINISHED)


@pytest.mark.parametrize("has_passed", [False, True])
@pytest.mark.parametrize(
    ("changes", "state"),
    [
        ({"state": WORKING}, AFTER_TURN),
        (NEXT_TURN, CHECKING),
        ({"session": {"worktree": "/src/shop"}, "state": BLOCKED}, AFTER_TURN),
        ({"rows": {}}, None),
    ],
    ids=["working", "next turn", "other folder", "removed"],
)
async def test_check_no_longer_runs_or_counts_once_its_agent_has_moved_on(checks, changes, state, has_passed):
    await checks.show()
    if has_passed:
        await checks.finish(PASSED)
    assert (await checks.show(**changes), checks.runs[0].end.done()) == (state, True)


async def test_result_of_an_agent_in_another_terminal_outlasts_a_short_gap_in_the_list(checks):
    await checks.store.load()
    checks.store.records["shop-box"] = CheckRecord("shop-box", FOLDER, WorkCheck(PASSED))
    checks.store.requests["/src/old"] = CheckRequest("/src/old", 3, NOW - service.REQUEST_SECS - 1)
    await checks.tick()
    assert (list(checks.store.records), checks.store.requests) == (["shop-box"], {})


HANGING = {"parts": (BackgroundTask("1", WORKING, "top", 1, command=True),)}


@pytest.mark.parametrize("changes", [{"session": {"answer_end": "Which one?"}}, {"report": HANGING}])
async def test_turn_does_not_pass_if_its_log_later_shows_that_it_is_unfinished(checks, changes):
    await checks.show()
    await checks.show(**changes)
    assert await checks.finish(PASSED) == PASSED
    assert checks.saved.turn_end.has_question or checks.saved.turn_end.hanging_command


async def test_check_request_for_an_ended_agent_also_waits_for_the_next_one(checks):
    await checks.show(row=EXITED)
    assert checks.runs == []
    await checks.store.request_checks(FOLDER)
    assert (await checks.tick(), list(checks.store.requests)) == (CHECKING, [FOLDER])


async def test_cost_outlasts_the_session_that_reported_it(checks):
    await checks.show(session={"usage": SessionUsage(cost=1.5)})
    await checks.finish(PASSED)
    assert checks.saved.cost == 1.5


async def test_result_is_saved_before_it_is_shown(engine, checks):
    saved = []
    await checks.show()
    engine.core.subscribe_to_changes(lambda: saved.append(checks.saved.state is engine.core.fleet.checks[AGENT].state))
    await checks.finish(PASSED)
    assert set(saved) == {True}


async def test_check_waits_for_a_merge_in_its_project(checks):
    assert (await checks.show(**MERGE), checks.runs) == (CHECKING, [])
    await checks.show(merges={"1": MERGE["merges"]["1"].replace(repository="/src/other")})
    await eventually(lambda: checks.running, "the check")


@pytest.mark.parametrize(("projects", "running"), [("aab", 2), ("aaa", 1), ("abc", 2)])
async def test_checks_run_one_at_a_time_in_a_project_and_few_in_all_with_a_time_limit(
    engine, checks, projects, running
):
    for number, project in enumerate(projects):
        checks.store.records[str(number)] = CheckRecord(str(number), FOLDER, WorkCheck(repository=project))
        engine.core.get(jobs.CheckJobs).start(make_agent().replace(id=str(number)))
    await settle()
    assert [run.task.time_limit > 0 for run in checks.running] == [True] * running


async def test_work_is_not_checked_if_the_worker_dies_twice(checks):
    await checks.show()
    assert [await checks.end(WorkerDiedError("it was killed")) for _ in range(2)] == [CHECKING, NOT_RUN]


async def test_service_fails_if_a_check_crashes(checks):
    await checks.show()
    with pytest.raises(ZeroDivisionError):
        await checks.end(ZeroDivisionError())


async def test_stopping_the_service_ends_its_checks_and_trials(engine, checks):
    engine.core.provide(MessageFolderScanner, SimpleNamespace(first_scan_done=engine.terminals.checked))
    engine.show(checks={})
    trials = engine.core.get(base_trial.BaseTrials)
    trials.start("/src/shop", 0)
    await settle()
    checks.running[0].end.set_exception(RefusedError("no worker"))
    trials.start("/src/other", 0)
    running = asyncio.create_task(engine.core.get(CheckService).run(lambda: None))
    await settle()
    assert (trials.latest["/src/shop"].result.has_passed, len(checks.running)) == (False, 2)
    running.cancel()
    await settle()
    left = checks.running
    await cancel_and_wait(running)
    assert left == []


@pytest.mark.parametrize("step", ["load", "save"])
async def test_request_is_refused_if_the_check_file_cannot_be_read_or_written(checks, step):
    if step == "save":
        await checks.store.load()
    Path(os.environ["XDG_STATE_HOME"], "sot/tui/checks.json").mkdir(parents=True)
    with pytest.raises(RefusedError, match=r"checks\.json"):
        await checks.store.request_checks(FOLDER)


@pytest.mark.parametrize(
    ("changes", "error"),
    [({"rows": {}}, "no longer listed"), ({"row": {"beside": "b"}}, "no folder"), ({"row": {"root": "/tmp"}}, "git")],
)
async def test_check_request_is_refused_if_there_is_no_work_to_check(engine, checks, changes, error):
    engine.show(**changes)
    with pytest.raises(RefusedError, match=error):
        await engine.core.handle(RunCheck(AGENT))
    assert checks.saved is None


async def test_check_on_request_runs_anew_but_not_during_a_turn_and_old_output_is_not_shown(engine, checks):
    await checks.show()
    await checks.finish(FAILED)
    await engine.core.handle(RunCheck(AGENT))
    assert checks.saved.state is CHECKING
    await settle()
    assert (checks.running[0].task.reuse_pass, (await engine.core.handle(ReadCheckOutput(AGENT))).fix_prompt) == (
        False,
        "",
    )
    await checks.show(state=WORKING)
    await engine.core.handle(RunCheck(AGENT))
    await settle()
    assert (checks.running, (await engine.core.handle(ReadCheckOutput(AGENT))).fix_prompt) == ([], "")


@pytest.mark.parametrize("how", ["by itself", "with its agent", "before a resume", "by us"])
async def test_command_that_was_left_running_is_forgotten_only_if_it_ends_by_itself(engine, checks, how):
    await checks.show(report={"parts": (BackgroundTask("1", WORKING, "make docs", 0.0, command=True),)})
    await checks.finish(PASSED)
    row = {"with its agent": EXITED, "before a resume": {"started_at": FINISHED + 9}}.get(how, {})
    with engine.core.get(CheckService).stopping_agent(AGENT if how == "by us" else "row:other"):
        state = await checks.show(row=row)
    assert (state, checks.saved.turn_end.hanging_command) == (
        (CHECKING, "") if how == "by itself" else (PASSED, "make docs")
    )
