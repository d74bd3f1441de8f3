"""Runs the dashboard's pull request commands as background jobs, each in a worker process (`worker.py`).

The worker has the environment of the dashboard that asked, and with it the user's ssh agent, PATH and gh login.
"""

from __future__ import annotations

import asyncio
import os
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import PullRequestJobProgress, StopAgentTerminal
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.merges.worker_process import run_worker
from sot_tui.engine.ops.json_values import decode_value
from sot_tui.engine.service_supervisor import wait_for_event

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from sot_tui.engine.core import EngineCore

WAIT_SECS = 5.0
"""The longest that a caller waits for a job's progress to change."""
_KEPT_RESULTS = 20
_OUTPUT_LINES = 100


class PullRequestJobRunner:
    """Tracks the running pull request jobs, and keeps the results of the last few finished ones."""

    def __init__(self, core: EngineCore) -> None:
        self._merges, self._in_thread = core.get(MergeQueue), core.pool.run
        self._run_command = CommandContext(core).run_command
        self._jobs: dict[str, PullRequestJobProgress] = {}
        self._changed: dict[str, asyncio.Event] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._cancelled: set[str] = set()
        self._busy_folders: dict[str, str] = {}
        """The id of the job that is changing each folder's pull request."""

    def start(
        self,
        asker: int,
        request: Mapping[str, object],
        on_done: Callable[[PullRequestJobProgress], Awaitable[None]],
        exclusive_folder: str = "",
    ) -> PullRequestJobProgress:
        """Start a pull request job in the background. `asker` is the pid of the dashboard that requested it.

        Raises RefusedError if another job is changing `exclusive_folder`.
        """
        if self._busy_folders.get(exclusive_folder) in self._tasks:
            raise RefusedError("Another dashboard is working on that pull request")
        for finished in [key for key in self._jobs if key not in self._tasks][:-_KEPT_RESULTS]:
            del self._jobs[finished], self._changed[finished]
        job = PullRequestJobProgress(os.urandom(8).hex())
        self._jobs[job.id], self._changed[job.id] = job, asyncio.Event()
        self._tasks[job.id] = asyncio.create_task(self._run_job(job.id, asker, request, on_done))
        if exclusive_folder:
            self._busy_folders[exclusive_folder] = job.id
        return job

    async def wait_for_change(self, job_id: str) -> PullRequestJobProgress:
        """Return a job once it has changed or is done, or after `WAIT_SECS`. Raises RefusedError if it is unknown."""
        if job_id in self._tasks:
            await wait_for_event(changed := self._changed[job_id], WAIT_SECS)
            changed.clear()
        if job_id not in self._jobs:
            raise RefusedError("The background service has restarted, so it is not known how that ended. Look again")
        return self._jobs[job_id]

    def cancel(self, job_id: str) -> None:
        """Ask a job's worker to stop at its next progress report."""
        if job_id in self._tasks:
            self._cancelled.add(job_id)

    def close(self) -> None:
        """Disconnect from all workers. Each stops the project's check command, but completes a begun push or merge."""
        for task in self._tasks.values():
            task.cancel()

    def _publish_job_update(self, job: PullRequestJobProgress) -> None:
        if job != self._jobs[job.id]:
            self._jobs[job.id] = job
            self._changed[job.id].set()

    async def _record_progress(self, job_id: str, progress: dict[str, Any]) -> None:
        if job_id in self._cancelled:
            raise RefusedError("Cancelled")
        job = self._jobs[job_id]
        output = job.output if progress["output"] is None else tuple(progress["output"][-_OUTPUT_LINES:])
        self._publish_job_update(replace(job, sentence=progress["step"], output=output))

    async def _run_job(
        self,
        job_id: str,
        asker: int,
        request: Mapping[str, object],
        on_done: Callable[[PullRequestJobProgress], Awaitable[None]],
    ) -> None:
        async def stop_and_remove_agent(row: str) -> None:
            if not (outcome := await self._run_command(StopAgentTerminal(row, remove=True))).good:
                raise RefusedError(outcome.sentence)

        handlers: dict[str, Callable[[Any], Awaitable[object]]] = {
            "progress": partial(self._record_progress, job_id),
            "occupants": self._merges.list_agents_with_folders,
            "end": stop_and_remove_agent,
        }
        result = PullRequestJobProgress.failure("That did not work, because of an error in sot-tui")
        try:
            environ = await self._merges.resolve_caller_environment(asker)
            data = await run_worker(self._in_thread, environ, request, handlers, "sot_tui.engine.pulls.worker")
            result = decode_value(PullRequestJobProgress, data, lenient=True)
        except RefusedError as error:
            result = PullRequestJobProgress.failure(error.message)
        finally:
            try:
                await on_done(result)
            finally:
                self._publish_job_update(replace(result, id=job_id))
                self._cancelled.discard(job_id)
                del self._tasks[job_id]
