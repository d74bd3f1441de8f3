"""Handlers of the commands that plan, queue, cancel and undo merges, or discard work instead."""

from collections.abc import Sequence
from functools import partial

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.plurals import pluralize
from sot_tui.engine import event_log
from sot_tui.engine.checks.merged_tasks import MergedTaskTracker
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import (
    CancelMerges,
    CommandOriginChannel,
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
    RememberLeftOutFiles,
    UncommittedFile,
    UndoMerge,
    UserConfirmedMergePlan,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.lifecycle.versions import VersionTracker
from sot_tui.engine.merges import undone_tasks
from sot_tui.engine.merges.combined_requests import publish_request_end
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.merges.worker_jobs import AgentToMerge, MergeWorkerJob, PlanMerges, WithdrawOffer, WithdrawRequest
from sot_tui.fleet import labels
from sot_tui.fleet.checks.merge_warnings import list_merge_warnings
from sot_tui.fleet.checks.turn_end import get_headline
from sot_tui.fleet.merges import MergeState
from sot_tui.fleet.planned.commit_subject import make_task_subject
from sot_tui.fleet.planned.task_folders import read_task_folders
from sot_tui.fleet.roster import get_roster
from sot_tui.git import removal, repos, runner, worktrees
from sot_tui.git.left_out_files import LeftOutFiles
from sot_tui.git.merges.context import MergeFailureReason
from sot_tui.git.merges.pending.expectation import RESUME_HINT, RESUMES_LABEL
from sot_tui.git.pulls.cache import PullRequestCache
from sot_tui.git.pulls.values import RequestEnd
from sot_tui.git.working_copy import approval
from sot_tui.history.work_in_log import find_editors, read_reported_result
lazy from sot_tui.fleet.values.fleet import Fleet

_FAILED_COMMAND = frozenset({MergeFailureReason.SETUP, MergeFailureReason.CHECK, MergeFailureReason.PROJECT})


async def run_merge_job[T](context: CommandContext, result_type: type[T], caller_pid: int, job: MergeWorkerJob) -> T:
    workers = context.get(MergeQueue).workers
    return await workers.run(result_type, await workers.read_environment(caller_pid), job)


@command_handler(PreviewMerges, rescan=False)
async def _plan_merges(context: CommandContext, command: PreviewMerges) -> MergePreviews:
    """Plan the merges in a worker, then add what only the engine knows: reports, check results and doubts."""
    agents = await context.in_thread(_describe_agents, context, command.agents)
    task_titles: dict[str, str] | None = {}
    if not command.into and _is_landing(context.core.fleet, command.agents):
        task_titles = await context.in_thread(read_task_folders, context.home, context.core.environ, context.core.fleet)
    job = PlanMerges(command, agents, task_titles)
    previews = await run_merge_job(context, tuple[MergePreview, ...], command.caller_pid, job)
    for preview in previews:
        if preview.needs_review:
            context.get(VersionTracker).note_possible_edits(preview.agent)
    annotated = [
        preview.replace(
            has_edits_since_failed_check=await _has_edits_since_failed_check(context, preview),
            passed_with_uncommitted_files=_has_passed_with_uncommitted_files(context, preview),
            doubts=_describe_doubts(context, preview),
            headline=_get_headline(context, preview),
            files=await _add_editors(context, preview),
        )
        for preview in previews
    ]
    return MergePreviews(tuple(annotated))


def _is_landing(fleet: Fleet, keys: Sequence[str]) -> bool:
    """Return whether these tasks are meant for the project's base, unlike one worktree that was picked by itself.

    A single task is if the user has accepted it, or if it has stayed behind in a landing on that base.
    """
    agents = list(filter(None, map(get_roster(fleet).find, keys)))
    if len(agents) != 1:
        return True
    (agent,) = agents
    targets = (merge.target for merge in fleet.merges.values() if merge.agent_id == agent.id)
    has_stayed = any(not target.startswith(worktrees.BRANCH_PREFIX) for target in targets)
    return has_stayed or bool(agent.decision and agent.decision.accepted_version)


async def _add_editors(context: CommandContext, preview: MergePreview) -> tuple[UncommittedFile, ...]:
    """Return a main checkout's uncommitted files, each with the agents that are known to have edited it."""
    if not (preview.shown and preview.files):
        return preview.files
    core = context.core
    names = [file.name for file in preview.files]
    editors = await context.in_thread(find_editors, context.home, core.environ, core.fleet, preview.shown.folder, names)
    return tuple(file.replace(edited_by=editors.get(file.name, ())) for file in preview.files)


def _get_headline(context: CommandContext, preview: MergePreview) -> str | None:
    agent = get_roster(context.core.fleet).find(preview.agent)
    return get_headline(agent, context.home.clock.now()) if agent else None


def _describe_doubts(context: CommandContext, preview: MergePreview) -> str:
    fleet = context.core.fleet
    agent = get_roster(fleet).find(preview.agent)
    return ". ".join(list_merge_warnings(fleet, agent, context.home.clock.now())) if agent else ""


def _has_passed_with_uncommitted_files(context: CommandContext, preview: MergePreview) -> bool:
    agent = get_roster(context.core.fleet).find(preview.agent)
    shown = preview.shown
    record = context.get(CheckStore).records.get(agent.id) if agent else None
    if not record or not shown:
        return False
    # While it is checked again on a newer base, the details are still those of the pass.
    return bool(record.details.has_passed and record.details.inputs.files == shown.uncommitted)


async def _has_edits_since_failed_check(context: CommandContext, preview: MergePreview) -> bool:
    """Return whether the last check or set-up failed on the branch's current commit, and files were edited since."""
    current = preview.shown
    if not current or not current.uncommitted:
        return False
    job = context.get(MergeQueue).find_last_job_in_folder(current.folder)
    if job is None or job.failure not in _FAILED_COMMAND:
        return False
    earlier = job.request.shown
    if not job.request.choices.commit_message:
        return current.head == earlier.head and current.uncommitted != earlier.uncommitted
    # That merge checked a commit that it made itself, on top of the head in its plan.
    read_parents = partial(runner.read_git_or_empty, current.folder, "rev-parse", f"{current.head}^@")
    return await context.in_thread(read_parents) == earlier.head


def _describe_agents(context: CommandContext, keys: Sequence[str]) -> tuple[AgentToMerge, ...]:
    fleet = context.core.fleet

    def describe(key: str) -> AgentToMerge:
        agent = get_roster(fleet).find(key)
        if agent is None:
            return AgentToMerge(key, name=key, folder="")
        return AgentToMerge(
            agent.id,
            name=labels.display_name(fleet, agent),
            folder=agent.work_folder if agent.is_local else "",
            topics=tuple(labels.list_current_topics(agent)),
            task_subject=make_task_subject(agent),
            report=read_reported_result(context.home, context.core.environ, agent),
        )

    return tuple(map(describe, keys))


@command_handler(RememberLeftOutFiles, rescan=False)
async def _remember_left_out_files(context: CommandContext, command: RememberLeftOutFiles) -> CommandOutcome:
    if not command.folder.startswith("/") or "\0" in command.folder:
        raise RefusedError("Name the checkout by its full path")

    def save() -> None:
        LeftOutFiles(context.home.disk, context.core.environ, command.folder).replace(command.files)

    await context.core.run_in_thread("storage", save)
    for folder, status in context.core.fleet.git.items():
        if status.top == command.folder:
            context.get(GitStatusService).request_refresh(folder)
    return CommandOutcome(succeeded=True)


@command_handler(QueueMerges, log=EventTopic.MERGE, rescan=False)
async def _queue_merges(context: CommandContext, command: QueueMerges) -> CommandOutcome:
    if not command.batch or not command.requests:
        raise RefusedError("Name a batch and at least one merge")
    if context.origin.via is CommandOriginChannel.SOCKET:  # a script, which has shown nobody the commands
        for request in command.requests:
            await context.in_thread(_refuse_unapproved_commands, request.shown)
    asked_by = f"the user {event_log.describe_command_origin(context.origin)}"
    await context.get(MergeQueue).enqueue_merges(command.batch, command.requests, asked_by, command.caller_pid)
    merges = ", ".join(f"{item.shown.branch} at {item.shown.head[:12]}" for item in command.requests)
    return CommandOutcome(succeeded=True, message=f"Queued for merging: {merges}")


def _refuse_unapproved_commands(shown: UserConfirmedMergePlan) -> None:
    common = repos.find_common_git_folder(shown.repository)
    approval.refuse_unapproved(approval.list_commands(common, check=shown.check, setup=shown.setup))


@command_handler(CancelMerges, log=EventTopic.MERGE, rescan=False)
async def _cancel_merges(context: CommandContext, command: CancelMerges) -> CommandOutcome:
    queue = context.get(MergeQueue)
    cancelled = await queue.cancel_merges(command.ids)
    if not cancelled:
        raise RefusedError("Too late to cancel: it has finished")
    verb = "Stopping" if any(merge.state is MergeState.RUNNING for merge in cancelled) else "Cancelled"
    names = ", ".join(queue.name_tasks_in(merge.branch, merge.repository) for merge in cancelled)
    what = "the commit to" if all(merge.is_commit for merge in cancelled) else "the merge of"
    return CommandOutcome(succeeded=True, message=f"{verb} {what} {names}")


@command_handler(DismissFinishedMerge, rescan=False)
async def _dismiss_merge(context: CommandContext, command: DismissFinishedMerge) -> CommandOutcome:
    await context.get(MergeQueue).dismiss_finished_merge(command.id, handed_back=command.handed_back)
    return CommandOutcome(succeeded=True)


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
    plan = await run_merge_job(context, MergeUndoPreview, command.caller_pid, command)
    name_tasks = partial(context.get(MergeQueue).name_tasks_in, repository=plan.repository)
    facts = tuple((label, name_tasks(text)) for label, text in plan.facts)
    plan = plan.replace(title=name_tasks(plan.title), facts=facts, error=name_tasks(plan.error))
    await context.get(MergedTaskTracker).update()
    count = len(undone_tasks.list_resumable_tasks(context.core.fleet, plan.commit))
    if not count:
        return plan
    resumes = (RESUMES_LABEL, f"{pluralize(count, 'agent')}, with no prompt")
    return plan.replace(facts=tuple(resumes if text == RESUME_HINT else (label, text) for label, text in plan.facts))


@command_handler(UndoMerge, log=EventTopic.MERGE, rescan=False)
async def _undo_merge(context: CommandContext, command: UndoMerge) -> CommandOutcome:
    """Undo the landing that made `command.commit`, or withdraw the combined pull request or the offer with it."""
    queue = context.get(MergeQueue)
    if queue.has_pending_merge(command.repository):
        raise RefusedError("Other merges are queued in this project. Wait for them, or cancel them first")
    offer = context.core.fleet.offers.get(command.repository)
    if offer and offer.new == command.commit:
        message = await run_merge_job(context, str, command.caller_pid, WithdrawOffer(offer))
        await queue.follow_offers({})
        return CommandOutcome(succeeded=True, message=message)
    pull_requests = await context.in_thread(PullRequestCache(context.home, context.core.environ).read)
    for _, request in pull_requests.list_combined_requests():
        if (request.repository, request.commit) == (command.repository, command.commit):
            end = await run_merge_job(context, RequestEnd, command.caller_pid, WithdrawRequest(request))
            await publish_request_end(context.core, end)
            return CommandOutcome(succeeded=True, message=end.summary)
    await context.get(MergedTaskTracker).update()  # after the undo, their work no longer counts as merged
    with queue.showing_undo(command.commit) as show_step:
        message = await run_merge_job(context, str, command.caller_pid, command)
        # The plan announces that agents are resumed only if it restores worktrees, and nothing unannounced may start.
        if RESUME_HINT in message:
            show_step("the work is back; resuming the agents")
            resumed = await undone_tasks.resume_undone_tasks(context, command.commit, command.caller_pid)
            if resumed:
                landed = sum(merge.commit == command.commit for merge in context.core.fleet.merges.values())
                message = message.replace(RESUME_HINT, _describe_resumed_tasks(resumed, landed))
        message = queue.name_tasks_in(message, command.repository)
        await queue.mark_merge_undone(command.commit, message)
    return CommandOutcome(succeeded=True, message=message)


def _describe_resumed_tasks(resumed: int, landed: int) -> str:
    text = f"{pluralize(resumed, 'task is', 'tasks are')} listed again"
    if resumed < landed:
        text += "; resume any other from the history"
    return text


def _refuse_if_being_merged(context: CommandContext, folder: str) -> None:
    job = context.get(MergeQueue).find_last_job_in_folder(folder)
    if job and job.progress.is_pending:
        raise RefusedError("its merge is queued or running; cancel that first")


@command_handler(PlanDiscard, rescan=False)
async def _plan_discard(context: CommandContext, command: PlanDiscard) -> DiscardPreview:
    plan = partial(removal.plan_discard, context.home, command.folder, command.handle, command.rows)
    try:
        _refuse_if_being_merged(context, command.folder)
        return DiscardPreview(*await context.in_thread(plan))
    except (SotError, OSError) as error:
        return DiscardPreview(describe_error(error))


@command_handler(DiscardWorktree, log=EventTopic.MERGE)
async def _discard_worktree(context: CommandContext, command: DiscardWorktree) -> CommandOutcome:
    _refuse_if_being_merged(context, command.folder)
    message = await run_merge_job(context, str, command.caller_pid, command)
    job = context.get(MergeQueue).find_last_job_in_folder(command.folder)
    if job and job.progress.state in {MergeState.FAILED, MergeState.HANDED_BACK}:
        await context.get(MergeQueue).dismiss_finished_merge(job.id, handed_back=False)
    return CommandOutcome(succeeded=True, message=message)
