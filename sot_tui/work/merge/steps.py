"""Executes a merge plan: builds and checks the merge commit, moves the target branch to it, and cleans up.

`sot-tui merge` and the merge queue both call `execute_merge_plan`, and differ only in where the plan comes from.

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
from sot_tui.work.branches import stacked
from sot_tui.work.merge import (
    build,
    cleanup,
    fast_forward,
    in_place,
    locking,
    plan as plans,
    records,
    target as targets,
    uncommitted,
    wording,
)
from sot_tui.work.merge.context import (
    MergeContext,
    MergeFailureReason,
    MergeResult,
    MergeStage,
    MergeStoppedError,
)
from sot_tui.work.merge.merge_log import log_merge_event

if TYPE_CHECKING:
    from sot_tui.work.merge.plan import MergeOptions, MergePlan

_COMMANDS_CHANGED = "The project's commands have changed. Look again"
_ALREADY_CHECKED = ", already checked"


def execute_merge_plan(context: MergeContext, shown: MergePlan, options: MergeOptions, builds: int = 1) -> MergeResult:
    """Carry out the merge plan that the user was shown, updating it first if the target branch has moved.

    If the target moves during the check, the merge starts again, up to `builds` times in all. Failures are returned.
    """
    try:
        with locking.lock_repository(context, shown.common, shown.target_folder):
            plan = _update_plan_or_raise(context, shown, options)
            if plan.is_in_place:
                return _commit_in_place(context, plan, options)
            if plan.will_commit_uncommitted_files(options):
                plan = _commit_uncommitted_files(context, plan, options)
                _raise_if_merge_is_blocked(plan, options)
            plan, result = _build_and_land(context, plan, options, builds)
            removal = _clean_up_after_merge(context, plan, options, result.commit)
            return result._replace(message=f"{result.message}. {removal}") if removal else result
    except (SotError, OSError) as error:
        result = _error_to_merge_result(error)
        text = f"{shown.source.branch} was not merged into {shown.target}: {result.message}"
        log_merge_event(context, shown.repo.project_path, text, good=False)
        return result


def clean_up_landed_merge(context: MergeContext, shown: MergePlan, options: MergeOptions) -> str:
    """Run only the last step, for a plan with no commits left to merge. Return what became of the worktree."""
    try:
        with locking.lock_repository(context, shown.common, shown.target_folder):
            return _clean_up_after_merge(context, _update_plan_or_raise(context, shown, options), options, "")
    except (SotError, OSError) as error:
        return f"Its folder stays: {shown.keep_reason or describe_error(error)}"


def dry_run_merge(
    context: MergeContext, shown: MergePlan, options: MergeOptions, onto: str = "", *, run_commands: bool = True
) -> MergeResult:
    """Build and check a merge as `execute_merge_plan` does, but change none of the user's branches or files.

    To preview several merges in a row, pass the previous dry run's commit as `onto`. If `run_commands` is false, the
    project's set-up and check commands are skipped. If the project has a set-up command, git hooks are then skipped
    too, since they may depend on it.
    """
    try:
        with locking.lock_repository(context, shown.common, shown.target_folder):
            plan = _replan_if_outdated(context, shown, repair=False)
            if onto and not plan.is_in_place:
                plan = _replan_merge_from_commit(context, plan, plan.source.head, onto)
            _raise_if_merge_is_blocked(plan, options)
            if plan.will_commit_uncommitted_files(options) and not plan.is_in_place:
                tip = uncommitted.create_preview_commit(plan.source, plan.uncommitted_files, options.commit_message)
                plan = _replan_after_committing_files(context, plan, tip, onto)
                _raise_if_merge_is_blocked(plan, options)
            if not run_commands:
                options = options._replace(check=False)
                plan = plan._replace(hooks=()) if plan.settings.setup else plan
            if plan.is_in_place:
                return MergeResult(
                    ok=True, message="", commit=in_place.build_checked_commit(context, plan, options).commit
                )
            if not plan.commit_subjects:
                return MergeResult(ok=True, message="", commit=plan.onto)
            built = build.build_and_check_merge_commit(context, plan, options)
            _find_target_checkout_or_raise(context, plan, built)
    except (SotError, OSError) as error:
        return _error_to_merge_result(error)
    return MergeResult(ok=True, message="", commit=built.commit)


def _update_plan_or_raise(context: MergeContext, shown: MergePlan, options: MergeOptions) -> MergePlan:
    plan = _replan_if_outdated(context, shown, repair=True)
    _raise_if_merge_is_blocked(plan, options)
    return plan


def _build_and_land(
    context: MergeContext, plan: MergePlan, options: MergeOptions, builds: int
) -> tuple[MergePlan, MergeResult]:
    """Return the plan that was carried out in the end, and its result."""
    while plan.commit_subjects:
        built, builds = build.build_and_check_merge_commit(context, plan, options), builds - 1
        _raise_if_source_changed(plan)
        if plans.read_branch_tip(plan.source.path, plan.target) == plan.onto:
            return plan, _apply_merge_to_target_branch(context, plan, options, built)
        if builds < 1:
            message = f"{plan.target} has moved meanwhile, so the result is out of date. Merge again"
            raise MergeStoppedError(MergeFailureReason.TARGET_MOVED, message)
        plan = _update_plan_or_raise(context, plan, options)
    return plan, MergeResult(ok=True, message=wording.format_merge_title(plan, options))


def _error_to_merge_result(error: Exception) -> MergeResult:
    if isinstance(error, MergeStoppedError):
        return error.result
    return MergeResult(ok=False, message=describe_error(error), failure=MergeFailureReason.ERROR)


def _raise_if_merge_is_blocked(plan: MergePlan, options: MergeOptions) -> None:
    if obstacle := wording.find_merge_blocker(plan, options):
        raise MergeStoppedError(obstacle.failure or MergeFailureReason.BLOCKED, obstacle.message, obstacle.fix_prompt)


def _replan_if_outdated(context: MergeContext, shown: MergePlan, *, repair: bool) -> MergePlan:
    """Return the merge plan that the user confirmed, or a recomputed one if it may be out of date.

    It is recomputed if the target branch has moved or was blocked, or if git's settings changed. Raises
    MergeStoppedError if the new plan has more commits, or different set-up or check commands.
    """
    _raise_if_source_changed(shown)
    plan = shown
    if (
        plans.read_branch_tip(shown.source.path, shown.target) != shown.onto
        or shown.target_blocker
        or shown.interrupted
        or dict(project.read_git_config(shown.checkout)) != shown.config
    ):
        plan = _replan_merge_from_commit(context, shown, shown.source.head)
    if repair and plan.interrupted and not plan.target_blocker:
        fast_forward.undo_interrupted_fast_forward(plan.target_folder)
        plan = _replan_merge_from_commit(context, shown, shown.source.head)
    raise_if_commands_changed(plan, shown.settings.setup, shown.settings.check)
    if len(plan.commit_subjects) > len(shown.commit_subjects):
        raise build_branch_changed_error(shown.source.branch)
    return plan


def _replan_merge_from_commit(context: MergeContext, shown: MergePlan, tip: str, onto: str = "") -> MergePlan:
    work_tree = checkout.find_checkout(shown.source.path)._replace(head=tip, base=shown.target)
    occupants = context.list_occupants()
    present = targets.list_agents_and_shells_in_checkout(shown.source.path, occupants)
    return plans.plan_merge_of_committed_work(work_tree, occupants, onto)._replace(
        uncommitted_files=shown.uncommitted_files,
        uncommitted_fingerprint=shown.uncommitted_fingerprint,
        working_agent=next((occupant.name for occupant in present if occupant.in_turn), ""),
        rows=shown.rows,
        consent=shown.consent,
        unchosen_files=shown.unchosen_files,
        keep_reason=shown.keep_reason,
        keep_reason_if_committed=shown.keep_reason_if_committed,
    )


def _replan_after_committing_files(context: MergeContext, plan: MergePlan, tip: str, onto: str = "") -> MergePlan:
    """Plan the merge again for `tip`, the new commit that holds the agent's previously uncommitted files."""
    new_plan = _replan_merge_from_commit(context, plan, tip, onto)
    if new_plan.settings != plan.settings:
        raise MergeStoppedError(MergeFailureReason.BRANCH_CHANGED, _COMMANDS_CHANGED)
    return new_plan._replace(uncommitted_files=(), keep_reason=plan.keep_reason_if_committed)


