"""Records that a worktree is being created or removed, so that an interrupted attempt can be cleaned up.

Without the record, a half-written folder would look like a worktree in which thousands of files were deleted. Each
record is a locked file in the repository's git folder. The open file is passed to git as its stdin, so the lock stays
held if sot-tui is killed while git is running.

A leftover folder is deleted only if no work would be lost: each of its files must be stored in git, or have been found
safe to delete before the interruption.
"""

import fcntl
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
lazy from tempfile import TemporaryDirectory

from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, describe_error
from sot_tui.base.records import Record
from sot_tui.git import repos, runner, side_folders, worktrees
from sot_tui.git.outcomes.turn_refs import LASTING_REFS
from sot_tui.git.working_copy import nested_repositories
from sot_tui.git.working_copy.disposable import find_files_blocking_removal
from sot_tui.git.working_copy.processes_inside import find_process_in_folder
from sot_tui.git.worktrees import Repository

JOURNAL_FOLDER = "sot-tui-unfinished"
CREATION = "creation"
REMOVAL = "removal"
_MAX_NAMED_FILES = 3


class WorktreeJournalEntry(Record):
    """An unfinished creation or removal of a worktree.

    Its file holds the operation, the branch, the commit and each disposable name, with a NUL after each. A final
    newline shows that the record is complete.
    """

    operation: str
    branch: str
    commit: str
    disposable: tuple[str, ...] = ()
    """The ignored files and folders that a removal was allowed to delete."""


def list_journaled_worktree_names(common: str) -> list[str]:
    """Return the names of the worktrees whose creation or removal is recorded as unfinished."""
    try:
        return sorted(filter(worktrees.is_valid_worktree_name, os.listdir(f"{common}/{JOURNAL_FOLDER}")))
    except FileNotFoundError, NotADirectoryError:
        return []


def find_unfinished_operation(common: str, top: str, head: str) -> str:
    """Return `creation` or `removal` if the journal has that operation as unfinished for a worktree, or "".

    `top` is the worktree's folder. The journal entry counts only if it was made at the commit `head`.
    """
    for name in list_journaled_worktree_names(common):
        if not top.endswith(f"-wt-{name}"):
            continue
        entry = _read_journal_entry_file(f"{common}/{JOURNAL_FOLDER}/{name}")
        if entry:
            return entry.operation if entry.commit == head else ""
    return ""


def is_worktree_half_removed(folder: str) -> bool:
    """Return whether `folder` is the leftover of an interrupted worktree removal that already deleted its `.git`."""
    # The worktree `tax` of the project /src/shop is /src/worktrees/shop-wt-tax.
    match = re.fullmatch(r"(?P<parent>.*)/worktrees/(?P<project>[^/]+?)-wt-(?P<name>[^/]+)", folder)
    if not match or os.path.lexists(f"{folder}/.git"):
        return False
    project = f"{match['parent']}/{match['project']}"
    # Without its `.git`, the folder does not say where the repository is, so try each usual layout.
    git_folders = (f"{project}/.git", f"{project}/.bare", f"{project}.git", project)
    return any(os.path.exists(f"{git_folder}/{JOURNAL_FOLDER}/{match['name']}") for git_folder in git_folders)


def _read_journal_entry_file(path: str) -> WorktreeJournalEntry | None:
    """Return None for a missing or incomplete record. git is started only after the whole record is written."""
    *fields, ending = os.fsdecode(Disk().read_if_exists(path) or b"").split("\0")
    if ending != "\n" or len(fields) < 3:
        return None
    operation, branch, commit, *disposable = fields
    if operation not in {CREATION, REMOVAL}:
        return None
    return WorktreeJournalEntry(operation, branch, commit, tuple(disposable))


@contextmanager
def lock_journal(repo: Repository, shortname: str) -> Iterator[WorktreeJournal]:
    """Lock and yield the journal that records the creation or removal of the worktree `shortname`.

    Raises RefusedError if another process holds the lock, or on any OSError.
    """
    journal = WorktreeJournal(repo, shortname)
    try:
        os.makedirs(os.path.dirname(journal.path), exist_ok=True)
        with open(journal.path, "a+b", 0) as file:
            journal.lock = file.fileno()
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                if not os.path.samestat(os.fstat(journal.lock), os.stat(journal.path)):
                    raise BlockingIOError  # noqa: TRY301  (its previous holder has just deleted it)
            except BlockingIOError, FileNotFoundError:
                raise RefusedError(f"the worktree {shortname} is being created or removed right now") from None
            try:
                yield journal
            finally:
                if _read_journal_entry_file(journal.path) is None:
                    os.unlink(journal.path)
    except OSError as error:
        raise RefusedError(describe_error(error)) from error


