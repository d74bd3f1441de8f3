"""Runs the checks that are due: one at a time in each repository, a few in all, and none ahead of a merge.

While neither checks nor merges run, it searches passed work for changes that no test covers, one agent at a time.
"""

import asyncio
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from sot_tui.agents.transcripts.summaries import endings
from sot_tui.base.errors import SotError
from sot_tui.engine.checks.lapses import mark_not_run
from sot_tui.engine.checks.senders import add_unlanded_senders
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.checks.tries import decide_next_try
from sot_tui.engine.checks.worker_jobs import CheckWork, SearchUntested
from sot_tui.engine.client import EventTopic
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.jobs.worker_process import WorkerDiedError, WorkerLauncher
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.checks.wording import describe_check
from sot_tui.git.checks.inputs import read_inputs_again
from sot_tui.git.checks.results import CheckState, CheckStep
from sot_tui.git.checks.values import CheckDetails, CheckReport
from sot_tui.git.merges.context import MergeStage
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

MAX_RUNNING = 2
WORKER_MODULE = "sot_tui.engine.checks.worker"
_MERGE_POLL_SECS = 0.5
_STEPS = {
    MergeStage.WAITING.value: CheckStep.WAITING,
    MergeStage.SETUP.value: CheckStep.SETUP,
    MergeStage.BASE.value: CheckStep.BASE,
    MergeStage.BASE_TESTS.value: CheckStep.BASE_TESTS,
}