def raise_if_commands_changed(plan: MergePlan, shown_setup: str, shown_check: str) -> None:
    if (plan.settings.setup, plan.settings.check) != (shown_setup, shown_check):
        raise MergeStoppedError(MergeFailureReason.BRANCH_CHANGED, _COMMANDS_CHANGED)


def build_branch_changed_error(branch: str) -> MergeStoppedError:
    message = f"{branch} has changed since you looked. Look again"
    return MergeStoppedError(MergeFailureReason.BRANCH_CHANGED, message)


def _raise_if_source_changed(plan: MergePlan) -> None:
    head = git.read_output_or_empty(plan.source.path, "rev-parse", "HEAD", "--symbolic-full-name", "HEAD")
    if head.split() != [plan.source.head, f"refs/heads/{plan.source.branch}"]:
        raise build_branch_changed_error(plan.source.branch)


def _commit_uncommitted_files(context: MergeContext, plan: MergePlan, options: MergeOptions) -> MergePlan:
    source = plan.source
    context.begin_stage(MergeStage.COMMITTING)
    names = plan.uncommitted_files if plan.is_main_checkout else uncommitted.read_uncommitted_files(source.path).names
    if (
        uncommitted.fingerprint_files(source.path, names) != plan.uncommitted_fingerprint
        or any(
            occupant.in_turn
            for occupant in targets.list_agents_and_shells_in_checkout(source.path, context.list_occupants())
        )
        or worktrees.detect_git_operation_in_progress(os.listdir(git.find_git_folder(source.path)))
    ):
        raise build_branch_changed_error(plan.source.branch)
    if failed := uncommitted.commit_files(
        context, source, names, options.commit_message, plan.hooks, verify=options.hooks
    ):
        raise build.build_commit_refused_error(plan, source.path, failed.outcome, failed.hook)
    return _replan_after_committing_files(context, plan, git.read_output(source.path, "rev-parse", "HEAD"))


