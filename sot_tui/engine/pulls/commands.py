"""Handlers of the commands about pull requests."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError, describe_error
from sot_tui.engine import event_log
from sot_tui.engine.client import (
    CancelPullRequestJob,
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
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.pulls.jobs import PullRequestJobs
from sot_tui.engine.pulls.polling import PullRequestPoller
from sot_tui.fleet.roster import get_roster
from sot_tui.github.cache import PullRequestCache

if TYPE_CHECKING:
    from sot_tui.fleet.agent_view import AgentView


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
    session = agent.session
    request = {
        "task": "plan",
        "folder": _find_agent_folder(context, command.agent),
        "into": command.into,
        "session": session,
    }
    return context.get(PullRequestJobs).start(command.asker, request, partial(_publish_pull_request_statuses, context))


@command_handler(RunPlannedPullRequestStep, rescan=False)
async def _run_pull_request_step(context: CommandContext, command: RunPlannedPullRequestStep) -> PullRequestJobProgress:
    folder = _find_agent_folder(context, command.agent)

    async def log_result(job: PullRequestJobProgress) -> None:
        line = f"{event_log.describe_command_origin(context.origin)}: {folder}: {job.sentence}"
        context.core.apply_event(LogOnlyEvent(EventTopic.MERGE, line, job.good))
        await _publish_pull_request_statuses(context)

    request = {"task": "run", "folder": folder, "command": command}
    return context.get(PullRequestJobs).start(command.asker, request, log_result, exclusive_folder=folder)


@command_handler(ReadPullRequestFeedback, rescan=False)
async def _read_pull_request_feedback(
    context: CommandContext, command: ReadPullRequestFeedback
) -> PullRequestJobProgress:
    request = {"task": "feedback", "folder": _find_agent_folder(context, command.agent)}
    return context.get(PullRequestJobs).start(command.asker, request, partial(_publish_pull_request_statuses, context))


@command_handler(WaitForPullRequestJob, rescan=False)
async def _wait_for_pull_request_job(context: CommandContext, command: WaitForPullRequestJob) -> PullRequestJobProgress:
    return await context.get(PullRequestJobs).wait_for_change(command.id)


@command_handler(CancelPullRequestJob, rescan=False)
async def _cancel_pull_request_job(context: CommandContext, command: CancelPullRequestJob) -> CommandOutcome:
    context.get(PullRequestJobs).cancel(command.id)
    return CommandOutcome(good=True)


@command_handler(MarkPullRequestFeedbackHandled, rescan=False)
async def _mark_feedback_handled(context: CommandContext, command: MarkPullRequestFeedbackHandled) -> CommandOutcome:
    cache, folder = PullRequestCache(context.home, context.environ), _find_agent_folder(context, command.agent)
    try:
        await context.in_thread(partial(cache.mark_feedback_handled, folder, command.feedback_ids))
    except OSError as error:
        raise RefusedError(f"The feedback could not be marked as handled: {describe_error(error)}") from error
    await _publish_pull_request_statuses(context)
    return CommandOutcome(good=True)
