"""The point of no return of a landing: records it, and moves the target to the commit that was checked.

Nothing is forced, reset or pushed.

Chosen files of the main checkout can also be committed to its own branch. That commit is made in the scratch worktree,
so the check sees none of the files that are left out. Those keep their edits and their place in the index.
"""

import os
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.base.clock import format_timestamp
from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.git import project, repos, runner, worktrees
from sot_tui.git.branches import base_branch, landed, stacked
from sot_tui.git.merges import (
    dry_run,
    fast_forward,
    inspection,
    plan as plans,
    records,
    target as targets,
    uncommitted,
    wording,
)
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeStage, MergeStoppedError
from sot_tui.git.merges.plan import MergeOptions, MergePlan
from sot_tui.git.worktrees import Repository
lazy from sot_tui.git.merges.build import BuiltMergeCommit


class BuiltTask(Record):
    """One task's merge, built on that of the task before it."""

    position: int
    plan: MergePlan
    options: MergeOptions
    built: BuiltMergeCommit
    replaced: tuple[str, ...]
    """The commits that the built one stands in for, although they are not in its history."""
    has_own_work: bool
    """The task had work to merge, even if an earlier one has made the same changes. An undo must restore it."""
    is_cleared: bool = False
    """The task changed nothing, and the landing only removes it. An undo restores it too, with its answer."""

    @property
    def changes_target(self) -> bool:
        return self.built.commit != self.plan.onto

    @property
    def own_commits(self) -> tuple[str, ...]:
        return tuple(commit.id for commit in self.plan.commits.own[-landed.MAX_COMPARED_COMMITS :])


def inspect_target(
    context: MergeContext, chain: Sequence[BuiltTask], old: str
) -> tuple[str, Sequence[inspection.ChangedPath]]:
    """Return the target's folder, if any, and what changes in it. Raises MergeStoppedError if it cannot move now."""
    plan = chain[-1].plan
    built = chain[-1].built
    changes = built.changes if plan.onto == old else inspection.list_changed_paths(plan.source.path, old, built.commit)
    repo = plans.find_repository(plan.source.path)
    occupants = context.list_occupants()
    state = targets.inspect_target_checkout(repo, plan.target, () if plan.is_in_place else changes, occupants)
    if state.blocker:
        raise MergeStoppedError(MergeFailureReason.BLOCKED, state.blocker)
    return state.folder, changes


def move_target(context: MergeContext, chain: Sequence[BuiltTask], old: str) -> None:
    """Move the target from the commit `old` to the chain's last. Raises SotError or OSError if it stays."""
    plan = chain[-1].plan
    built = chain[-1].built
    top = plan.source.path
    new = built.commit
    moved = [task for task in chain if task.changes_target]
    folder, changes = inspect_target(context, chain, old) if moved else ("", ())
    context.begin_stage(MergeStage.LANDING)
    record_merges(context, chain, old)
    if not moved:
        return
    names = worktrees.join_names_with_limit([task.plan.source.branch for task in moved], 3)
    if plan.is_in_place:
        land_commit(plan, built)
    elif folder:
        fast_forward.fast_forward_checked_out_branch(folder, plan.target, old, new, names, changes)
    else:
        runner.read_git(top, "update-ref", "-m", f"merge {names}", repos.to_full_ref_name(plan.target), new, old)
    if folder and (plan.is_in_place or any(task.options.method == plans.SQUASH for task in moved)):
        _run_post_commit_hook(context, plan, folder)


def record_merges(context: MergeContext, chain: Sequence[BuiltTask], old: str) -> None:
    """Record a landing before its target moves, so that a retry after a crash can tell whether it did."""
    plan = chain[-1].plan
    top = plan.source.path
    moved = [task for task in chain if task.changes_target]
    if moved and not plan.is_in_place:
        repo = repos.find_repository(top)
        idle = [task for task in chain if not task.changes_target and (task.has_own_work or task.is_cleared)]
        landing = [*idle, *moved]  # an undo goes by the last record, which must be the one that made the result
        start = moved[0].plan.commits.start
        new = chain[-1].built.commit
        merges = [_build_record(context, repo, task, old, new).replace(start=start) for task in landing]
        records.add_merge_records(context.home, plan.common, merges)
    stacked.record_landings(top, {commit: task.built.commit for task in chain for commit in task.replaced})


