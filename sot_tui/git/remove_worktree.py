"""Removes a worktree and its branch, for `worktree-clean`, after a merge, or to discard its work.

Git is never told to force anything. Commits that only the worktree's branch or reflogs reach are saved under a ref
first. `worktree_journal` lets an interrupted removal be finished.
"""

import os
from collections.abc import Collection, Sequence
from contextlib import suppress
from functools import partial
lazy from tempfile import TemporaryDirectory

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.records import Record
from sot_tui.git import project, repos, runner, worktree_journal, worktree_state, worktrees
from sot_tui.git.branches import base_branch, landed
from sot_tui.git.confinement import marks
from sot_tui.git.outcomes.turn_refs import LASTING_REFS
from sot_tui.git.working_copy import disposable, teardown
from sot_tui.git.working_copy.processes_inside import UNKNOWN_PROCESS, find_process_in_folder
from sot_tui.git.worktrees import Repository, Worktree, WorktreeState
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.comm.registry import Registry

SQUASHED_REFS = landed.SQUASHED_REFS
REFLOG_REFS = "refs/sot-tui/reflog"
"""The ref prefix for saved commits that were amended, rebased away or made on a detached head."""
_IGNORED_PREFIX = "!! "
"""What precedes an ignored file in the output of `git status --porcelain`."""
_EXIT_POLLS = 50
_EXIT_POLL_SECS = 0.1


class RemovalConsent(Record):
    """The extra steps of a worktree's removal that the user has seen and agreed to."""

    ignored: tuple[str, ...] = ()
    """Ignored files to delete, although they exist only in the worktree."""
    teardown: str = ""
    """A teardown command to run, although it is not approved."""

    def describe_other_ignored_files(self, state: WorktreeState) -> str:
        """Return the reason to keep a worktree for ignored files that the user did not agree to delete, or ""."""
        names = [name for name in state.blocking_ignored or () if name not in self.ignored]
        return f"it has ignored files that exist only there: {worktrees.join_names_with_limit(names)}" if names else ""


NO_CONSENT = RemovalConsent()


def read_worktree_state_for_removal(
    repo: Repository, tree: Worktree, sessions: Registry | None, now: float, base: str = "", *, as_merged: bool = False
) -> WorktreeState:
    """Read a worktree's state, including the ignored files that removing it would lose."""
    state = worktree_state.read_worktree_state(repo, tree, sessions, now, base, as_merged=as_merged)
    try:
        changes = state.changes
        if changes and changes.untracked:
            untracked = disposable.split_untracked_files(tree.path)
            if not untracked.work:  # disposable files are no reason to keep the worktree
                state = state.replace(changes=changes._replace(untracked=0))
        if not state.blocking_ignored:
            return state
        return state.replace(blocking_ignored=disposable.find_files_blocking_removal(tree.path, state.blocking_ignored))
    except RefusedError as error:
        return state.replace(error=error.message)


def find_reason_to_keep_parent_worktree(repo: Repository, tree: Worktree, target: str) -> str:
    """Return why the merged worktree `tree` must be kept for another worktree that is based on it, or "".

    `target` is the branch that `tree` was merged into. If that is also the base branch of `tree`, the other worktree
    can safely inherit that base, so the result is "".
    """
    try:
        if worktree_state.find_base_branch(repo, tree).name == target:
            return ""
        stacked = (other for other in repo.linked if other.path != tree.path and not other.missing)
        child = next(
            (other for other in stacked if worktree_state.find_base_branch(repo, other).name == tree.branch), None
        )
    except SotError as error:
        return f"another worktree may be based on it: {error.message}"
    return f"{child.path} is based on it" if child else ""


def find_hidden_reason_to_keep_worktree(path: str, ending: Collection[str] = ()) -> str:
    """Return why a worktree must be kept even if `git status` shows it as clean, or "".

    The reasons are files hidden from git's status, submodules, and a process running in the folder. Processes in the
    agent terminals listed in `ending` are ignored.
    """
    hidden = repos.count_files_hidden_from_status(path)
    if hidden is None:
        return "git did not say which files it was told not to look at"
    if hidden:
        return f"git was told not to look at {hidden} of its files, which may be changed"
    if os.path.isdir(f"{repos.find_git_folder(path)}/modules"):
        return "it has submodules, which may have commits of their own"
    pid = find_process_in_folder(path, ending)
    if pid and project.read_project_settings(path).teardown:  # which is expected to stop what the set-up has started
        pid = find_process_in_folder(path, ending, ignore_setup=True)
    if pid == UNKNOWN_PROCESS:
        return "the system does not tell whether a process works in it"
    return f"process {pid} works in it" if pid else ""


