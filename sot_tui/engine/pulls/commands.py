"""Runs the dashboard's pull request commands as background jobs, each in a worker process (`worker.py`).

The worker has the environment of the dashboard that asked, and with it the user's ssh agent, PATH and gh login.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from sot_tui.base.errors import RefusedError, describe_error
from sot_tui.engine import event_log
from sot_tui.engine.client import (
    CancelPullRequestJob,
    CommandOriginChannel,
    CommandOutcome,
    EventTopic,
    MarkPullRequestFeedbackHandled,
    PlanNextPullRequestStep,
    PullRequestJobProgress,
    ReadPullRequestFeedback,
    RunPlannedPullRequestStep,
    WaitForPullRequestJob,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.jobs.runner import JobRunner
from sot_tui.engine.jobs.worker_process import WorkerLauncher
from sot_tui.engine.outcomes.missing_folders import refuse_if_folder_is_lost
from sot_tui.engine.pulls.polling import PullRequestPoller
from sot_tui.engine.pulls.worker_jobs import FetchFeedback, PlanStep, PullRequestWorkerJob, RunStep
from sot_tui.engine.service_supervisor import wait_for_event
from sot_tui.fleet.roster import get_roster
from sot_tui.git.pulls.cache import PullRequestCache
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

WAIT_SECS = 5.0
"""The longest that a caller waits for a job's progress to change."""
_KEPT_RESULTS = 20
_OUTPUT_LINES = 100


class PullRequestJobs:
    """Tracks the running pull request jobs, and keeps the results of the last few finished ones."""

    def __init__(self, core: EngineCore) -> None:
        self._runner = JobRunner()
        self._workers = WorkerLauncher(core, "sot_tui.engine.pulls.worker")
        self._jobs: dict[str, PullRequestJobProgress] = {}
        self._changed: dict[str, asyncio.Event] = {}
        self._cancelled: set[str] = set()

    def start(
        self,
        caller_pid: int,
        request: PullRequestWorkerJob,
        on_done: Callable[[PullRequestJobProgress], Awaitable[None]],
        exclusive_folder: str = "",
    ) -> PullRequestJobProgress:
        """Start a pull request job in the background. `caller_pid` is the pid of the dashboard that requested it.

        Raises RefusedError if another job is changing `exclusive_folder`.
        """
        if self._runner.count(exclusive_folder):
            raise RefusedError("Another dashboard is working on that pull request")
        for finished in [key for key in self._jobs if key not in self._runner][:-_KEPT_RESULTS]:
            del self._jobs[finished], self._changed[finished]
        job = PullRequestJobProgress(os.urandom(8).hex())
        self._jobs[job.id] = job
        self._changed[job.id] = asyncio.Event()
        self._runner.submit(
            job.id, partial(self._run_job, job.id, caller_pid, request, on_done), exclusive_folder or job.id
        )
        return job

    async def wait_for_change(self, job_id: str) -> PullRequestJobProgress:
        """Return a job once it has changed or is done, or after `WAIT_SECS`. Raises RefusedError if it is unknown."""
        if job_id in self._runner:
            changed = self._changed[job_id]
            await wait_for_event(changed, WAIT_SECS)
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
        self._publish_job_update(job.replace(message=progress["step"], output=output))

    async def _run_job(
        self,
        job_id: str,
        caller_pid: int,
        request: PullRequestWorkerJob,
        on_done: Callable[[PullRequestJobProgress], Awaitable[None]],
    ) -> None:
        # This result stands if an unexpected exception passes through, so that the dashboard stops waiting.
        result = PullRequestJobProgress.failure("That did not work, because of an error in sot-tui")
        try:
            environ = await self._workers.read_environment(caller_pid)
            progress = partial(self._record_progress, job_id)
            result = await self._workers.run(PullRequestJobProgress, environ, request, progress=progress)
        except RefusedError as error:
            result = PullRequestJobProgress.failure(error.message)
        finally:
            try:
                await on_done(result)
            finally:
                self._publish_job_update(result.replace(id=job_id))
                self._cancelled.discard(job_id)


def _find_local_agent(context: CommandContext, key: str) -> AgentView:
    agent = get_roster(context.core.fleet).find(key)
    if agent is None or not (agent.root and agent.is_local):
        raise RefusedError("That agent has no folder on this machine")
    return agent


def _find_agent_folder(context: CommandContext, key: str) -> str:
    return _find_local_agent(context, key).work_folder


async def _publish_pull_request_statuses(context: CommandContext, _: PullRequestJobProgress | None = None) -> None:
    await context.get(PullRequestPoller).publish_cached_statuses()


@command_handler(PlanNextPullRequestStep, rescan=False)
async def _start_pull_request_preview_job(
    context: CommandContext, command: PlanNextPullRequestStep
) -> PullRequestJobProgress:
    agent = _find_local_agent(context, command.agent)
    await refuse_if_folder_is_lost(context.core, agent.work_folder)
    request = PlanStep(_find_agent_folder(context, command.agent), command.into, agent.session)
    return context.get(PullRequestJobs).start(
        command.caller_pid, request, partial(_publish_pull_request_statuses, context)
    )


@command_handler(RunPlannedPullRequestStep, rescan=False)
async def _run_pull_request_step(context: CommandContext, command: RunPlannedPullRequestStep) -> PullRequestJobProgress:
    folder = _find_agent_folder(context, command.agent)

    async def log_result(job: PullRequestJobProgress) -> None:
        line = f"{event_log.describe_command_origin(context.origin)}: {folder}: {job.message}"
        context.core.log_event(EventTopic.MERGE, line, job.succeeded)
        await _publish_pull_request_statuses(context)

    is_script = context.origin.via is CommandOriginChannel.SOCKET
    request = RunStep(folder, command, is_script)
    return context.get(PullRequestJobs).start(command.caller_pid, request, log_result, exclusive_folder=folder)


@command_handler(ReadPullRequestFeedback, rescan=False)
async def _read_pull_request_feedback(
    context: CommandContext, command: ReadPullRequestFeedback
) -> PullRequestJobProgress:
    request = FetchFeedback(_find_agent_folder(context, command.agent))
    return context.get(PullRequestJobs).start(
        command.caller_pid, request, partial(_publish_pull_request_statuses, context)
    )


@command_handler(WaitForPullRequestJob, rescan=False)
async def _wait_for_pull_request_job(context: CommandContext, command: WaitForPullRequestJob) -> PullRequestJobProgress:
    return await context.get(PullRequestJobs).wait_for_change(command.id)


@command_handler(CancelPullRequestJob, rescan=False)
async def _cancel_pull_request_job(context: CommandContext, command: CancelPullRequestJob) -> CommandOutcome:
    context.get(PullRequestJobs).cancel(command.id)
    return CommandOutcome(succeeded=True)


@command_handler(MarkPullRequestFeedbackHandled, rescan=False)
async def _mark_feedback_handled(context: CommandContext, command: MarkPullRequestFeedbackHandled) -> CommandOutcome:
    cache = PullRequestCache(context.home, context.environ)
    folder = _find_agent_folder(context, command.agent)
    try:
        await context.in_thread(cache.mark_feedback_handled, folder, command.feedback_ids)
    except OSError as error:
        raise RefusedError(f"The feedback could not be marked as handled: {describe_error(error)}") from error
    await _publish_pull_request_statuses(context)
    return CommandOutcome(succeeded=True)