def _commit_in_place(context: MergeContext, plan: MergePlan, options: MergeOptions) -> MergeResult:
    built = in_place.build_checked_commit(context, plan, options)
    _raise_if_source_changed(plan)
    folder = _find_target_checkout_or_raise(context, plan, built._replace(changes=()))
    context.begin_stage(MergeStage.LANDING)
    _record_replaced_commits(plan, built.commit)
    in_place.land_commit(plan, built)
    summary = wording.format_merge_title(plan, options, done=True) + _ALREADY_CHECKED * built.reused_check
    _log_landing(context, plan, options, summary, built.commit)
    _run_post_commit_hook(context, plan, folder)
    return MergeResult(ok=True, message=summary, commit=built.commit, previous_commit=plan.onto)


def _find_target_checkout_or_raise(context: MergeContext, plan: MergePlan, built: build.BuiltMergeCommit) -> str:
    """Return the folder in which the target branch is checked out, or "" if there is none.

    Raises MergeStoppedError if the branch cannot be moved to the built commit now.
    """
    repo = plans.find_repository(plan.source.path)
    state = targets.inspect_target_checkout(repo, plan.target, built.changes, context.list_occupants())
    if state.blocker:
        raise MergeStoppedError(MergeFailureReason.BLOCKED, state.blocker)
    return state.folder


