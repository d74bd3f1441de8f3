"""Decides whether a worktree may be removed, and removes it: after a landing, for `worktree-clean`, or to discard it.

Each of them states its `RemovalTerms`, and all get the same guards. `remove_worktree.py` and `discard_worktree.py` have
the steps in git.
"""

import os
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import NamedTuple

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.records import Record
from sot_tui.comm import registry
from sot_tui.git import discard_worktree, remove_worktree, repos, side_folders, worktrees
from sot_tui.git.merges.pending.shell_landings import read_landing_folders
from sot_tui.git.outcomes import judging, lost_folders, recording, unrecorded
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, read_task_records
from sot_tui.git.remove_worktree import NO_CONSENT, RemovalConsent
from sot_tui.git.working_copy import nested_repositories, shared_changes, teardown
from sot_tui.git.worktrees import Repository, Worktree, WorktreeState
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.comm.home import CommHome


class RemovalTerms(Record):
    """What the user has asked for, and what the guards may assume."""

    discards: bool = False
    """Unmerged and uncommitted work is no obstacle. It is saved under a ref."""
    consent: RemovalConsent = NO_CONSENT
    deletes_ignored: bool | None = None
    """Whether all ignored files may go, or none. With None, those in `consent` may."""
    is_named: bool = True
    merged_into: str = ""
    """The branch that has its work. If that is its base, the worktrees that build on it can go on from there."""
    cwd: str = "/"
    ending_addresses: Collection[str] = ()
    ending_rows: Collection[str] = ()
    """These agents and terminals are about to be ended, so they do not count as working there."""
    others: Collection[WorktreeState] | None = None
    """The project's worktrees, if the caller has read them. That saves asking git for each one's base."""


class RemovalResult(NamedTuple):
    restore_command: str
    """Brings discarded work back; empty if there was none."""
    branch_error: str
    """Why the branch stays; empty if it was deleted."""


def read_state(
    home: CommHome, repo: Repository, tree: Worktree, target: str = "", *, as_merged: bool = False
) -> WorktreeState:
    entries = registry.read_registry(home)
    known = None if isinstance(entries, registry.RegistryReadFailed) else entries
    now = home.clock.now()
    return remove_worktree.read_worktree_state_for_removal(repo, tree, known, now, target, as_merged=as_merged)


def find_reason_to_keep(repo: Repository, state: WorktreeState, terms: RemovalTerms) -> str:
    """Return why a worktree must stay, or "" if it may be removed."""
    tree = state.tree
    if terms.discards and tree.missing:
        return "git has it locked" if tree.locked else ""
    return (
        (_find_running_landing(tree) if terms.discards else "")
        or _find_reason_in_status(repo, state, terms)
        or _find_dependent_worktree(repo, state, terms)
        or remove_worktree.find_hidden_reason_to_keep_worktree(tree.path, terms.ending_rows)
        or nested_repositories.describe_unsaved_work(tree.path, repo.main.path, tree.head)
        or (discard_worktree.describe_nested_repository(tree) if terms.discards else "")
        or shared_changes.find_reason_to_keep(repo.main.path, tree.path)
        or teardown.find_blocker(tree.path, terms.consent.teardown)
    )


def remove(
    clock: Clock,
    repo: Repository,
    state: WorktreeState,
    terms: RemovalTerms,
    before_teardown: Callable[[], None] = lambda: None,
) -> RemovalResult:
    """Ask the guards, run the teardown, and remove a worktree with its branch. Raises SotError if it stays."""
    reason = find_reason_to_keep(repo, state, terms)
    if reason:
        raise RefusedError(reason)
    if not state.tree.missing:
        before_teardown()
        remove_worktree.tear_down(clock, state.tree.path, terms.consent.teardown)
    _take_back_setups_additions(repo, state.tree.path)
    common = repos.find_common_git_folder(repo.main.path)
    record = _find_record(common, state.tree, is_merged=not terms.discards)
    if terms.discards:
        result = RemovalResult(*discard_worktree.save_work_and_remove_worktree(repo, state, record))
    else:
        result = RemovalResult("", remove_worktree.remove_worktree_and_branch(repo, state.tree))
    if record:
        with suppress(SotError, OSError):  # its refs stay, and it reads as a task whose folder is gone
            if terms.discards:
                recording.record_discard(common, record.id)
            else:
                recording.record_removal(common, record.id, state.base)
    side_folders.delete_orphans(side_folders.CACHES)
    side_folders.delete_orphans(side_folders.REVIEWED)
    return result


def _take_back_setups_additions(repo: Repository, folder: str) -> None:
    try:
        shared_changes.take_back_additions(repo.main.path, folder)
    except (SotError, OSError) as error:
        reason = describe_error(error)
        raise RefusedError(f"a git hook or setting that its set-up added could not be deleted: {reason}") from error


def _find_record(common: str, tree: Worktree, *, is_merged: bool) -> TaskRecord | None:
    """Return the record of a worktree's task, after a last look at whether it was merged by someone else."""
    with suppress(SotError, OSError):
        record = recording.find_record_before_removal(common, tree.path)
        if is_merged and (record is None or record.outcome not in {Outcome.LANDED, Outcome.NO_CHANGE}):
            recording.record_work(tree.path, is_known_whole=True)
        elif record:
            judging.judge_task(read_task_records(common), record)
        return recording.find_record_before_removal(common, tree.path)
    return None


