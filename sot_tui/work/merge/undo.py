"""Undoes a repository's last merge, as long as no later work is based on it and it has not been pushed.

The target branch returns to its earlier commit, and the merged branch and its worktree are recreated if they were
removed. The undone commit is saved under a ref, and uncommitted changes in the target's folder are kept.
"""

from __future__ import annotations

import os

from sot_tui.base.clock import format_time, parse_timestamp
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import git, ignored_files, project, remove_worktree, worktree_hooks, worktrees
from sot_tui.work.merge import fast_forward, inspection, locking, plan as plans, records, target as targets
from sot_tui.work.merge.context import MergeFailureReason, MergeResult
from sot_tui.work.merge.merge_log import log_merge_event
from sot_tui.work.merge.wording import describe_updated_folder
from sot_tui.work.working_copy import setup_command

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.occupant import AgentOrShellInFolder
    from sot_tui.comm.home import CommHome
    from sot_tui.work.git import Repository
    from sot_tui.work.merge.context import MergeContext

UNDONE_REFS = "refs/sot-tui/undone"
"""The ref prefix under which the results of undone merges are saved."""
_RESUME_HINT = "An ended agent can be resumed from the history"


class UndoPlan(NamedTuple):
    """The last merge, and whether it can be undone. All of its strings are untrusted."""

    repo: Repository
    common: str
    record: records.MergeRecord
    blocker: str
    """Why it cannot be undone, or ""."""
    target_folder: str
    interrupted: bool
    restores_branch: bool
    restores_worktree: bool


def plan_undo(home: CommHome, folder: str, all_occupants: Sequence[AgentOrShellInFolder]) -> UndoPlan:
    """Plan to undo the last merge that its target branch still contains. Raises SotError if there is none.

    `folder` is any checkout of the repository.
    """
    try:
        repo = plans.find_repository(folder)
        top, common = repo.main.path, git.find_common_git_folder(folder)
        record = next(
            (
                item
                for item in reversed(records.read_merge_records(home, common))
                if records.is_merge_in_target_branch(top, item)
            ),
            None,
        )
        if record is None:
            raise RefusedError(f"There is no merge to undo in {repo.project_path}")
        changes = inspection.list_changed_paths(top, record.new, record.old)
        state = targets.inspect_target_checkout(repo, record.target, changes, all_occupants)
        is_removed = not plans.read_branch_tip(top, record.branch)
        return UndoPlan(
            repo, common, record, _find_reason_merge_cannot_be_undone(repo, record) or state.blocker, state.folder,
            state.interrupted, restores_branch=is_removed,
            restores_worktree=is_removed and bool(record.origin) and not os.path.lexists(record.folder),
        )  # fmt: skip
    except OSError as error:
        raise RefusedError(describe_error(error)) from error


def _find_reason_merge_cannot_be_undone(repo: Repository, record: records.MergeRecord) -> str:
    top, advice = repo.main.path, "Use git revert instead"
    unaffected = {git.to_full_ref_name(record.target), *record.earlier_refs.split()}
    refs = [ref for ref in records.list_refs_containing_commit(top, record.new) if ref not in unaffected]
    if record.new == record.tip:  # the agent's own branch may have been pushed since
        refs = [ref for ref in refs if ref.split("/", 3)[3:] != [record.branch] or not ref.startswith("refs/remotes/")]
    if pushed := [ref for ref in refs if ref.startswith("refs/remotes/") and not ref.endswith("/HEAD")]:
        return f"The merge of {record.branch} has been pushed to {pushed[0].removeprefix('refs/remotes/')}. {advice}"
    if plans.read_branch_tip(top, record.target) != record.new:
        return f"{record.target} has newer commits on top of the merge of {record.branch}. {advice}"
    built_on_it = [ref.split("/", 2)[2] for ref in refs] + [
        tree.path
        for tree in (repo.main, *repo.linked)
        if tree.head and not tree.branch and git.run(top, "merge-base", "--is-ancestor", record.new, tree.head).ok
    ]
    return f"{built_on_it[0]} is built on the merge of {record.branch}. {advice}" if built_on_it else ""


def format_undo_title(plan: UndoPlan) -> str:
    return f"Undo the {plan.record.method} of {plan.record.branch} into {plan.record.target}"


