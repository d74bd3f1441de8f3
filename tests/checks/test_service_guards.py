"""When the check service runs, stops and forgets a check, and when a failure goes back. Its workers are stand-ins."""

import asyncio
import os
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import BLOCKED, IDLE, WORKING, BackgroundTask, StatusReport
from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.agents.sessions.usage import SessionUsage
from sot_tui.base.errors import RefusedError
from sot_tui.base.git.check import CheckState, Hunk, PassEvidence, UntestedSearch, WorkCheck
from sot_tui.engine.checks import base_trial, commands, jobs, lapses, service, tries
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.checks.store import CheckRecord, CheckRequest, CheckStore
from sot_tui.engine.client import ReadCheckOutput, RemovePrompt, RunCheck, StopTries
from sot_tui.engine.home.home_scan import MessageFolderScanner
from sot_tui.engine.jobs.worker_process import WorkerDiedError
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.fleet.checks.check_file import read_checks
from sot_tui.fleet.merges import MergeQueueEntry
from sot_tui.fleet.turns import Turn
from sot_tui.fleet.values import PromptQueue, QueuedPrompt, State
from sot_tui.work.checks.values import CheckDetails, CheckInputs, CheckReport
from tests.unattended.stand_ins import (
    AGENT,
    EXITED,
    FINISHED,
    FOLDER,
    NO_TURN,
    NOW,
    REPOSITORY,
    STARTED,
    engine,
    make_agent,
    make_fleet,
    make_queue,
    settle,
)

__all__ = ["commands", "engine"]
pytestmark = [pytest.mark.guard, pytest.mark.shorten(jobs, _MERGE_POLL_SECS=0)]

PASSED, FAILED, CHECKING, AFTER_TURN, NOT_RUN = (
    CheckState[name] for name in ("PASSED", "FAILED", "CHECKING", "AFTER_TURN", "NOT_RUN")
)
NEXT_TURN = {"session": {"finished": FINISHED + 60}}
MERGE = {"merges": {"1": MergeQueueEntry("1", "row:b", "", "", "", "/src/shop")}}
PENDING = ((Hunk("tax.py", 0, 1, 0, 1),),)
INPUTS = CheckInputs(FOLDER, files="a")


class Checks:
    """Drives the service one round at a time, and stands for its workers."""

    def __init__(self, engine):
        self.engine, self.runs, self.checks_turns, self.inputs = engine, [], True, INPUTS

    async def read_environment(self, _pid):
        return {}

    async def run(self, _type, environ, task, **_):
        self.runs.append(SimpleNamespace(environ=environ, task=task, end=asyncio.get_running_loop().create_future()))
        return await self.runs[-1].end

    @property
    def running(self):
        return [run for run in self.runs if not run.end.done()]

    @property
    def store(self):
        return self.engine.core.get(CheckStore)

    @property
    def saved(self):
        return read_checks(self.engine.core.home, os.environ).get(AGENT)

    async def show(self, **changes):
        self.engine.core.fleet = make_fleet(**{"checks": self.engine.core.fleet.checks} | changes)
        return await self.tick()

    async def tick(self, secs=0):
        """Run a round, and return the saved state of the check."""
        self.engine.clock.advance(secs)
        await self.store.load()
        await self.engine.core.get(CheckService)._run_round()
        await settle()
        return self.saved and self.saved.state

    async def end(self, result):
        (run,) = self.running
        (run.end.set_exception if isinstance(result, Exception) else run.end.set_result)(result)
        await settle()
        return await self.tick()

    async def finish(self, state, **details):
        return await self.end(CheckReport(WorkCheck(state), CheckDetails(fix_prompt="Fix it", **details)))

    async def fail_with_tries(self, **changes):
        await self.store.request_checks(FOLDER, 3)
        await self.show(**changes)
        await self.finish(FAILED)


