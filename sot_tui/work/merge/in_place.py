"""Commits chosen files of the main checkout to its own branch, after the hooks and the check have passed on them.

The commit is made in the scratch worktree, so the check sees none of the files that are left out. Those keep their
edits and their place in the index.
"""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git
from sot_tui.work.merge import dry_run, inspection, uncommitted, wording
from sot_tui.work.merge.context import MergeFailureReason, MergeStoppedError

if TYPE_CHECKING:
    from sot_tui.work.merge.build import BuiltMergeCommit
    from sot_tui.work.merge.plan import MergePlan


def predict_commit(plan: MergePlan) -> MergePlan:
    """Return the plan with the chosen files as its result. Raises MergeStoppedError."""
    top = plan.source.path
    tree = uncommitted.write_tree(top, plan.uncommitted_files)
    _raise_if_files_changed(plan)
    if any(defects := inspection.find_merge_result_defects(top, top, plan.onto, tree)):
        raise MergeStoppedError(MergeFailureReason.UNFIT, wording.describe_merge_result_defects(plan, defects))
    changes = tuple(inspection.list_changed_paths(top, plan.onto, tree))
    return plan._replace(result=dry_run.TrialMergeResult(tree), changes=changes)


def land_commit(plan: MergePlan, built: BuiltMergeCommit) -> None:
    """Move the branch to the checked commit. An interruption leaves the files staged or committed, never changed."""
    top = plan.source.path
    edited = _raise_if_files_changed(plan)
    on_disk = uncommitted.write_tree(top, plan.uncommitted_files)
    uncommitted.save_partly_staged_files(plan.source)
    uncommitted.reset_index(top, built.commit, {*plan.uncommitted_files, *(change.name for change in built.changes)})
    subject = git.read_output(top, "log", "-1", "--no-show-signature", "--format=%s", built.commit)
    git.read_output(top, "update-ref", "-m", f"commit: {subject}", f"refs/heads/{plan.target}", built.commit, plan.onto)
    # As after `git commit`, the files show what a formatting hook did to them.
    left_out = set(edited) - set(plan.uncommitted_files)
    if reformatted := [
        change.name
        for change in inspection.list_changed_paths(top, on_disk, built.commit)
        if inspection.ABSENT_MODE not in {change.mode, change.old_mode} and change.name not in left_out
    ]:
        git.read_output(top, "checkout-index", "--force", "-z", "--stdin", stdin_data=git.join_with_nul(reformatted))


def _raise_if_files_changed(plan: MergePlan) -> tuple[str, ...]:
    """Return all uncommitted files, provided that the chosen ones are as the user saw them."""
    if uncommitted.fingerprint_files(plan.source.path, plan.uncommitted_files) != plan.uncommitted_fingerprint:
        raise MergeStoppedError(
            MergeFailureReason.BRANCH_CHANGED, "The files have changed since you looked. Look again"
        )
    return uncommitted.read_uncommitted_files(plan.source.path).names
