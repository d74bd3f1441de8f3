"""Runs the checks that are due: one at a time in each repository, a few in all, and none ahead of a merge.

While there are neither checks nor merges, it searches one passed work at a time for untested changes.
"""

from __future__ import annotations

import asyncio
import os
from functools import partial
from typing import TYPE_CHECKING, Any

from sot_tui.base.errors import SotError
from sot_tui.base.git.check import CheckState
from sot_tui.engine.checks.lapses import mark_not_run
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.checks.tries import decide_next_try
from sot_tui.engine.client import EventTopic
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.jobs.worker_process import WorkerDiedError, WorkerLauncher
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.checks.wording import describe_check
from sot_tui.work.checks.values import CheckDetails, CheckReport

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.agent_view import AgentView

MAX_RUNNING = 2
WORKER_MODULE = "sot_tui.engine.checks.worker"
_MERGE_POLL_SECS = 0.5


class CheckJobs:
    def __init__(self, core: EngineCore) -> None:
        self._core, self._store = core, core.get(CheckStore)
        self._workers = WorkerLauncher(core, WORKER_MODULE)
        self._runner, self._room = JobRunner(), asyncio.Semaphore(MAX_RUNNING)
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._search: tuple[str, asyncio.Task[None]] | None = None
        self.progress: dict[str, tuple[str, tuple[str, ...]]] = {}
        """The step and the output of each running check."""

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
        tasks, self._tasks = self._tasks, {}
        search, self._search = self._search, None
        await cancel_and_wait(*tasks.values(), *search[1:] if search else ())

    def advance_search(self, agents: Sequence[AgentView]) -> None:
        """Start the next step of a search for untested changes, or stop the one that is in the way or out of date."""
        records = self._store.records
        is_busy = any(not task.done() for task in self._tasks.values()) or any(
            merge.is_pending for merge in self._core.fleet.merges.values()
        )
        due = {agent.id: agent for agent in agents if agent.id in records and records[agent.id].is_search_due}
        if self._search:
            key, task = self._search
            if task.done():
                task.result()  # a crash fails the service
            elif key in due and not is_busy:
                return
            task.cancel()
        agent = None if is_busy else next(iter(due.values()), None)
        self._search = agent and (agent.id, asyncio.create_task(self._search_once(agent)))

    async def _search_once(self, agent: AgentView) -> None:
        records, details = self._store.records, self._store.records[agent.id].details
        task = {"search": True, "earlier": details, "time_limit": self._core.settings.config.get_seconds("check_secs")}
        try:
            environ = await self._read_environment(agent)
            result = await self._workers.run(CheckDetails, environ, task, progress=lambda _: asyncio.sleep(0))
        except SotError as error:
            result = details.stop_search(error.message)
        if (record := records.get(agent.id)) and record.is_search_due and record.details == details:
            records[agent.id] = record._replace(check=record.check._replace(evidence=result.evidence), details=result)
        self._store.changed.set()

    async def _check(self, agent: AgentView, repository: str, *, reuse_pass: bool) -> None:
        records, report = self._store.records, None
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
            record = decide_next_try(records[agent.id].with_result(report))
        check = record.check._replace(at=self._core.home.clock.now())
        records[agent.id] = record._replace(check=check)
        if check.state is not CheckState.NO_CHANGES:
            line = ": ".join(filter(None, (record.folder, describe_check(check), record.details.message)))
            self._core.apply_event(LogOnlyEvent(EventTopic.MERGE, line, check.state is CheckState.PASSED))
        self._store.changed.set()

    def _has_pending_merge(self, repository: str) -> bool:
        project = repository.removesuffix("/.git")
        return any(merge.is_pending and merge.repository == project for merge in self._core.fleet.merges.values())

    async def _run_worker(self, agent: AgentView, *, reuse_pass: bool) -> CheckReport:
        async def note_progress(report: Mapping[str, Any]) -> None:
            self.progress[agent.id] = (report["step"], tuple(report["output"] or self.progress[agent.id][1]))

        record = self._store.records[agent.id]
        task = {
            "folder": record.folder,
            "earlier": record.details,
            "time_limit": self._core.settings.config.get_seconds("check_secs"),
            "reuse_pass": reuse_pass,
            "find_untested": record.finds_untested,
            "task_period": (record.check.turn_end.began, record.check.finished_at) if record.is_requested else None,
        }
        self.progress[agent.id] = ("Starting", ())
        try:
            return await self._workers.run(
                CheckReport, await self._read_environment(agent), task, progress=note_progress
            )
        finally:
            self.progress.pop(agent.id, None)

    async def _read_environment(self, agent: AgentView) -> Mapping[str, str]:
        """Return the environment in which the user started the agent, since the service's own may lack their tools."""
        rows = await self._core.get(TerminalServices).wait_for_rows()
        if agent.row:
            return rows.get_start_environment(agent.row.id) or await self._workers.read_environment(0)
        return await self._workers.read_environment(agent.session.pid if agent.session else 0)