@pytest.fixture
def checks(engine, monkeypatch):
    def read_inputs(_before):
        if isinstance(made.inputs, Exception):
            raise made.inputs
        return made.inputs

    made = Checks(engine)
    monkeypatch.setattr(jobs, "WorkerLauncher", lambda *_: made)
    monkeypatch.setattr(base_trial, "WorkerLauncher", lambda *_: made)
    monkeypatch.setattr(service, "find_repository_without_git", lambda folder: REPOSITORY * ("shop" in folder))
    monkeypatch.setattr(service.approval, "checks_turns", lambda _: made.checks_turns)
    monkeypatch.setattr(lapses, "read_inputs_again", read_inputs)
    return made


async def test_finished_turn_is_checked_once_in_the_environment_of_its_agent(checks):
    assert [await checks.show(), await checks.tick(), await checks.finish(PASSED)] == [CHECKING, CHECKING, PASSED]
    assert [(run.environ, run.task["reuse_pass"]) for run in checks.runs] == [({"FROM": "the agent's start"}, True)]


@pytest.mark.parametrize(
    "changes",
    [{"state": BLOCKED}, {"state": IDLE, "session": NO_TURN}, {"queue": make_queue()}],
    ids=["asks", "no turn yet", "more prompts"],
)
async def test_work_when_it_is_not_finished_then_it_is_not_checked(checks, changes):
    assert (await checks.show(**changes), checks.runs) == (AFTER_TURN, [])


@pytest.mark.parametrize(
    ("ended", "now", "state"),
    [(State.IDLE, IDLE, CHECKING), (State.ERROR, IDLE, AFTER_TURN), (State.IDLE, BLOCKED, AFTER_TURN)],
)
async def test_agent_without_a_log_is_checked_only_after_a_turn_that_ended_well(engine, checks, ended, now, state):
    events = asyncio.Queue()
    events.put_nowait(SimpleNamespace(kind=Turn.ENDED, state=ended, agent=make_agent(session=None)))
    events.put_nowait(None)
    engine.core.turns.listen = lambda *_: nullcontext(events)
    await engine.core.get(CheckService)._listen_to_turns()
    assert await checks.show(state=now, session=None) is state


async def test_check_runs_only_if_the_project_or_the_user_asked_for_it(checks):
    await checks.show()
    checks.checks_turns = False
    checks.engine.core.get(CheckService).note_project_change()
    assert (await checks.tick(), checks.running) == (None, [])
    await checks.store.request_checks(FOLDER)
    assert (await checks.tick(), checks.store.requests) == (CHECKING, {})
    assert checks.running[0].task["task_period"] == (STARTED, FINISHED)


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
async def test_check_when_its_agent_has_moved_on_then_it_no_longer_runs_or_counts(checks, changes, state, has_passed):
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
async def test_turn_when_its_log_shows_late_that_it_is_unfinished_then_it_has_not_passed(checks, changes):
    await checks.show()
    await checks.show(**changes)
    assert (await checks.finish(PASSED), checks.saved.has_passed) == (PASSED, False)


async def test_request_when_its_agent_has_ended_then_it_also_waits_for_the_next(checks):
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
    await checks.show(merges={"1": MERGE["merges"]["1"]._replace(repository="/src/other")})
    assert checks.running


@pytest.mark.parametrize(("projects", "running"), [("aab", 2), ("aaa", 1), ("abc", 2)])
async def test_checks_run_one_at_a_time_in_a_project_and_few_in_all_with_a_time_limit(
    engine, checks, projects, running
):
    for number, project in enumerate(projects):
        checks.store.records[str(number)] = CheckRecord(str(number), FOLDER, WorkCheck(repository=project))
        engine.core.get(jobs.CheckJobs).start(make_agent()._replace(id=str(number)))
    await settle()
    assert [run.task["time_limit"] > 0 for run in checks.running] == [True] * running


async def test_worker_when_it_dies_twice_then_the_work_is_not_checked(checks):
    await checks.show()
    assert [await checks.end(WorkerDiedError("it was killed")) for _ in range(2)] == [CHECKING, NOT_RUN]


