"""Handlers of the commands that plan, queue, cancel and undo merges, or discard work instead."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.git.check import CheckState
from sot_tui.base.git.landing import RESUME_HINT, RESUMES_LABEL
from sot_tui.engine import event_log
from sot_tui.engine.checks import merged_tasks
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import (
    CancelMerges,
    CommandOutcome,
    DiscardPreview,
    DiscardWorktree,
    DismissFinishedMerge,
    EventTopic,
    MergeOutputTail,
    MergePreview,
    MergePreviews,
    MergeUndoPreview,
    PlanDiscard,
    PlanMergeUndo,
    PreviewMerges,
    QueueMerges,
    ReadMergeOutput,
    UndoMerge,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.fleet import labels
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.merges import MergeState
from sot_tui.fleet.roster import get_roster
from sot_tui.history.agent_task import read_task
from sot_tui.work import discard_worktree, git
from sot_tui.work.merge.context import MergeFailureReason

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.fleet.values import Fleet

T = TypeVar("T")

_FAILED_COMMAND = frozenset({MergeFailureReason.SETUP, MergeFailureReason.CHECK, MergeFailureReason.PROJECT})


async def _run_task_in_worker(context: CommandContext, result_type: type[T], caller_pid: int, **task: object) -> T:
    workers = context.get(MergeQueue).workers
    return await workers.run(result_type, await workers.read_environment(caller_pid), task)


@command_handler(PreviewMerges, rescan=False)
async def _plan_merges(context: CommandContext, command: PreviewMerges) -> MergePreviews:
    agents = [_describe_agent_for_worker(context.core.fleet, key) for key in command.agents]
    previews = await _run_task_in_worker(
        context,
        tuple[MergePreview, ...],
        command.asker,
        task="plan",
        agents=agents,
        tasks=await context.in_thread(_read_tasks, context, command.agents),
        into=command.into,
        delete_ignored=command.delete_ignored,
        files=command.files,
    )
    annotated = [
        replace(
            preview,
            has_edits_since_failed_check=await _has_edits_since_failed_check(context, preview),
            passed_with_uncommitted_files=_has_passed_with_uncommitted_files(context, preview),
            doubts=_describe_doubts(context, preview),
        )
        for preview in previews
    ]
    return MergePreviews(tuple(annotated))


def _read_tasks(context: CommandContext, keys: Sequence[str]) -> dict[str, str]:
    agents = filter(None, map(get_roster(context.core.fleet).find, keys))
    return {agent.id: read_task(context.home, context.core.environ, agent) for agent in agents}


def _describe_doubts(context: CommandContext, preview: MergePreview) -> str:
    fleet, doubts = context.core.fleet, []
    if agent := get_roster(fleet).find(preview.agent):
        check, review = get_current_check(agent, context.home.clock.now()), fleet.reviews.get(agent.work_folder)
        if check and check.state in {CheckState.FAILED, CheckState.BASE_FAILS}:
            doubts.append("Its last check failed")
        elif check and check.held:
            doubts.append(f"It {check.held}")
        elif check and check.has_doubtful_tests:
            doubts.append("It passed with changed tests")
        if count := review and review.open_findings:
            doubts.append(f"Its review has {count} open finding{'s' * (count > 1)}")
    return ". ".join(doubts)


def _has_passed_with_uncommitted_files(context: CommandContext, preview: MergePreview) -> bool:
    agent, shown = get_roster(context.core.fleet).find(preview.agent), preview.shown
    record = context.get(CheckStore).records.get(agent.id) if agent else None
    # While it is checked again on a newer base, the details are still those of the pass.
    return bool(record and shown and record.details.has_passed and record.details.inputs.files == shown.uncommitted)


async def _has_edits_since_failed_check(context: CommandContext, preview: MergePreview) -> bool:
    """Return whether the last check or set-up failed on the branch's current commit, and files were edited since."""
    if not (current := preview.shown) or not current.uncommitted:
        return False
    job = context.get(MergeQueue).find_last_job_in_folder(current.folder)
    if job is None or job.failure not in _FAILED_COMMAND:
        return False
    earlier = job.request.shown
    if not job.request.choices.commit_message:
        return current.head == earlier.head and current.uncommitted != earlier.uncommitted
    # That merge checked a commit that it made itself, on top of the head in its plan.
    read_parents = partial(git.read_output_or_empty, current.folder, "rev-parse", f"{current.head}^@")
    return await context.in_thread(read_parents) == earlier.head


def _describe_agent_for_worker(fleet: Fleet, key: str) -> tuple[str, ...]:
    """Look up an agent, and return (its permanent id, its display name, its working folder, *its task and title).

    The folder is "" if the agent has none on this machine. An unknown agent gives `(key, key, "")`.
    """
    agent = get_roster(fleet).find(key)
    if agent is None:
        return key, key, ""
    folder = agent.work_folder if agent.is_local else ""
    return agent.id, labels.display_name(fleet, agent), folder, *labels.list_topics(agent)


