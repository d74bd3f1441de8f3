"""Undoes a repository's last landing, as long as no later work is based on it and it has not been pushed.

The target branch returns to its earlier commit, and the merged branches and their worktrees are recreated if they
were removed. The undone commit is saved under a ref, and uncommitted changes in the target's folder are kept.
"""

import os
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.clock import format_time, parse_timestamp
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.records import Record
from sot_tui.git import copies, new_worktree, remove_worktree, repos, runner, worktrees
from sot_tui.git.branches import base_branch
from sot_tui.git.branches.refs import find_present_name, is_ancestor
from sot_tui.git.merges import fast_forward, hooks, inspection, locking, plan as plans, records, target as targets
from sot_tui.git.merges.context import MergeContext, MergeFailureReason, MergeResult
from sot_tui.git.merges.pending.expectation import RESUME_HINT
from sot_tui.git.merges.records import log_merge_event
from sot_tui.git.merges.wording import describe_updated_folder
from sot_tui.git.outcomes import recording
from sot_tui.git.outcomes.task_records import read_task_records
from sot_tui.git.runner import GitReader
from sot_tui.git.worktrees import Repository
lazy from sot_tui.agents.occupant import AgentOrShellInFolder
lazy from sot_tui.comm.home import CommHome

UNDONE_REFS = "refs/sot-tui/undone"
"""The ref prefix under which the results of undone merges are saved."""


class UndoPlan(Record):
    """The last landing, and whether it can be undone. Every string in it is untrusted."""

    repo: Repository
    common: str
    landing: tuple[records.MergeRecord, ...]
    blocker: str
    """Why the landing cannot be undone, or ""."""
    target_folder: str
    interrupted: bool
    removed: tuple[records.MergeRecord, ...]
    """The merges whose branches are restored."""
    is_for_home: bool = False
    """This is a server's copy, and the project's own machine asks, which undoes the landing too."""

    @property
    def record(self) -> records.MergeRecord:
        return self.landing[-1]

    @property
    def subject(self) -> str:
        if self.record.machine:
            return f"the work from {self.record.machine}"
        count = sum(record.method != records.CLEAN_UP for record in self.landing)
        return f"{count} tasks" if count > 1 else self.record.branch


def plan_undo(
    home: CommHome, folder: str, all_occupants: Sequence[AgentOrShellInFolder], *, is_for_home: bool = False
) -> UndoPlan:
    """Plan to undo the last landing that its target branch still contains. Raises SotError if there is none.

    `folder` is any checkout of the repository.
    """
    try:
        repo = plans.find_repository(folder)
        top = repo.main.path
        common = repos.find_common_git_folder(folder)
        merges = _follow_renamed_targets(top, records.read_merge_records(home, common))
        merges = [merge.replace(origin="") if _is_originals(merge.folder, common) else merge for merge in merges]
        record = next((item for item in reversed(merges) if records.is_merge_in_target_branch(top, item)), None)
        if record is None:
            raise RefusedError(f"There is no merge to undo in {repo.project_path}")
        step = (record.target, record.old, record.new)
        landing = {item.branch: item for item in merges if (item.target, item.old, item.new) == step}.values()
        state = _inspect_checkout(repo, record, all_occupants)
        removed = tuple(item for item in landing if item.branch and not plans.read_branch_tip(top, item.branch))
        plan = UndoPlan(
            repo, common, tuple(landing), state.blocker, state.folder, state.interrupted, removed, is_for_home
        )
        return plan.replace(blocker=_find_reason_merge_cannot_be_undone(plan) or state.blocker)
    except OSError as error:
        raise RefusedError(describe_error(error)) from error


def _inspect_checkout(
    repo: Repository, record: records.MergeRecord, all_occupants: Sequence[AgentOrShellInFolder]
) -> targets.TargetCheckout:
    unsafe = targets.find_unsafe_checkout(repo, record.target, record.old, record.new) if record.machine else None
    if unsafe:
        return unsafe.replace(blocker=f"{unsafe.blocker}. Switch {unsafe.folder} to another branch first")
    changes = inspection.list_changed_paths(repo.main.path, record.new, record.old)
    return targets.inspect_target_checkout(repo, record.target, changes, all_occupants)


def _follow_renamed_targets(top: str, merges: list[records.MergeRecord]) -> list[records.MergeRecord]:
    reader = GitReader(top)
    names = {target: find_present_name(reader, target) for target in {merge.target for merge in merges}}
    return [merge.replace(target=names[merge.target]) for merge in merges]


