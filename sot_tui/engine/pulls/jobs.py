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
from sot_tui.engine.client import PullRequestJobProgress
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.jobs.worker_process import WorkerLauncher
from sot_tui.engine.service_supervisor import wait_for_event

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from sot_tui.engine.core import EngineCore

WAIT_SECS = 5.0
"""The longest that a caller waits for a job's progress to change."""
_KEPT_RESULTS = 20
_OUTPUT_LINES = 100


class PullRequestJobs:
    """Tracks the running pull request jobs, and keeps the results of the last few finished ones."""

    def __init__(self, core: EngineCore) -> None:
        self._runner, self._workers = JobRunner(), WorkerLauncher(core, "sot_tui.engine.pulls.worker")
        self._jobs: dict[str, PullRequestJobProgress] = {}
        self._changed: dict[str, asyncio.Event] = {}
        self._cancelled: set[str] = set()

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
        if self._runner.count(exclusive_folder):
            raise RefusedError("Another dashboard is working on that pull request")
        for finished in [key for key in self._jobs if key not in self._runner][:-_KEPT_RESULTS]:
            del self._jobs[finished], self._changed[finished]
        job = PullRequestJobProgress(os.urandom(8).hex())
        self._jobs[job.id], self._changed[job.id] = job, asyncio.Event()
        self._runner.submit(job.id, partial(self._run_job, job.id, asker, request, on_done), exclusive_folder or job.id)
        return job

    async def wait_for_change(self, job_id: str) -> PullRequestJobProgress:
        """Return a job once it has changed or is done, or after `WAIT_SECS`. Raises RefusedError if it is unknown."""
        if job_id in self._runner:
            await wait_for_event(changed := self._changed[job_id], WAIT_SECS)
            changed.clear()
        if job_id not in self._jobs:
            raise RefusedError("The background service has restarted, so it is not known how that ended. Look again")
        return self._jobs[job_id]

    def cancel(self, job_id: str) -> None:
        """Ask a job's worker to stop at its next progress report."""
        if job_id in self._runner:
            self._cancelled.add(job_id)

    def close(self) -> None:
        """Disconnect from all workers. Each stops the project's check command, but completes a begun push or merge."""
        self._runner.cancel_all()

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
        result = PullRequestJobProgress.failure("That did not work, because of an error in sot-tui")
        try:
            environ, progress = await self._workers.read_environment(asker), partial(self._record_progress, job_id)
            result = await self._workers.run(PullRequestJobProgress, environ, request, progress=progress)
        except RefusedError as error:
            result = PullRequestJobProgress.failure(error.message)
        finally:
            try:
                await on_done(result)
            finally:
                self._publish_job_update(replace(result, id=job_id))
                self._cancelled.discard(job_id)