async def test_check_when_it_crashes_then_the_service_fails(checks):
    await checks.show()
    with pytest.raises(ZeroDivisionError):
        await checks.end(ZeroDivisionError())


async def test_service_when_it_stops_then_its_checks_and_trials_end(engine, checks):
    engine.use(MessageFolderScanner, SimpleNamespace(first_scan_done=engine.terminals.checked))
    engine.use(create_session_watcher, SimpleNamespace(rescan_and_wait=settle))
    engine.show(checks={})
    trials = engine.core.get(base_trial.BaseTrials)
    trials.start("/src/shop", 0)
    await settle()
    checks.running[0].end.set_exception(RefusedError("no worker"))
    trials.start("/src/other", 0)
    running = asyncio.create_task(engine.core.get(CheckService).run(lambda: None))
    await settle()
    assert (trials.results["/src/shop"][0], len(checks.running)) == (False, 2)
    running.cancel()
    await settle()
    left = checks.running
    await cancel_and_wait(running)
    assert left == []


@pytest.mark.parametrize(
    ("inputs", "state"),
    [
        (INPUTS, PASSED),
        (INPUTS._replace(files="b"), CHECKING),
        (INPUTS._replace(commits_and_commands="b"), CHECKING),
        (OSError(5, "Input/output error"), NOT_RUN),
    ],
)
async def test_pass_when_edits_are_reported_then_it_stands_only_if_nothing_has_changed(checks, inputs, state):
    await checks.show()
    await checks.finish(PASSED, inputs=INPUTS)
    checks.inputs = inputs
    checks.engine.core.get(CheckService).note_possible_edits(FOLDER)
    assert await checks.tick() is state


@pytest.mark.parametrize("sign", ["watched file", "a minute"])
async def test_pass_when_its_files_change_unreported_then_that_is_noticed(checks, tmp_path, sign):
    await checks.show()
    await checks.finish(PASSED, inputs=INPUTS._replace(watched=(f"{tmp_path}/HEAD",)))
    checks.inputs = INPUTS._replace(files="b")
    if sign == "watched file":
        (tmp_path / "HEAD").touch()
    assert await checks.tick(lapses.FILES_SECS * (sign == "a minute")) is CHECKING


@pytest.mark.parametrize(
    ("state", "is_main", "reruns", "after"),
    [
        (PASSED, False, lapses.MAX_RERUNS, NOT_RUN),
        (PASSED, True, 0, NOT_RUN),
        (CheckState.NO_CHANGES, True, 0, CheckState.NO_CHANGES),
        (CheckState.NO_CHANGES, False, 0, CHECKING),
    ],
)
async def test_edits_are_checked_unless_they_are_the_users_or_never_end(checks, state, is_main, reruns, after):
    details = CheckDetails(INPUTS._replace(files="b", is_main_checkout=is_main))
    record = CheckRecord(AGENT, FOLDER, WorkCheck(state), details, reruns=reruns)
    assert (lapses.LapseDetector().examine([record], (), 0)[0].check.state, checks.runs) == (after, [])


async def test_work_when_its_files_keep_changing_then_the_checks_end_and_no_old_failure_is_offered(engine, checks):
    checks.inputs = INPUTS._replace(files="b")
    await checks.show()
    states = []
    for _ in range(lapses.MAX_RERUNS + 1):
        engine.core.get(CheckService).note_possible_edits(FOLDER)
        states.append(await checks.finish(FAILED, inputs=INPUTS))
    assert (states[-1], (await engine.handle(ReadCheckOutput(AGENT))).fix_prompt) == (NOT_RUN, "")


@pytest.mark.parametrize(("trees", "sent"), [("abc", 2), ("aab", 1)])
async def test_tries_end_with_the_last_or_when_the_same_files_fail_again(engine, checks, trees, sent):
    await checks.store.request_checks(FOLDER, 3)
    for turn, tree in enumerate(trees):
        await checks.show(session={"finished": FINISHED + turn})
        await checks.finish(FAILED, work_tree=tree)
        assert await checks.tick(tries.PATIENCE_SECS - 1) is FAILED
    assert (len(engine.prompts.sent), checks.saved.is_final) == (sent, True)