def _is_originals(folder: str, common: str) -> bool:
    """Return whether a merged worktree was that of another repository, from which this one was copied."""
    _, project = paths.split_worktree_path(folder)
    return bool(project) and os.path.isdir(f"{project}/.git") and os.path.realpath(f"{project}/.git") != common


def _lacks_worktree(record: records.MergeRecord) -> bool:
    return bool(record.origin) and not os.path.lexists(record.folder)


def _find_reason_merge_cannot_be_undone(plan: UndoPlan) -> str:
    """Return why the target must not move back, with the command to revert the landing instead, or "".

    Moving it back is safe only while nothing else has the landing: no remote, newer commit, other ref or detached
    worktree. Refs that had its commit even before the merge do not count.
    """
    repo = plan.repo
    record = plan.record
    top = plan.repo.main.path
    home_machine = copies.find_home_of_branch(plan.common, record.target)
    if home_machine and not plan.is_for_home:
        return f"{plan.subject} has landed on {home_machine}. Undo it there"
    # `-m 1` suits plain commits too. The landing's own commits are those on the target's first-parent line.
    commits = f"{(record.start or record.old)[:12]}..{record.new[:12]}"
    advice = f"To take it back with new commits, run on {record.target}: git revert -m 1 --first-parent {commits}"
    unaffected = {repos.to_full_ref_name(record.target), *record.earlier_refs.split()}
    refs = [ref for ref in records.list_refs_containing_commit(top, record.new) if ref not in unaffected]
    if record.new == record.tip:  # the agent's own branch may have been pushed since
        refs = [ref for ref in refs if ref.split("/", 3)[3:] != [record.branch] or not ref.startswith("refs/remotes/")]
    pushed = [ref for ref in refs if ref.startswith("refs/remotes/") and not ref.endswith("/HEAD")]
    if pushed:
        return f"The merge of {plan.subject} has been pushed to {pushed[0].removeprefix('refs/remotes/')}. {advice}"
    if plans.read_branch_tip(top, record.target) != record.new:
        return f"{record.target} has newer commits on top of the merge of {plan.subject}. {advice}"
    built_on_it = [ref.split("/", 2)[2] for ref in refs] + [
        tree.path
        for tree in (repo.main, *repo.linked)
        if tree.head and not tree.branch and is_ancestor(GitReader(top), record.new, tree.head)
    ]
    return f"{built_on_it[0]} is built on the merge of {plan.subject}. {advice}" if built_on_it else ""


def format_undo_title(plan: UndoPlan) -> str:
    return f"Undo the {plan.record.method} of {plan.subject} into {plan.record.target}"


def _name_tasks_on_server(plan: UndoPlan) -> str:
    titles = []
    with suppress(SotError, OSError):  # the undo needs no record
        titles = [f"“{task.title}”" for task in read_task_records(plan.common) if task.result == plan.record.new]
    return f"On {plan.record.machine}: {worktrees.join_names_with_limit(titles, 5) or 'its tasks'}"


def describe_undo(plan: UndoPlan) -> list[tuple[str, str]]:
    """Describe for the user everything that undoing a merge will do, as (label, text) pairs."""
    record = plan.record
    folders = [item.folder for item in plan.removed if _lacks_worktree(item)]
    if len(plan.landing) > 1:
        names = worktrees.join_names_with_limit([item.branch for item in plan.removed])
        restored = f"{names}, with their worktrees" if folders else names
    else:
        restored = f"Branch {record.branch} and {record.folder}" if folders else f"Branch {record.branch}"
    merged_at = format_time(parse_timestamp(record.at) or 0) or record.at
    requester = "you" if record.requester.startswith("the user") else record.requester
    details = [
        ("Merged", f"{merged_at} by {requester}"),
        ("Moves", f"{record.target} from {record.new[:12]} back to {record.old[:12]}"),
        ("Updates", describe_updated_folder(plan.target_folder, is_interrupted=plan.interrupted)),
        ("Restores", restored if plan.removed else ""),
        ("Restores", _name_tasks_on_server(plan) if record.machine else ""),
        ("", RESUME_HINT if folders else ""),
        ("Saves", f"The undone commit, under {UNDONE_REFS}/{record.target}"),
    ]
    return [(label, text) for label, text in details if text]