def _apply_merge_to_target_branch(
    context: MergeContext, plan: MergePlan, options: MergeOptions, built: build.BuiltMergeCommit
) -> MergeResult:
    source, new = plan.source, built.commit
    if new == plan.onto:
        return MergeResult(ok=True, message=f"{plan.target} already has the changes of {source.branch}")
    folder = _find_target_checkout_or_raise(context, plan, built)
    context.begin_stage(MergeStage.LANDING)
    records.add_merge_record(context.home, plan.common, _build_merge_record(context, plan, options, new))
    _record_replaced_commits(plan, new)
    if folder:
        fast_forward.fast_forward_checked_out_branch(folder, plan.target, plan.onto, new, source.branch, built.changes)
    else:
        git.read_output(
            source.path, "update-ref", "-m", f"merge {source.branch}", git.to_full_ref_name(plan.target), new, plan.onto
        )
    summary = (
        wording.format_merge_title(plan, options, done=True)
        + ", with recorded conflict resolutions" * built.used_rerere
        + _ALREADY_CHECKED * built.reused_check
    )
    _log_landing(context, plan, options, summary, new)
    if folder and options.method == plans.SQUASH:
        _run_post_commit_hook(context, plan, folder)
    return MergeResult(ok=True, message=summary, commit=new, previous_commit=plan.onto)


def _record_replaced_commits(plan: MergePlan, result: str) -> None:
    """Let the branches that are stacked on this work recognise it in the target."""
    snapshots = stacked.list_superseded_snapshots(plan.source.path, plan.source.branch, plan.files_left_out)
    stacked.record_landing(plan.source.path, {*snapshots, *plan.commits.above_snapshot}, result)


def _log_landing(context: MergeContext, plan: MergePlan, options: MergeOptions, summary: str, new: str) -> None:
    skipped = "".join(f", skipping {step}" for step in wording.list_checks_disabled_by_options(plan, options))
    log_merge_event(context, plan.repo.project_path, f"{summary} ({plan.onto[:12]}..{new[:12]}){skipped}", good=True)


def _build_merge_record(context: MergeContext, plan: MergePlan, options: MergeOptions, new: str) -> records.MergeRecord:
    source, origin, earlier_refs = plan.source, "", ""
    with suppress(OSError), open(f"{git.find_git_folder(source.path)}/{worktrees.ORIGIN_FILE}", "rb") as file:
        origin = os.fsdecode(file.read())
    if new == source.head:
        earlier_refs = " ".join(records.list_refs_containing_commit(source.path, new))
    return records.MergeRecord(
        options.merge_id or os.urandom(8).hex(), format_timestamp(context.home.clock.now()), context.requester,
        options.method, source.branch, source.head, source.path, plan.target, plan.onto, new, origin, earlier_refs,
    )  # fmt: skip


def _run_post_commit_hook(context: MergeContext, plan: MergePlan, folder: str) -> None:
    """Run the `post-commit` hook in `folder`. As in git, a failure of the hook is ignored."""
    for hook in plan.hooks:
        if hook.name == "post-commit":
            with suppress(SotError, OSError):
                argv = ("/bin/sh", "-c", '"$0"', hook.path)
                project.run_program(argv, folder, project.environ_without_git_repo_variables(), context.on_output)


def _clean_up_after_merge(context: MergeContext, plan: MergePlan, options: MergeOptions, commit: str) -> str:
    """Return what became of the worktree, or "" if it was to be kept. `commit` is where the target has moved to."""
    source = plan.source
    try:
        is_in_history = ("merge-base", "--is-ancestor", source.head, commit or plan.onto)
        if (plan.commit_subjects or plan.commits.earlier_tips) and not git.run(source.path, *is_in_history).ok:
            remove_worktree.save_commit_as_backup_ref(
                source.path, remove_worktree.SQUASHED_REFS, source.branch, source.head
            )
        if not options.clean:
            return ""
        context.on_stage(MergeStage.CLEANUP)
        if plan.keep_reason:
            return f"Its folder stays: {plan.keep_reason}"
        return cleanup.remove_merged_worktree(context, source, plan.target, plan.rows, plan.consent)
    except (SotError, OSError) as error:
        return f"Its folder stays: {describe_error(error)}"
