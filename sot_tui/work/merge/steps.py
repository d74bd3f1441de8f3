"""Executes a merge plan: builds and checks the merge commit, moves the target branch to it, and cleans up.

Only the commit that the user was shown is merged, and clean-up removes only what the plan listed. The target branch
moves to exactly the commit that was checked, and only if the branch has not moved since that commit was built. Nothing
is forced, reset or pushed.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import checkout, git, project, remove_worktree, worktrees
from sot_tui.work.merge import (
    build,
    cleanup,
    fast_forward,
    locking,
    plan as plans,
    records,
    target as targets,
    uncommitted,
    wording,
)
from sot_tui.work.merge.context import (
    MergeContext,
    MergeFailure,
    MergeResult,
    MergeStage,
    MergeStoppedError,
)
from sot_tui.work.merge.merge_log import log_merge_event

if TYPE_CHECKING:
    from sot_tui.work.merge.plan import MergeOptions, MergePlan


def execute_plan(context: MergeContext, shown: MergePlan, options: MergeOptions) -> MergeResult:
    """Execute the merge plan that the user was shown, on the target as it is now. Failures are returned, not raised."""
    try:
        with locking.lock_repository(context, shown.common, shown.target_folder):
            plan = _update_plan(context, shown, repair=True)
            _raise_if_blocked(plan, options)
            if plan.will_commit(options):
                plan = _commit_uncommitted_files(context, plan, options)
                _raise_if_blocked(plan, options)
            if not plan.subjects:
                result = MergeResult(ok=True, message=wording.format_title(plan, options))
            else:
                result = _land(context, plan, options, build.build_and_check(context, plan, options))
            return _save_and_clean_up(context, plan, options, result)
    except (SotError, OSError) as error:
        result = _as_failure(error)
        text = f"{shown.source.branch} was not merged into {shown.target}: {result.message}"
        log_merge_event(context, shown.repo.project, text, good=False)
        return result


def rehearse_plan(
    context: MergeContext, shown: MergePlan, options: MergeOptions, onto: str = "", *, run_commands: bool = True
) -> MergeResult:
    """Dry-run a merge: build and check it like `execute_plan`, but change none of the user's branches or files.

    `onto` is the commit from an earlier dry run to build on. Without `run_commands`, the project's set-up and check
    commands are skipped, and so are hooks that may depend on the set-up.
    """
    try:
        with locking.lock_repository(context, shown.common, shown.target_folder):
            plan = _update_plan(context, shown, repair=False)
            if onto:
                plan = _plan_with_tip(context, plan, plan.source.head, onto)
            _raise_if_blocked(plan, options)
            if plan.will_commit(options):
                tip = uncommitted.preview_commit(plan.source, options.commit_message)
                plan = _plan_with_new_tip(context, plan, tip, onto)
                _raise_if_blocked(plan, options)
            if not run_commands:
                options = options._replace(check=False)
                plan = plan._replace(hooks=()) if plan.settings.setup else plan
            if not plan.subjects:
                return MergeResult(ok=True, message="", commit=plan.onto)
            built = build.build_and_check(context, plan, options)
            _inspect_target(context, plan, built)
    except (SotError, OSError) as error:
        return _as_failure(error)
    return MergeResult(ok=True, message="", commit=built.commit)


def _as_failure(error: Exception) -> MergeResult:
    if isinstance(error, MergeStoppedError):
        return error.result
    return MergeResult(ok=False, message=describe_error(error), failure=MergeFailure.ERROR)


def _raise_if_blocked(plan: MergePlan, options: MergeOptions) -> None:
    if obstacle := wording.find_obstacle(plan, options):
        raise MergeStoppedError(obstacle.failure or MergeFailure.BLOCKED, obstacle.message, obstacle.fix_prompt)


def _update_plan(context: MergeContext, shown: MergePlan, *, repair: bool) -> MergePlan:
    """Return the plan, recomputed if the target branch has moved or was blocked, or if git's settings changed.

    Raises MergeStoppedError if the new plan has more commits, or different set-up or check commands, than the one that
    the user confirmed.
    """
    _raise_if_source_changed(shown)
    plan = shown
    if (
        plans.read_branch_tip(shown.source.path, shown.target) != shown.onto
        or shown.target_blocker
        or shown.interrupted
        or dict(project.read_git_config(shown.checkout)) != shown.config
    ):
        plan = _plan_with_tip(context, shown, shown.source.head)
    if repair and plan.interrupted and not plan.target_blocker:
        fast_forward.undo_interrupted_fast_forward(plan.target_folder)
        plan = _plan_with_tip(context, shown, shown.source.head)
    if (plan.settings.setup, plan.settings.check) != (shown.settings.setup, shown.settings.check):
        raise MergeStoppedError(MergeFailure.BRANCH_CHANGED, "The project's commands have changed. Look again")
    if len(plan.subjects) > len(shown.subjects):
        raise _source_changed_error(shown)
    return plan


def _plan_with_tip(context: MergeContext, shown: MergePlan, tip: str, onto: str = "") -> MergePlan:
    work_tree = checkout.find_checkout(shown.source.path)._replace(head=tip, base=shown.target)
    occupants = context.list_occupants()
    present = targets.agents_and_shells_in(shown.source.path, occupants)
    return plans.plan_commits(work_tree, occupants, onto)._replace(
        uncommitted_files=shown.uncommitted_files,
        uncommitted_fingerprint=shown.uncommitted_fingerprint,
        working_agent=next((occupant.name for occupant in present if occupant.in_turn), ""),
        rows=shown.rows,
        keep_reason=shown.keep_reason,
        keep_reason_if_committed=shown.keep_reason_if_committed,
    )


def _plan_with_new_tip(context: MergeContext, plan: MergePlan, tip: str, onto: str = "") -> MergePlan:
    """Plan the merge again for `tip`, the new commit that holds the agent's previously uncommitted files."""
    new_plan = _plan_with_tip(context, plan, tip, onto)
    if new_plan.settings != plan.settings:
        raise MergeStoppedError(MergeFailure.BRANCH_CHANGED, "The project's commands have changed. Look again")
    return new_plan._replace(uncommitted_files=(), keep_reason=plan.keep_reason_if_committed)