def wait_until_folder_is_unused(clock: Clock, path: str, *, ignore_setup: bool = False) -> None:
    """Give the processes of an agent that has just been ended a few seconds to leave its folder."""
    for _ in range(_EXIT_POLLS):
        if not find_process_in_folder(path, ignore_setup=ignore_setup):
            return
        clock.sleep(_EXIT_POLL_SECS)


def tear_down(clock: Clock, path: str, confirmed_command: str = "") -> None:
    """Run the teardown of a worktree that is about to be removed. Raises RefusedError if the worktree must stay.

    `confirmed_command` is a teardown command that the user has seen and agreed to, although it is not approved.
    """
    try:
        has_run = teardown.tear_down_worktree(path, confirmed_command)
    except OSError as error:
        raise RefusedError(f"its teardown could not run: {describe_error(error)}") from error
    if has_run:
        wait_until_folder_is_unused(clock, path)
        pid = find_process_in_folder(path)
        if pid:
            raise RefusedError(f"process {pid} still works in it after the teardown")


def save_commit_as_backup_ref(
    folder: str, prefix: str, branch: str, commit: str, git_options: Sequence[str] = ()
) -> None:
    """Save a commit as the ref `<prefix>/<branch>/<commit>`, never overwriting one. Raises RefusedError on failure."""
    ref = f"{prefix}/{branch}/{commit}"
    # The empty old value makes git refuse an existing ref. That is fine if it has the same commit.
    result = runner.run_git(folder, *git_options, "update-ref", ref, commit, "", detached=True)
    if not result.ok and runner.run_git(folder, "rev-parse", "-q", "--verify", ref).out.strip() != commit.encode():
        raise RefusedError(f"{ref} could not be written: {result.error}")


def remove_worktree_and_branch(repo: Repository, tree: Worktree) -> str:
    """Remove a worktree and then its branch. The caller has already checked that this loses no work.

    Raises SotError if the worktree could not be removed. Otherwise the worktree is gone, and the result is the reason
    why its branch had to be kept, or "" if there is none.
    """
    top = repo.main.path
    name = worktrees.worktree_name_from_path(tree.path, repo.project_path)
    with worktree_journal.lock_journal(repo, name) as journal:
        _save_unreachable_commits(top, tree)
        stacked = _plan_new_bases_of_stacked_worktrees(repo, tree)
        # An earlier creation or removal was interrupted, so only its remains are left to delete.
        if journal.read_entry() and not journal.is_worktree_complete():
            journal.discard_interrupted_worktree()
            _save_new_bases_of_stacked_worktrees(stacked)
            return ""
        _delete_disposable_untracked_files(tree)
        ignored = _list_ignored_files_of_clean_worktree(tree.path)
        journal.begin_operation(
            worktree_journal.WorktreeJournalEntry(worktree_journal.REMOVAL, tree.branch, tree.head, ignored)
        )
        removal = _run_git_worktree_remove(repo, tree, journal.lock)
        if not removal.ok and journal.is_worktree_complete():
            journal.end_operation()
            raise RefusedError(removal.error)
        _save_new_bases_of_stacked_worktrees(stacked)
        if not removal.ok:  # git has stopped halfway
            _finish_partial_removal(journal)
            return ""
        try:
            worktree_journal.delete_branch(top, tree.branch, tree.head)
        except RefusedError as error:
            return error.message
        finally:
            journal.end_operation()
    return ""


def _run_git_worktree_remove(repo: Repository, tree: Worktree, lock: int | bytes = b"") -> runner.GitResult:
    args = (*marks.list_git_options(tree.path), "worktree", "remove", tree.path)  # it runs `git status` there
    return runner.run_git(repo.main.path, *args, timeout=runner.WRITE_TIMEOUT_S, detached=True, stdin_data=lock)


def _list_ignored_files_of_clean_worktree(path: str) -> tuple[str, ...]:
    """Return a worktree's ignored files. Raises RefusedError if it also has changed or untracked ones."""
    status = runner.read_git_entries(path, "status", "--porcelain=v1", "-z", "--ignored", "--untracked-files=normal")
    if any(not entry.startswith(_IGNORED_PREFIX) for entry in status):
        raise RefusedError("it has files that are not committed")
    return tuple(entry.removeprefix(_IGNORED_PREFIX) for entry in status)