async def test_failure_is_saved_and_then_sent_to_its_agent_once(engine, checks):
    saved = []
    engine.prompts.on_send = lambda: saved.append(checks.saved.will_retry)
    await checks.fail_with_tries()
    await checks.tick(tries.PATIENCE_SECS)
    assert (engine.prompts.sent, saved, checks.saved.will_retry) == (["Fix it"], [True], True)
    assert (await checks.tick(1), checks.saved.attempt) == (CHECKING, 2)


async def test_try_while_it_is_queued_then_neither_time_nor_another_turn_uses_it_up(checks):
    await checks.fail_with_tries()
    queue = PromptQueue((QueuedPrompt(checks.store.records[AGENT].prompt_id, "Fix it"),))
    await checks.show(state=WORKING, queue=queue)
    assert (await checks.tick(2 * tries.PATIENCE_SECS), checks.saved.attempt) == (FAILED, 1)


@pytest.mark.parametrize("cause", ["paused", "refused"])
async def test_try_when_it_cannot_be_sent_for_a_minute_then_the_tries_end(engine, checks, cause):
    engine.prompts.refusal = "it has ended" * (cause == "refused")
    queue = make_queue(paused="by you") if cause == "paused" else None
    await checks.fail_with_tries(queue=queue)
    await checks.show(state=WORKING, queue=queue)
    assert checks.saved.will_retry
    await checks.tick(tries.PATIENCE_SECS + 1)
    assert (engine.prompts.sent, checks.saved.is_final, checks.saved.has_tries_left) == ([], True, False)


@pytest.mark.parametrize(("moment", "sent"), [("save", []), ("send", ["Fix it"])])
async def test_try_when_the_tries_end_while_it_is_on_its_way_then_they_stay_ended(engine, checks, moment, sent):
    def end_tries():
        checks.store.records[AGENT] = tries.end_tries(checks.store.records[AGENT])

    record = CheckRecord(AGENT, FOLDER, WorkCheck(FAILED, will_retry=True), CheckDetails(fix_prompt="Fix it"))
    checks.store.records[AGENT] = record
    if moment == "save":
        checks.store.save = lambda: asyncio.sleep(0, end_tries())
    else:
        engine.prompts.on_send = end_tries
    await tries.TrySender(engine.core).advance(make_agent())
    assert (engine.prompts.sent, checks.store.records[AGENT].check.will_retry) == (sent, False)


async def test_tries_when_the_user_interrupts_a_turn_then_they_end_and_half_done_work_is_not_checked(checks):
    await checks.store.request_checks(FOLDER, 3)
    state = await checks.show(state=IDLE, session={"report": StatusReport(IDLE, kind=INTERRUPTED)})
    assert (state, checks.saved.has_tries_left) == (AFTER_TURN, False)


async def test_tries_when_the_user_stops_them_then_the_queued_one_is_withdrawn(engine, checks):
    await checks.fail_with_tries()
    prompt_id = checks.store.records[AGENT].prompt_id
    await checks.show(queue=PromptQueue((QueuedPrompt(prompt_id, "Fix it"),)))
    with pytest.raises(RefusedError, match="on its way"):
        await engine.handle(RunCheck(AGENT))
    await engine.handle(StopTries(AGENT))
    assert (checks.saved.is_final, engine.commands) == (True, [RemovePrompt(prompt_id)])
    with pytest.raises(RefusedError, match="no tries left"):
        await engine.handle(StopTries(AGENT))
    await checks.show(**NEXT_TURN)
    await checks.finish(FAILED, work_tree="other")
    assert engine.prompts.sent == ["Fix it"]


@pytest.mark.parametrize(
    "changes", [{"row": {"is_agent": False}}, {"row": EXITED}, {"state": "", "session": None, "row": {"running": ""}}]
)
async def test_tries_are_not_given_to_a_shell_or_another_agent_in_the_folder(checks, changes):
    await checks.store.request_checks(FOLDER, 3)
    await checks.show(**changes)
    assert not (checks.saved and checks.saved.tries)