def _build_record(context: MergeContext, repo: Repository, task: BuiltTask, old: str, new: str) -> records.MergeRecord:
    source = task.plan.source
    options = task.options
    origin = ""
    earlier_refs = ""
    with suppress(OSError), open(f"{task.plan.work_tree.git_folder}/{worktrees.ORIGIN_FILE}", "rb") as file:
        origin = os.fsdecode(file.read())
    if new == source.head:  # a fast-forward, whose commit other refs may have had before
        earlier_refs = " ".join(records.list_refs_containing_commit(source.path, new))
    followers = base_branch.list_followers(repo, source.branch)
    return records.MergeRecord(
        id=options.merge_id or os.urandom(8).hex(),
        at=format_timestamp(context.home.clock.now()),
        requester=context.requester,
        method=records.CLEAN_UP if task.is_cleared else options.method,
        branch=source.branch,
        tip=source.head,
        folder=source.path,
        target=task.plan.target,
        old=old,
        new=new,
        origin=origin,
        earlier_refs=earlier_refs,
        turn=next((occupant.turn for occupant in task.plan.rows if occupant.turn), None),
        followers=tuple((git_folder, worktrees.format_worktree_origin(item)) for _, git_folder, item in followers),
    )


def _run_post_commit_hook(context: MergeContext, plan: MergePlan, folder: str) -> None:
    """Run the `post-commit` hook in `folder`. As in git, a failure of the hook is ignored."""
    for hook in plan.hooks:
        if hook.name == "post-commit":
            with suppress(SotError, OSError):
                project.run_program(hook.argv, folder, project.environ_without_git_repo_variables(), context.on_output)


def predict_commit(plan: MergePlan) -> MergePlan:
    """Return the plan with the chosen files as its result. Raises MergeStoppedError."""
    top = plan.source.path
    tree = uncommitted.write_tree(top, plan.uncommitted_files)
    _raise_if_files_changed(plan)
    defects = inspection.find_merge_result_defects(top, top, plan.onto, tree)
    if any(defects):
        raise MergeStoppedError(MergeFailureReason.UNFIT, wording.describe_merge_result_defects(plan, defects))
    changes = tuple(inspection.list_changed_paths(top, plan.onto, tree))
    return plan.replace(result=dry_run.TrialMergeResult(tree), changes=changes)


def land_commit(plan: MergePlan, built: BuiltMergeCommit) -> None:
    """Move the branch to the checked commit. An interruption leaves the files staged or committed, never changed."""
    top = plan.source.path
    _raise_if_files_changed(plan)
    on_disk = uncommitted.write_tree(top, plan.uncommitted_files)
    uncommitted.move_branch_to_commit(plan.source, built.commit, plan.uncommitted_files)
    # As after `git commit`, the files show what a formatting hook did to them.
    reformatted = [
        change.name
        for change in inspection.list_changed_paths(top, on_disk, built.commit)
        if inspection.ABSENT_MODE not in {change.mode, change.old_mode}
    ]
    if reformatted:
        runner.read_git(top, "checkout-index", "--force", "-z", "--stdin", stdin_data=runner.join_with_nul(reformatted))


def _raise_if_files_changed(plan: MergePlan) -> None:
    if uncommitted.fingerprint_files(plan.source.path, plan.uncommitted_files) != plan.uncommitted_fingerprint:
        raise MergeStoppedError(
            MergeFailureReason.BRANCH_CHANGED, "The files have changed since you looked. Look again"
        )