class WorktreeJournal:
    """The record of an unfinished creation or removal of one worktree. Hold `lock_journal` to change it."""

    def __init__(self, repo: Repository, shortname: str) -> None:
        self._top = repo.main.path
        self._common = repos.find_common_git_folder(repo.main.path)
        project = repo.project_path
        moved = (tree.path for tree in repo.linked if worktrees.is_from_former_location(project, tree.path, shortname))
        self.folder = next(moved, worktrees.worktree_path(project, shortname))
        self.path = f"{self._common}/{JOURNAL_FOLDER}/{shortname}"
        self.lock = -1
        """The locked file descriptor, to pass to git as its stdin."""

    def read_entry(self) -> WorktreeJournalEntry | None:
        return _read_journal_entry_file(self.path)

    def begin_operation(self, entry: WorktreeJournalEntry) -> None:
        os.ftruncate(self.lock, 0)
        fields = [entry.operation, entry.branch, entry.commit, *entry.disposable]
        os.write(self.lock, runner.join_with_nul(fields) + b"\n")
        os.fsync(self.lock)

    def end_operation(self) -> None:
        os.ftruncate(self.lock, 0)

    def discard_interrupted_worktree(self) -> None:
        """Delete the folder, git metadata and branch left by an interrupted worktree creation or removal, if any.

        Raises RefusedError, and deletes nothing, if somebody has since worked in that folder or on that branch.
        """
        entry = self.read_entry()
        if not entry:
            return
        reason = self.describe_work_at_risk(entry)
        if reason:
            if self.is_worktree_complete():
                self.end_operation()
            raise RefusedError(f"the worktree's {entry.operation} was interrupted, but {reason}")
        pid = find_process_in_folder(self.folder)
        if pid:
            raise RefusedError(f"the worktree's {entry.operation} was interrupted, but process {pid} works in it")
        for folder in (self.folder, self._find_git_folder()):
            if folder and os.path.lexists(folder):
                side_folders.delete_path(folder)
        if runner.run_git(self._top, "rev-parse", "-q", "--verify", repos.to_full_ref_name(entry.branch)).ok:
            reason = self._find_reason_to_keep_branch(entry)
            if reason:
                self.end_operation()
                raise RefusedError(f"the folder is gone, but {entry.branch} stays: {reason}")
            delete_branch(self._top, entry.branch, entry.commit)
        self.end_operation()

    def is_worktree_complete(self) -> bool:
        """Return whether the folder is a worktree whose checkout is complete."""
        if not os.path.exists(f"{worktrees.read_gitdir_from_dot_git_file(self.folder)}/index"):
            return False
        deleted = runner.run_git(self.folder, "ls-files", "--deleted")
        return deleted.ok and not deleted.out

    def describe_work_at_risk(self, entry: WorktreeJournalEntry) -> str:
        """Describe the work that deleting a half-created or half-removed worktree would lose, or return "".

        Raises RefusedError or OSError.
        """
        return self._describe_work_in_git(entry) or self._describe_work_in_folder(entry)

    def _describe_work_in_git(self, entry: WorktreeJournalEntry) -> str:
        """Describe a commit or a staged file that is newer than the journal entry, or return ""."""
        tip = runner.read_git_or_empty(self._top, "rev-parse", "-q", "--verify", repos.to_full_ref_name(entry.branch))
        if tip not in {"", entry.commit}:
            return f"{entry.branch} has other commits now"
        git_folder = self._find_git_folder()
        if not (git_folder and os.path.exists(f"{git_folder}/index") and os.path.exists(f"{git_folder}/HEAD")):
            return ""
        within = (self._top, f"--git-dir={git_folder}")
        head = runner.read_git_or_empty(*within, "rev-parse", "-q", "--verify", "HEAD")
        if head not in {"", entry.commit}:
            return "it is on another commit now"
        compare = ("diff-index", "--cached", "--name-only", "-z", entry.commit, "--")
        staged = runner.read_git_entries(*within, *compare)
        return f"{staged[0]} is staged" if staged else ""

    def _describe_work_in_folder(self, entry: WorktreeJournalEntry) -> str:
        """Describe what the folder holds that git could not restore, or return ""."""
        if not os.path.lexists(self.folder):
            return ""
        if os.path.islink(self.folder) or os.path.isdir(f"{self.folder}/.git"):
            return "something else is in its place"
        if nested := nested_repositories.describe_unsaved_work(self.folder, self._top, entry.commit):
            return nested
        changed, untracked = self._compare_folder_with_commit(entry.commit)
        began_ns = os.stat(self.path).st_mtime_ns
        if entry.operation == CREATION:  # git may have been killed before it wrote anything to a file
            changed = [name for name in changed if os.lstat(f"{self.folder}/{name}").st_size]
            if untracked and worktrees.read_gitdir_from_dot_git_file(self.folder):
                untracked = list(find_files_blocking_removal(self.folder, untracked))
        else:
            untracked = self._list_files_that_removal_must_keep(entry, untracked, began_ns)
        names = changed + untracked
        if not names:
            return ""
        return f"it has files that exist only there: {worktrees.join_names_with_limit(names, _MAX_NAMED_FILES)}"

    def _list_files_that_removal_must_keep(
        self, entry: WorktreeJournalEntry, untracked: list[str], began_ns: int
    ) -> list[str]:
        disposable_folders = tuple(name for name in entry.disposable if name.endswith("/"))
        kept = []
        for name in untracked:
            is_disposable = name in entry.disposable or name.startswith(disposable_folders)
            # A file that was written after the removal began is work, even in a disposable folder.
            if not is_disposable or os.lstat(f"{self.folder}/{name}").st_mtime_ns > began_ns:
                kept.append(name)
        return kept

    def _compare_folder_with_commit(self, commit: str) -> tuple[list[str], list[str]]:
        """Return two lists of the folder's files: those that differ from `commit`, and those that are not in `commit`.

        The second list includes git-ignored files.
        """
        with TemporaryDirectory(prefix="sot-leftovers-") as scratch:
            env = {"GIT_DIR": self._common, "GIT_WORK_TREE": self.folder, "GIT_INDEX_FILE": f"{scratch}/index"}
            within = (self.folder, "-c", "core.sparseCheckout=false", "-c", "core.splitIndex=false")
            runner.read_git(*within, "-c", "core.ignoreStat=false", "read-tree", commit, extra_env=env)
            modified = runner.read_git_entries(*within, "ls-files", "-z", "--modified", extra_env=env)
            others = runner.read_git_entries(*within, "ls-files", "-z", "--others", extra_env=env)
        return [name for name in modified if os.path.lexists(f"{self.folder}/{name}")], others

    def _find_git_folder(self) -> str:
        """Return the worktree's git folder in the repository, or "". It is found even if the `.git` file is gone."""
        links = worktrees.read_worktree_links(self._common)
        wanted = os.path.realpath(self.folder)
        return next((git_folder for git_folder, folder in links.items() if os.path.realpath(folder) == wanted), "")

    def _find_reason_to_keep_branch(self, entry: WorktreeJournalEntry) -> str:
        repo = repos.find_repository(self._top)
        if any(tree.branch == entry.branch for tree in (repo.main, *repo.linked)):
            return "it is checked out elsewhere"
        if entry.operation == REMOVAL and not is_commit_reachable_from_other_refs(
            self._top, entry.branch, entry.commit
        ):
            return "its merge has been undone since"
        return ""


def is_commit_reachable_from_other_refs(top: str, branch: str, commit: str) -> bool:
    """Return whether another local branch, or a ref that sot-tui has saved, contains `commit`."""
    others = (f"--exclude={branch}", "--branches", *LASTING_REFS)
    return not runner.read_git(top, "rev-list", "-n1", commit, "--not", *others, "--")


def delete_branch(top: str, branch: str, commit: str) -> None:
    """Delete a branch and its settings, but only if it is still at `commit`. Raises RefusedError otherwise."""
    deletion = runner.run_git(
        top, "update-ref", "-d", repos.to_full_ref_name(branch), commit, timeout=runner.WRITE_TIMEOUT_S, detached=True
    )
    if not deletion.ok:
        raise RefusedError(deletion.error)
    runner.run_git(top, "config", "--local", "--remove-section", f"branch.{branch}", detached=True)  # it rarely has any