def describe_undo(plan: UndoPlan) -> list[tuple[str, str]]:
    """Describe for the user everything that undoing a merge will do, as (label, text) pairs."""
    record = plan.record
    restored = f"Branch {record.branch}" + f" and {record.folder}" * plan.restores_worktree
    merged_at = format_time(parse_timestamp(record.at) or 0) or record.at
    requester = "you" if record.requester.startswith("the user") else record.requester
    details = [
        ("Merged", f"{merged_at} by {requester}"),
        ("Moves", f"{record.target} from {record.new[:12]} back to {record.old[:12]}"),
        ("Updates", describe_updated_folder(plan.target_folder, is_interrupted=plan.interrupted)),
        ("Restores", restored if plan.restores_branch else ""),
        ("", _RESUME_HINT if plan.restores_worktree else ""),
        ("Saves", f"The undone commit, under {UNDONE_REFS}/{record.target}"),
    ]
    return [(label, text) for label, text in details if text]


def execute_undo(context: MergeContext, shown: UndoPlan) -> MergeResult:
    """Undo the merge that the user was shown, if it is still the last one. Failures are returned, not raised."""
    record, top = shown.record, shown.repo.main.path
    try:
        with locking.lock_repository(context, shown.common, shown.target_folder):
            plan = plan_undo(context.home, top, context.list_occupants())
            if plan.interrupted and not plan.blocker:
                fast_forward.undo_interrupted_fast_forward(plan.target_folder)
                plan = plan_undo(context.home, top, context.list_occupants())
            if blocker := "The last merge is another one now. Look again" if plan.record != record else plan.blocker:
                result = MergeResult(ok=False, message=blocker, failure=MergeFailureReason.BLOCKED)
            else:
                result = _restore_state_before_merge(plan)
    except (SotError, OSError) as error:
        result = MergeResult(ok=False, message=describe_error(error), failure=MergeFailureReason.ERROR)
    text = result.message if result.ok else f"the merge of {record.branch} was not undone: {result.message}"
    log_merge_event(context, shown.repo.project_path, text, good=result.ok)
    return result


def _restore_state_before_merge(plan: UndoPlan) -> MergeResult:
    record, top = plan.record, plan.repo.main.path
    remove_worktree.save_commit_as_backup_ref(top, UNDONE_REFS, record.target, record.new)
    if plan.restores_branch:
        git.read_output(top, "update-ref", "-m", "undo merge", git.to_full_ref_name(record.branch), record.tip, "")
    if plan.target_folder:
        fast_forward.rewind_branch(plan.target_folder, record.target, record.new, record.old)
    else:
        git.read_output(
            top, "update-ref", "-m", "undo merge", git.to_full_ref_name(record.target), record.old, record.new
        )
    message = f"Undid the {record.method} of {record.branch}: {record.target} is at {record.old[:12]} again"
    try:
        if git.run(top, "merge-base", "--is-ancestor", record.tip, git.to_full_ref_name(record.branch)).ok:
            # The branch has these commits, and this ref would say that they are merged.
            git.read_output(top, "update-ref", "-d", f"{remove_worktree.SQUASHED_REFS}/{record.branch}/{record.tip}")
        else:
            message += f". The undone work is in {UNDONE_REFS}/{record.target}/{record.new}"
        if plan.restores_worktree:
            _recreate_worktree(top, record)
            message += f". Its branch and {record.folder} are back. {_RESUME_HINT}"
        elif plan.restores_branch:
            message += ". Its branch is back"
    except (SotError, OSError) as error:
        message += f". Its work is on {record.branch}, but restoring the rest failed: {describe_error(error)}"
    return MergeResult(ok=True, message=message, commit=record.old, previous_commit=record.new)


def _recreate_worktree(top: str, record: records.MergeRecord) -> None:
    args = ("worktree", "add", "--quiet", "--", record.folder, record.branch)
    if not (result := git.run(top, *args, timeout=git.WRITE_TIMEOUT_S, detached=True)).ok:
        raise RefusedError(result.error)
    git_folder = git.read_output(record.folder, "rev-parse", "--absolute-git-dir")
    files = {worktrees.ORIGIN_FILE: record.origin}
    if project.read_project_settings(top).setup:
        files[setup_command.PENDING_FILE] = ""
    for name, text in files.items():
        with open(f"{git_folder}/{name}", "wb") as file:
            file.write(os.fsencode(text))
    if errors := ignored_files.copy_project_files(
        top, record.folder
    ) + worktree_hooks.copy_ignored_git_hooks_to_worktree(top, record.folder):
        raise RefusedError(errors[0])