@command_handler(QueueMerges, log=EventTopic.MERGE, rescan=False)
async def _queue_merges(context: CommandContext, command: QueueMerges) -> CommandOutcome:
    if not command.batch or not command.requests:
        raise RefusedError("Name a batch and at least one merge")
    asked_by = f"the user {event_log.describe_command_origin(context.origin)}"
    await context.get(MergeQueue).enqueue_merges(command.batch, command.requests, asked_by, command.asker)
    merges = ", ".join(f"{item.shown.branch} at {item.shown.head[:12]}" for item in command.requests)
    return CommandOutcome(good=True, sentence=f"Queued for merging: {merges}")


@command_handler(CancelMerges, log=EventTopic.MERGE, rescan=False)
async def _cancel_merges(context: CommandContext, command: CancelMerges) -> CommandOutcome:
    if not (cancelled := await context.get(MergeQueue).cancel_merges(command.ids)):
        raise RefusedError("Too late to cancel: that merge has finished")
    verb = "Stopping" if any(merge.state is MergeState.RUNNING for merge in cancelled) else "Cancelled"
    return CommandOutcome(good=True, sentence=f"{verb} the merge of {', '.join(merge.branch for merge in cancelled)}")


@command_handler(DismissFinishedMerge, rescan=False)
async def _dismiss_merge(context: CommandContext, command: DismissFinishedMerge) -> CommandOutcome:
    await context.get(MergeQueue).dismiss_finished_merge(command.id, handed_back=command.handed_back)
    return CommandOutcome(good=True)


@command_handler(ReadMergeOutput, rescan=False)
async def _read_merge_output(context: CommandContext, command: ReadMergeOutput) -> MergeOutputTail:
    job = context.get(MergeQueue).get_job(command.id)
    return MergeOutputTail(
        job.output,
        job.fix_prompt,
        ran_without_uncommitted_files=job.ran_without_files,
        is_project_at_fault=job.failure is MergeFailureReason.PROJECT,
        is_conflict=job.failure is MergeFailureReason.CONFLICT,
    )


@command_handler(PlanMergeUndo, rescan=False)
async def _plan_merge_undo(context: CommandContext, command: PlanMergeUndo) -> MergeUndoPreview:
    plan = await _run_task_in_worker(context, MergeUndoPreview, command.asker, task="plan undo", folder=command.folder)
    if not (count := len(merged_tasks.list_resumable_tasks(context.core.fleet, plan.commit))):
        return plan
    resumes = (RESUMES_LABEL, f"{count} agent{'s' * (count > 1)}, with no prompt")
    return replace(plan, facts=tuple(resumes if text == RESUME_HINT else (label, text) for label, text in plan.facts))


@command_handler(UndoMerge, log=EventTopic.MERGE, rescan=False)
async def _undo_merge(context: CommandContext, command: UndoMerge) -> CommandOutcome:
    queue = context.get(MergeQueue)
    if queue.has_pending_merge(command.repository):
        raise RefusedError("Other merges are queued in this project. Wait for them, or cancel them first")
    message = await _run_task_in_worker(context, str, command.asker, task="undo", command=command)
    # Only where worktrees were restored has the plan said that agents are resumed.
    if RESUME_HINT in message and (
        count := await merged_tasks.resume_undone_tasks(context, command.commit, command.asker)
    ):
        landed = sum(merge.commit == command.commit for merge in context.core.fleet.merges.values())
        listed = f"{count} task{'s are' if count > 1 else ' is'} listed again"
        message = message.replace(RESUME_HINT, listed + "; resume any other from the history" * (count < landed))
    await queue.mark_merge_undone(command.commit, message)
    return CommandOutcome(good=True, sentence=message)


def _refuse_if_being_merged(context: CommandContext, folder: str) -> None:
    job = context.get(MergeQueue).find_last_job_in_folder(folder)
    if job and job.progress.is_pending:
        raise RefusedError("its merge is queued or running; cancel that first")


@command_handler(PlanDiscard, rescan=False)
async def _plan_discard(context: CommandContext, command: PlanDiscard) -> DiscardPreview:
    plan = partial(discard_worktree.plan_discard, context.home, command.folder, command.handle, command.rows)
    try:
        _refuse_if_being_merged(context, command.folder)
        return DiscardPreview(*await context.in_thread(plan))
    except (SotError, OSError) as error:
        return DiscardPreview(describe_error(error))


@command_handler(DiscardWorktree, log=EventTopic.MERGE)
async def _discard_worktree(context: CommandContext, command: DiscardWorktree) -> CommandOutcome:
    _refuse_if_being_merged(context, command.folder)
    message = await _run_task_in_worker(
        context, str, command.asker, task="discard", folder=command.folder, ignored=command.ignored
    )
    job = context.get(MergeQueue).find_last_job_in_folder(command.folder)
    if job and job.progress.state in {MergeState.FAILED, MergeState.HANDED_BACK}:
        await context.get(MergeQueue).dismiss_finished_merge(job.id, handed_back=False)
    return CommandOutcome(good=True, sentence=message)