class CheckJobs:
    """Runs each check in a worker process, and writes the result into the agent's record in `CheckStore`.

    An agent has at most one check under way. `CheckService` decides when one is due, and saves the records.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(CheckStore)
        self._workers = WorkerLauncher(core, WORKER_MODULE)
        self._runner = JobRunner()
        self._room = asyncio.Semaphore(MAX_RUNNING)
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._search: tuple[str, asyncio.Task[None]] | None = None
        """The agent id and the task of the running search for untested changes, if there is one."""
        self.progress: dict[str, tuple[str, tuple[str, ...]]] = {}
        """The step and the output of each running check."""

    def get_step(self, agent_id: str) -> CheckStep:
        """Return what an agent's unfinished check is doing."""
        if agent_id not in self.progress:
            return CheckStep.WAITING
        step, _ = self.progress[agent_id]
        return _STEPS.get(step.lower(), CheckStep.CHECK)

    def _set_progress(self, agent_id: str, step: str, output: tuple[str, ...]) -> None:
        earlier = self.get_step(agent_id)
        self.progress[agent_id] = (step, output)
        if self.get_step(agent_id) is not earlier:
            self._store.changed.set()  # the service publishes the step

    def start(self, agent: AgentView, *, reuse_pass: bool = True) -> None:
        """Check an agent's work, unless that is already under way."""
        if agent.id in self._tasks and self._tasks[agent.id].done():
            self._tasks.pop(agent.id).result()  # a crash fails the service
        if agent.id not in self._tasks:
            repository = self._store.records[agent.id].check.repository
            work = partial(self._check, agent, repository, reuse_pass=reuse_pass)
            self._tasks[agent.id] = self._runner.submit(os.urandom(8).hex(), work, repository)

    def cancel(self, agent_id: str) -> None:
        if task := self._tasks.pop(agent_id, None):
            task.cancel()

    async def close(self) -> None:
        tasks = self._tasks
        self._tasks = {}
        search = self._search
        self._search = None
        search_tasks = [search[1]] if search else []
        await cancel_and_wait(*tasks.values(), *search_tasks)

    def advance_search(self, agents: Sequence[AgentView]) -> None:
        """Start the next step of a search for untested changes, or stop the one that is in the way or out of date."""
        records = self._store.records
        is_checking = any(not task.done() for task in self._tasks.values())
        is_merging = any(merge.is_pending for merge in self._core.fleet.merges.values())
        is_busy = is_checking or is_merging
        due = {agent.id: agent for agent in agents if agent.id in records and records[agent.id].is_search_due}
        if self._search:
            key, task = self._search
            if task.done():
                task.result()  # a crash fails the service
            elif key in due and not is_busy:
                return
            task.cancel()
        agent = None if is_busy else next(iter(due.values()), None)
        self._search = (agent.id, asyncio.create_task(self._search_once(agent))) if agent else None

    async def _search_once(self, agent: AgentView) -> None:
        records = self._store.records
        details = self._store.records[agent.id].details
        job = SearchUntested(details, self._core.settings.config.get_seconds("check_secs"))
        try:
            environ = await self._read_environment(agent)
            result = await self._workers.run(CheckDetails, environ, job, progress=lambda _: asyncio.sleep(0))
        except SotError as error:
            result = details.stop_search(error.message)
        record = records.get(agent.id)
        if record and record.is_search_due and record.details == details:
            records[agent.id] = record.replace(check=record.check.replace(evidence=result.evidence), details=result)
        self._store.changed.set()

    async def _check(self, agent: AgentView, repository: str, *, reuse_pass: bool) -> None:
        """Check an agent's work, and record the result and the next try.

        Merges in the same repository go first. A worker that dies is replaced once. Without `reuse_pass`, the check
        runs even if the same files have passed before.
        """
        records = self._store.records
        if reuse_pass and await self._keep_result_before_mail(agent):
            return
        records[agent.id] = records[agent.id].replace(before_mail=None)
        report = None
        try:
            while report is None or report.check.state is CheckState.CHECKING:
                while self._has_pending_merge(repository):  # noqa: ASYNC110  (merges last seconds or minutes)
                    await asyncio.sleep(_MERGE_POLL_SECS)
                async with self._room:
                    try:
                        report = await self._run_worker(agent, reuse_pass=reuse_pass)
                    except WorkerDiedError:
                        report = await self._run_worker(agent, reuse_pass=reuse_pass)
        except SotError as error:
            record = mark_not_run(records[agent.id], error.message)
        else:
            report = await self._core.pool.run(add_unlanded_senders, self._core.home, self._core.fleet, agent, report)
            record = records[agent.id].with_result(report)
            # Only the base has moved. The result is not new, so it leads to no try and is not logged.
            if report.keeps_result:
                records[agent.id] = record
                self._store.changed.set()
                return
            record = decide_next_try(record)
        check = record.check.replace(updated_at=self._core.home.clock.now())
        records[agent.id] = record.replace(check=check)
        if check.state is not CheckState.NO_CHANGES:
            line = ": ".join(filter(None, (record.folder, describe_check(check), record.details.message)))
            self._core.apply_event(LogOnlyEvent(EventTopic.MERGE, line, check.state is CheckState.PASSED))
        self._store.changed.set()

    async def _keep_result_before_mail(self, agent: AgentView) -> bool:
        """Restore an agent's earlier result if only mail has started turns since, and they changed nothing.

        Return whether the result was restored, in which case no check is needed.
        """
        records = self._store.records
        record = records[agent.id]
        earlier = record.before_mail
        inputs = record.details.inputs
        if earlier is None:
            return False
        current = None
        with suppress(SotError, OSError):  # the check then runs, and reports it
            current = await self._core.pool.run(read_inputs_again, inputs) if inputs.top else None
        # The base may have moved. That is noticed afterwards, as for any other result.
        if current is None or current.replace(commits_and_commands=inputs.commits_and_commands) != inputs:
            return False
        record = records[agent.id]
        kept = earlier.replace(turn_stamp=record.check.turn_stamp, turn_number=record.check.turn_number, is_kept=True)
        end = record.check.turn_end
        if endings.is_reported_question(end.answer_end) and end.answer_end != earlier.turn_end.answer_end:
            return False  # the mail has raised a new question, which the earlier answer must not hide
        records[agent.id] = record.replace(check=kept, before_mail=None)
        self._store.changed.set()
        return True

    def _has_pending_merge(self, repository: str) -> bool:
        project = repository.removesuffix("/.git")
        return any(merge.is_pending and merge.repository == project for merge in self._core.fleet.merges.values())

    async def _run_worker(self, agent: AgentView, *, reuse_pass: bool) -> CheckReport:
        async def note_progress(report: Mapping[str, Any]) -> None:
            output = report["output"]
            if not output:  # keep what the check last printed
                _, output = self.progress[agent.id]
            self._set_progress(agent.id, report["step"], tuple(output))

        record = self._store.records[agent.id]
        period = (record.check.turn_end.began_at or 0.0, record.check.turn_ended_at or 0.0)  # as workers take it
        job = CheckWork(
            record.folder,
            earlier=record.details,
            time_limit=self._core.settings.config.get_seconds("check_secs"),
            reuse_pass=reuse_pass,
            keep_result=record.is_base_unread,
            find_untested=record.finds_untested,
            task_period=period if record.is_requested else None,
        )
        self._set_progress(agent.id, "Starting", ())
        try:
            return await self._workers.run(
                CheckReport, await self._read_environment(agent), job, progress=note_progress
            )
        finally:
            self.progress.pop(agent.id, None)

    async def _read_environment(self, agent: AgentView) -> Mapping[str, str]:
        """Return the environment in which the user started the agent, since the service's own may lack their tools."""
        rows = await self._core.get(TerminalServices).wait_for_rows()
        if agent.row:
            return await rows.require_environment(agent.row.id)
        return await self._workers.read_environment(agent.session.pid if agent.session else 0)