def _source_changed_error(plan: MergePlan) -> MergeStoppedError:
    message = f"{plan.source.branch} has changed since you looked. Look again"
    return MergeStoppedError(MergeFailure.BRANCH_CHANGED, message)


def _raise_if_source_changed(plan: MergePlan) -> None:
    head = git.output_or_empty(plan.source.path, "rev-parse", "HEAD", "--symbolic-full-name", "HEAD")
    if head.split() != [plan.source.head, f"refs/heads/{plan.source.branch}"]:
        raise _source_changed_error(plan)


def _commit_uncommitted_files(context: MergeContext, plan: MergePlan, options: MergeOptions) -> MergePlan:
    source = plan.source
    context.begin_stage(MergeStage.COMMITTING)
    if (
        uncommitted.read_uncommitted_files(source.path).fingerprint != plan.uncommitted_fingerprint
        or any(occupant.in_turn for occupant in targets.agents_and_shells_in(source.path, context.list_occupants()))
        or worktrees.operation_in_progress(os.listdir(git.git_folder(source.path)))
    ):
        raise _source_changed_error(plan)
    if failed := uncommitted.commit_all_files(
        context, source, options.commit_message, plan.hooks, verify=options.hooks
    ):
        raise build.explain_refusal(plan, source.path, failed.outcome, failed.hook)
    return _plan_with_new_tip(context, plan, git.output(source.path, "rev-parse", "HEAD"))


def _inspect_target(context: MergeContext, plan: MergePlan, built: build.BuiltCommit) -> str:
    """Return the folder in which the target branch is checked out, or "" if there is none.

    Raises MergeStoppedError if the branch cannot be moved to the built commit now.
    """
    repo = plans.find_repository(plan.source.path)
    state = targets.inspect_target_checkout(repo, plan.target, built.changes, context.list_occupants())
    if state.blocker:
        raise MergeStoppedError(MergeFailure.BLOCKED, state.blocker)
    return state.folder