def _finish_partial_removal(journal: worktree_journal.WorktreeJournal) -> None:
    try:
        journal.discard_interrupted_worktree()
    except OSError as error:
        raise RefusedError(
            f"it is partly removed ({describe_error(error)}); sot-tui worktree-clean tries again"
        ) from error


def remove_folder_only(repo: Repository, tree: Worktree, name: str) -> None:
    """Remove a worktree that has left its own branch, or whose folder is gone. Its commits are saved under `name`."""
    if not tree.missing:
        _save_reflog_commits(repo.main.path, tree.replace(branch=name), "HEAD")
        _delete_disposable_untracked_files(tree.replace(branch=name))
    removal = _run_git_worktree_remove(repo, tree)
    if not removal.ok:
        raise RefusedError(removal.error)


def _delete_disposable_untracked_files(tree: Worktree) -> None:
    """Delete the disposable untracked files, which would make git refuse the removal.

    All but caches are first saved under a ref, because the user may have written one of them during the set-up.
    """
    names = disposable.split_untracked_files(tree.path).disposable
    saved = [name for name in names if not disposable.is_cache(tree.path, name)]
    if saved:
        with TemporaryDirectory(prefix="sot-set-up-") as folder:
            env = {"GIT_INDEX_FILE": f"{folder}/index", **runner.PLACEHOLDER_IDENTITY}
            run = partial(runner.read_git, tree.path, extra_env=env)
            run("update-index", "--add", "-z", "--stdin", stdin_data=runner.join_with_nul(saved))
            commit = run("commit-tree", "-m", "Files from the set-up", run("write-tree"))
        save_commit_as_backup_ref(tree.path, REFLOG_REFS, tree.branch, commit)
    for name in names:
        with suppress(OSError):  # git's status then reports it
            os.unlink(f"{tree.path}/{name}")


def _save_unreachable_commits(top: str, tree: Worktree) -> None:
    if not worktree_journal.is_commit_reachable_from_other_refs(top, tree.branch, tree.head):
        save_commit_as_backup_ref(top, SQUASHED_REFS, tree.branch, tree.head)
    _save_reflog_commits(top, tree, "HEAD", repos.to_full_ref_name(tree.branch))


def _save_reflog_commits(top: str, tree: Worktree, *refs: str) -> None:
    """Save the commits that only the reflogs of `refs`, or the worktree's private refs, keep reachable."""
    others = ("--not", "--branches", *LASTING_REFS)
    candidates = runner.read_git(tree.path, "rev-list", "--walk-reflogs", *refs, "--").split()
    candidates += runner.read_git(tree.path, "for-each-ref", "--format=%(objectname)", "refs/worktree").split()
    unreachable = runner.read_git(
        tree.path, "rev-list", "--parents", "--stdin", *others, tree.head, stdin_data="\n".join(candidates).encode()
    )
    commits = [line.split() for line in unreachable.splitlines()]
    # Saving the commits that are no other's parent keeps all of them reachable.
    for tip in sorted({ids[0] for ids in commits} - {parent for ids in commits for parent in ids[1:]}):
        save_commit_as_backup_ref(top, REFLOG_REFS, tree.branch, tip)


def _plan_new_bases_of_stacked_worktrees(repo: Repository, tree: Worktree) -> dict[str, worktrees.WorktreeOrigin]:
    """Work out the new base branch of each worktree that is based on `tree`, which is about to be removed.

    They inherit the base of `tree`. Otherwise a later branch with the same name as the deleted one would become their
    base. Returns the updated origin records, keyed by each worktree's git folder.
    """
    stacked = {}
    for other, git_folder, origin in base_branch.list_followers(repo, tree.branch):
        inherited_base = worktree_state.find_base_branch(repo, tree).name
        old_bases = (origin.base, *origin.fallbacks)
        new_bases = [inherited_base if name == tree.branch else name for name in old_bases]
        names = [name for name in dict.fromkeys(new_bases) if name]  # in order, without duplicates
        stacked[git_folder] = origin.replace(
            base=names[0] if names else "",
            fallbacks=tuple(names[1:]),
            builds_on="" if origin.builds_on == tree.branch else origin.builds_on,
            # The reflog goes with the branch.
            dropped=worktree_state.find_base_branch(repo, other, with_dropped=True).dropped,
        )
    return stacked


def _save_new_bases_of_stacked_worktrees(origins: dict[str, worktrees.WorktreeOrigin]) -> None:
    for git_folder, origin in origins.items():
        with suppress(OSError):  # the old record still leads to the same base
            base_branch.write_worktree_origin(git_folder, origin)