def _find_running_landing(tree: Worktree) -> str:
    try:
        folders = [f"{os.path.realpath(folder)}/" for folder in read_landing_folders(os.environ)]
    except OSError as error:
        return f"it may be landing: {describe_error(error)}"
    is_landing = any(folder.startswith(f"{os.path.realpath(tree.path)}/") for folder in folders)
    return "it is being merged from the command line" if is_landing else ""


def _find_reason_in_status(repo: Repository, state: WorktreeState, terms: RemovalTerms) -> str:
    assumed = state.replace(live=tuple(address for address in state.live if address not in terms.ending_addresses))
    if terms.discards:
        # Its work is saved whoever made it, whatever it has checked out, and even in the middle of a merge.
        changes = state.changes._replace(changed=0, untracked=0) if state.changes else None
        origin = worktrees.WorktreeOrigin("", "")
        assumed = assumed.replace(origin=origin, shortname="any", operation="", changes=changes, unsaved=0)
    keeps_all_ignored = terms.deletes_ignored is False
    blocker = worktrees.find_removal_blocker(assumed, terms.cwd, named=terms.is_named, ignored=not keeps_all_ignored)
    if terms.deletes_ignored is not None or assumed.origin is None:
        return blocker
    ignored = terms.consent.describe_other_ignored_files(state)
    if ignored and terms.discards:
        name = discard_worktree.get_name(repo, state)
        ignored += f". To delete them too, run sot-tui worktree-clean --discard --ignored {name}"
    return "; ".join(filter(None, (blocker, ignored)))


def _find_dependent_worktree(repo: Repository, state: WorktreeState, terms: RemovalTerms) -> str:
    if terms.others is None:
        return remove_worktree.find_reason_to_keep_parent_worktree(repo, state.tree, terms.merged_into)
    return worktrees.find_reason_to_keep_base_worktree(state, terms.others)


def _read_worktree(home: CommHome, folder: str) -> tuple[Repository, WorktreeState]:
    repo = repos.find_repository(folder)
    tree = next((tree for tree in repo.linked if os.path.realpath(tree.path) == os.path.realpath(folder)), None)
    if tree is None:
        raise RefusedError("it is not a linked worktree")
    return repo, read_state(home, repo, tree)


def plan_discard(home: CommHome, folder: str, handle: str, rows: Collection[str]) -> tuple[str, tuple[str, ...]]:
    """Return why a worktree would stay once its agent is gone, and the ignored files that it would lose."""
    if lost_folders.find_lost_task_in(folder):
        return "", ()
    repo, state = _read_worktree(home, folder)
    terms = RemovalTerms(discards=True, deletes_ignored=True, ending_addresses=(handle,), ending_rows=rows)
    return find_reason_to_keep(repo, state, terms), state.blocking_ignored or ()


def discard_worktree_of_removed_agent(home: CommHome, folder: str, consent: RemovalConsent) -> str:
    """Discard the worktree at `folder`, and return a message for the user. Raises SotError if it stays."""
    if lost := lost_folders.find_lost_task_in(folder):
        common, record = lost
        repo = repos.find_repository(common)
        return _describe_discard(repo, record.branch, discard_lost_task(home, repo, record))
    remove_worktree.wait_until_folder_is_unused(home.clock, folder, ignore_setup=True)
    repo, state = _read_worktree(home, folder)
    result = remove(home.clock, repo, state, RemovalTerms(discards=True, consent=consent))
    return _describe_discard(repo, state.tree.branch or state.tree.path, result)


def _describe_discard(repo: Repository, name: str, result: RemovalResult) -> str:
    if result.branch_error:
        return f"Removed the worktree of {name}; the branch stays: {result.branch_error}"
    project = paths.abbreviate_home(repo.main.path, os.path.expanduser("~"))
    hint = f". To get it back, run in {project}: {result.restore_command}" if result.restore_command else ""
    return f"Discarded {name}{hint}"


def discard_lost_task(home: CommHome, repo: Repository, record: TaskRecord) -> RemovalResult:
    """Discard the work of a task whose folder is gone, whether or not git still lists that. Raises SotError."""
    common = repos.find_common_git_folder(repo.main.path)
    folder = read_task_records(common).get_folder(record)
    tree = next((tree for tree in repo.linked if tree.missing and os.path.realpath(tree.path) == folder), None)
    if tree:
        return remove(home.clock, repo, read_state(home, repo, tree), RemovalTerms(discards=True))
    _take_back_setups_additions(repo, folder)
    try:
        has_work = discard_worktree.discard_pruned_task(repo, unrecorded.adopt_record(common, record))
    except OSError as error:
        raise RefusedError(describe_error(error)) from error
    return RemovalResult(lost_folders.format_restore_command(record.name) if has_work else "", "")


def discard_throwaway_worktree(home: CommHome, folder: str) -> None:
    """Discard a worktree of our own with its ignored files, if it exists. Raises SotError if it stays."""
    if os.path.lexists(folder):
        remove_worktree.wait_until_folder_is_unused(home.clock, folder, ignore_setup=True)
        repo, state = _read_worktree(home, folder)
        remove(home.clock, repo, state, RemovalTerms(discards=True, deletes_ignored=True, ending_addresses=state.live))