def _land(context: MergeContext, plan: MergePlan, options: MergeOptions, built: build.BuiltCommit) -> MergeResult:
    source, new = plan.source, built.commit
    _raise_if_source_changed(plan)
    if plans.read_branch_tip(plan.source.path, plan.target) != plan.onto:
        message = f"{plan.target} has moved meanwhile, so the result is out of date. Merge again"
        raise MergeStoppedError(MergeFailure.TARGET_MOVED, message)
    if new == plan.onto:
        return MergeResult(ok=True, message=f"{plan.target} already has the changes of {source.branch}")
    folder = _inspect_target(context, plan, built)
    context.begin_stage(MergeStage.LANDING)
    records.add_record(context.home, plan.common, _build_record(context, plan, options, new))
    if folder:
        fast_forward.advance_branch(folder, plan.target, plan.onto, new, source.branch, built.changes)
    else:
        git.output(source.path, "update-ref", "-m", f"merge {source.branch}", git.as_ref(plan.target), new, plan.onto)
    summary = (
        wording.format_title(plan, options, done=True) + ", with recorded conflict resolutions" * built.used_rerere
    )
    skipped = "".join(f", skipping {step}" for step in wording.list_steps_skipped_on_request(plan, options))
    log_merge_event(context, plan.repo.project, f"{summary} ({plan.onto[:12]}..{new[:12]}){skipped}", good=True)
    if folder and options.method == plans.SQUASH:
        _run_post_commit_hook(context, plan, folder)
    return MergeResult(ok=True, message=summary, commit=new, previous_commit=plan.onto)


def _build_record(context: MergeContext, plan: MergePlan, options: MergeOptions, new: str) -> records.MergeRecord:
    source, origin, earlier_refs = plan.source, "", ""
    with suppress(OSError), open(f"{git.git_folder(source.path)}/{worktrees.ORIGIN_FILE}", "rb") as file:
        origin = os.fsdecode(file.read())
    if new == source.head:
        earlier_refs = " ".join(records.list_refs_containing(source.path, new))
    return records.MergeRecord(
        options.merge_id or os.urandom(8).hex(), format_timestamp(context.home.clock.now()), context.requester,
        options.method, source.branch, source.head, source.path, plan.target, plan.onto, new, origin, earlier_refs,
    )  # fmt: skip


def _run_post_commit_hook(context: MergeContext, plan: MergePlan, folder: str) -> None:
    """Run the `post-commit` hook in `folder` after a squash. As in git, a failure of the hook is ignored."""
    for hook in plan.hooks:
        if hook.name == "post-commit":
            with suppress(SotError, OSError):
                argv = ("/bin/sh", "-c", '"$0"', hook.path)
                project.run_program(argv, folder, project.environment_without_repository(), context.on_output)


def _save_and_clean_up(
    context: MergeContext, plan: MergePlan, options: MergeOptions, result: MergeResult
) -> MergeResult:
    source = plan.source
    try:
        is_in_history = ("merge-base", "--is-ancestor", source.head, result.commit or plan.onto)
        if (plan.subjects or plan.commits.earlier_tips) and not git.run(source.path, *is_in_history).ok:
            remove_worktree.save_commit_ref(source.path, remove_worktree.SQUASHED_REFS, source.branch, source.head)
        if not options.clean:
            return result
        context.on_stage(MergeStage.CLEANUP)
        if plan.keep_reason:
            return result._replace(message=f"{result.message}. Its folder stays: {plan.keep_reason}")
        removal = cleanup.remove_merged_worktree(context, source, plan.target, plan.rows)
    except (SotError, OSError) as error:
        removal = f"Its folder stays: {describe_error(error)}"
    return result._replace(message=f"{result.message}. {removal}")