async def test_request_is_saved_with_a_bounded_number_of_tries_that_a_later_one_keeps(engine, checks):
    with pytest.raises(RefusedError, match="up to 10"):
        await checks.store.request_checks(FOLDER, 11)
    await checks.store.request_checks(FOLDER, 3)
    await checks.store.request_checks(FOLDER)
    await (restarted := CheckStore(engine.core)).load()
    assert restarted.requests[FOLDER].tries == 3


@pytest.mark.parametrize("step", ["load", "save"])
async def test_check_file_when_it_cannot_be_read_or_written_then_the_request_is_refused(checks, step):
    if step == "save":
        await checks.store.load()
    Path(os.environ["XDG_STATE_HOME"], "sot/tui/checks.json").mkdir(parents=True)
    with pytest.raises(RefusedError, match=r"checks\.json"):
        await checks.store.request_checks(FOLDER)


@pytest.mark.parametrize(
    ("changes", "error"),
    [({"rows": {}}, "no longer listed"), ({"row": {"beside": "b"}}, "no folder"), ({"row": {"root": "/tmp"}}, "git")],
)
async def test_check_on_request_when_there_is_no_work_to_check_then_it_is_refused(engine, checks, changes, error):
    engine.show(**changes)
    with pytest.raises(RefusedError, match=error):
        await engine.handle(RunCheck(AGENT))
    assert checks.saved is None


async def test_check_on_request_runs_anew_but_not_during_a_turn_and_old_output_is_not_shown(engine, checks):
    await checks.show()
    await checks.finish(FAILED)
    await engine.handle(RunCheck(AGENT))
    assert checks.saved.state is CHECKING
    await settle()
    assert (checks.running[0].task["reuse_pass"], (await engine.handle(ReadCheckOutput(AGENT))).fix_prompt) == (
        False,
        "",
    )
    await checks.show(state=WORKING)
    await engine.handle(RunCheck(AGENT))
    await settle()
    assert (checks.running, (await engine.handle(ReadCheckOutput(AGENT))).fix_prompt) == ([], "")


@pytest.mark.parametrize("changes", [MERGE, {"state": WORKING}, NEXT_TURN], ids=["merge", "new turn", "new check"])
async def test_search_gives_way_to_a_merge_and_ends_with_its_pass(checks, changes):
    await checks.show()
    await checks.finish(PASSED, pending=PENDING)
    assert checks.running[0].task["search"]
    await checks.show(**changes)
    assert not any(run.task.get("search") for run in checks.running)


async def test_search_gives_way_to_the_check_of_another_agent(engine, checks):
    await checks.show()
    await checks.finish(PASSED, pending=PENDING)
    row, session = engine.core.fleet.rows["tax"], engine.core.fleet.sessions[AGENT]
    await checks.show(rows={"tax": row, "b": row._replace(id="b")}, sessions={AGENT: session, "row:b": session})
    assert ["search" in run.task for run in checks.running] == [False]


async def test_search_when_its_worker_fails_then_the_pass_says_what_was_not_searched(checks):
    await checks.show()
    await checks.finish(PASSED, pending=PENDING)
    await checks.end(RefusedError("no worker"))
    assert checks.saved.evidence.search.unreached == ("tax.py",)


@pytest.mark.parametrize("change", ["check", "details"])
async def test_search_when_its_pass_was_replaced_meanwhile_then_its_result_is_dropped(checks, change):
    await checks.show()
    await checks.finish(PASSED, pending=PENDING)
    record = checks.store.records[AGENT]
    newer = record.restart(CHECKING) if change == "check" else record._replace(details=CheckDetails(pending=PENDING))
    checks.store.records[AGENT] = newer
    checks.running[0].end.set_result(CheckDetails(evidence=PassEvidence(search=UntestedSearch())))
    await settle()
    assert checks.store.records[AGENT] == newer