def execute_undo(context: MergeContext, shown: UndoPlan) -> MergeResult:
    """Undo the merge that the user was shown, if it is still the last one. Failures are returned, not raised."""
    record = shown.record
    top = shown.repo.main.path
    try:
        with locking.lock_repository(context, shown.common, shown.target_folder):
            plan = plan_undo(context.home, top, context.list_occupants(), is_for_home=shown.is_for_home)
            if plan.interrupted and not plan.blocker:
                fast_forward.undo_interrupted_fast_forward(plan.target_folder)
                plan = plan_undo(context.home, top, context.list_occupants(), is_for_home=shown.is_for_home)
            blocker = "The last merge is another one now. Look again" if plan.record != record else plan.blocker
            if blocker:
                result = MergeResult(ok=False, message=blocker, failure=MergeFailureReason.BLOCKED)
            else:
                result = _restore_state_before_merge(plan)
    except (SotError, OSError) as error:
        result = MergeResult(ok=False, message=describe_error(error), failure=MergeFailureReason.ERROR)
    text = result.message if result.ok else f"the merge of {shown.subject} was not undone: {result.message}"
    log_merge_event(context, shown.repo.project_path, text, succeeded=result.ok)
    return result


def _restore_state_before_merge(plan: UndoPlan) -> MergeResult:
    """Save the undone commit, recreate the removed branches, move the target back, and restore the worktrees.

    The branches come back before the target moves, so the work is always on some branch. A worktree that cannot be
    restored is only noted in the message, because the undo itself has then succeeded.
    """
    record = plan.record
    top = plan.repo.main.path
    # The hooks that are checked out now may be those that the server has sent.
    options = hooks.list_options_without_hooks(top, plan.target_folder) if record.machine else []
    remove_worktree.save_commit_as_backup_ref(top, UNDONE_REFS, record.target, record.new, options)
    for item in plan.removed:
        # The empty old value makes git refuse if the branch exists by now.
        runner.read_git(top, "update-ref", "-m", "undo merge", repos.to_full_ref_name(item.branch), item.tip, "")
    if plan.target_folder:
        fast_forward.rewind_branch(plan.target_folder, record.target, record.new, record.old, git_options=options)
    else:
        runner.read_git(
            top,
            *options,
            "update-ref",
            "-m",
            "undo merge",
            repos.to_full_ref_name(record.target),
            record.old,
            record.new,
        )
    message = f"Undid the {record.method} of {plan.subject}: {record.target} is at {record.old[:12]} again"
    notes = [] if record.machine else _restore_tasks(plan)
    return MergeResult(ok=True, message=". ".join((message, *notes)), commit=record.old, previous_commit=record.new)


def _restore_tasks(plan: UndoPlan) -> list[str]:
    """Restore the worktrees and records of an undone landing, and return what the user should know of that."""
    record = plan.record
    top = plan.repo.main.path
    folders = [item for item in plan.removed if _lacks_worktree(item)]
    notes = dict[str, None]()
    for item in plan.landing:
        try:
            if repos.is_known_ancestor(top, item.tip, repos.to_full_ref_name(item.branch)):
                # The branch has these commits, and this ref would say that they are merged.
                runner.read_git(top, "update-ref", "-d", f"{remove_worktree.SQUASHED_REFS}/{item.branch}/{item.tip}")
            else:
                notes[f"The undone work is in {UNDONE_REFS}/{record.target}/{record.new}"] = None
            if item in folders:
                origin = worktrees.parse_worktree_origin(item.origin)
                for warning in new_worktree.recreate_worktree(top, item.folder, item.branch, origin):
                    notes[f"Part of restoring {item.branch} failed: {warning}"] = None
            if item in plan.removed:
                _restore_followers(item)
        except (SotError, OSError) as error:
            notes[f"Its work is on {item.branch}, but restoring the rest failed: {describe_error(error)}"] = None
            folders = [other for other in folders if other != item]
        try:
            recording.record_undo(plan.common, item.folder, is_recreated=item in folders)
        except (SotError, OSError) as error:
            notes[f"{item.branch} may still be recorded as landed: {describe_error(error)}"] = None
    if folders:
        owner = f"Branch {folders[0].branch}" if len(plan.landing) > 1 else "Its branch"
        restored = f"{len(folders)} worktrees" if len(folders) > 1 else f"{owner} and {folders[0].folder}"
        notes[f"{restored} are back. {RESUME_HINT}"] = None
    elif plan.removed:
        notes["Their branches are back" if len(plan.landing) > 1 else "Its branch is back"] = None
    return list(notes)


def _restore_followers(record: records.MergeRecord) -> None:
    """Give the worktrees that were stacked on a merged branch that branch as their base again."""
    for git_folder, text in record.followers:
        before = worktrees.parse_worktree_origin(text)
        now = base_branch.read_worktree_origin(git_folder)
        if before and now and now.start == before.start:  # otherwise it is gone, or its name was used again
            origin = before.replace(builds_on=now.builds_on or before.builds_on, dropped=now.dropped)
            base_branch.write_worktree_origin(git_folder, origin)
