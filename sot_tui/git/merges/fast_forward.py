"""Moves a checked-out branch to the commit that a merge has built, either completely or not at all.

Git runs detached, so it finishes even if sot-tui is killed. Git itself may be killed too, so the old and new commit ids
are first written to a journal file. `undo_interrupted_fast_forward` uses them to revert the files that git had already
written, except those that were edited since.
"""

import fcntl
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from sot_tui.base.errors import RefusedError
from sot_tui.git import repos, runner
from sot_tui.git.merges import hooks, inspection

JOURNAL_FILE = "sot-tui-merge"
"""The file in a checkout's git folder that is empty except while its branch moves.

It then contains the old commit, the new one, and the length of HEAD's reflog.
"""
_SPARE_BYTES = 1 << 18
_SECTOR = 512
"""An interrupted write ends at a multiple of this."""


def is_fast_forward_in_progress(top: str) -> bool:
    """Return whether a merge is updating this checkout right now, or a killed merge's git process still is."""
    try:
        with open(f"{repos.find_git_folder(top)}/{JOURNAL_FILE}", "rb") as journal:
            fcntl.flock(journal, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    except FileNotFoundError:
        pass
    return False


def find_interrupted_fast_forward(top: str, git_folder: str) -> tuple[str, str] | None:
    """Return the old and new commit ids if a fast-forward of this checkout's branch was interrupted, else None."""
    with suppress(FileNotFoundError, ValueError), open(f"{git_folder}/{JOURNAL_FILE}", encoding="ascii") as journal:
        old, new, *reflog_length = journal.read().split()
        if old == runner.read_git(top, "rev-parse", "HEAD") and runner.run_git(top, "cat-file", "-e", new).ok:
            # It is not unfinished if git completed it after we were killed and the user then reset the branch.
            reflog = runner.read_git_or_empty(top, "rev-list", "--walk-reflogs", "HEAD", "--").split()
            added = len(reflog) - (int(reflog_length[0]) if reflog_length else 0)
            recent = reflog[:added] if added >= 0 else reflog
            return None if new in recent else (old, new)
    return None


def fast_forward_checked_out_branch(
    top: str,
    branch: str,
    old: str,
    new: str,
    source: str,
    changes: Sequence[inspection.ChangedPath],
    git_options: Sequence[str] = (),
) -> None:
    """Fast-forward a checkout's branch from `old` to `new`. Raises RefusedError or OSError on failure.

    The paths that `changes` lists must have no local edits. Git's signature check and the branch's merge options are
    turned off, because they were already applied when `new` was built.
    """
    settings = (*git_options, "-c", f"branch.{branch}.mergeOptions=", "-c", "pull.twohead=recursive")
    options = ("--ff-only", "--no-squash", "--no-autostash", "--no-overwrite-ignore", "--no-verify-signatures")
    # A fast-forward leaves no trace of its source other than the reflog.
    _move_branch(top, branch, (old, new), changes, (*settings, "merge", "--quiet", *options, new), f"merge {source}")


def rewind_branch(
    top: str, branch: str, old: str, new: str, action: str = "undo merge", git_options: Sequence[str] = ()
) -> None:
    """Move a checkout's branch from `old` to any other commit, keeping local edits. Raises RefusedError or OSError."""
    args = ("checkout", "--quiet", "--no-overwrite-ignore", "--no-recurse-submodules", "-B", branch, new, "--")
    _move_branch(top, branch, (old, new), inspection.list_changed_paths(top, old, new), (*git_options, *args), action)


def _move_branch(
    top: str,
    branch: str,
    commits: tuple[str, str],
    changes: Sequence[inspection.ChangedPath],
    args: Sequence[str],
    action: str,
) -> None:
    """Run the git command `args`, which moves the branch between `commits` (old, new), under the journal.

    If git fails, the files that it wrote are reverted. If that fails too, the journal is left filled in, so that the
    next attempt repairs the folder. `action` is the text for the reflog.
    """
    old, new = commits
    git_folder = runner.read_git(top, "rev-parse", "--absolute-git-dir")
    with _lock_journal(git_folder) as journal:
        if not _has_disk_space(top, git_folder, changes):
            raise RefusedError(f"There is not enough free disk space in {top}")
        reflog_length = runner.read_git_or_empty(top, "rev-list", "--count", "--walk-reflogs", "HEAD", "--") or 0
        head = runner.read_git(top, "rev-parse", "HEAD", "--symbolic-full-name", "HEAD")
        if head.split() != [old, repos.to_full_ref_name(branch)]:
            raise RefusedError(f"{branch} has just changed. Try again")
        os.ftruncate(journal, 0)
        os.pwrite(journal, f"{old} {new} {reflog_length}\n".encode(), 0)
        os.fsync(journal)
        env = {"GIT_REFLOG_ACTION": action}
        # Git inherits the journal as its stdin, so the lock stays held even if we are killed.
        result = runner.run_git(
            top, *args, timeout=runner.WRITE_TIMEOUT_S, detached=True, stdin_data=journal, extra_env=env
        )
        succeeded = result.ok or _has_branch_reached_new_commit(top, old, new)
        try:
            if not succeeded and runner.read_git(top, "rev-parse", "HEAD") == old:
                _revert_written_files(top, old, new)
        except (RefusedError, OSError) as error:
            raise RefusedError(f"Git was interrupted ({result.error}). Try again to repair {top}") from error
        os.ftruncate(journal, 0)
        if not succeeded:
            raise RefusedError(result.error)


def _has_branch_reached_new_commit(top: str, old: str, new: str) -> bool:
    """Return whether git moved the branch although it reported a failure, as it does if a hook fails afterwards."""
    head = runner.read_git_or_empty(top, "rev-parse", "HEAD")
    return head != old and repos.is_known_ancestor(top, new, head)


def undo_interrupted_fast_forward(top: str) -> None:
    """Revert the files that an interrupted fast-forward has written. Raises RefusedError or OSError on failure."""
    git_folder = runner.read_git(top, "rev-parse", "--absolute-git-dir")
    with _lock_journal(git_folder) as journal:
        commits = find_interrupted_fast_forward(top, git_folder)
        if commits:
            _revert_written_files(top, *commits)
        os.ftruncate(journal, 0)


@contextmanager
def _lock_journal(git_folder: str) -> Iterator[int]:
    """Lock the file that records an unfinished fast-forward, and yield its descriptor.

    The caller holds the repository's merge lock, so only processes that are reading the file can delay this.
    """
    journal = os.open(f"{git_folder}/{JOURNAL_FILE}", os.O_RDWR | os.O_CREAT, 0o666)
    try:
        fcntl.flock(journal, fcntl.LOCK_EX)
        yield journal
        fcntl.flock(journal, fcntl.LOCK_UN)  # a process that git left running may share the descriptor
    finally:
        os.close(journal)


def _list_added_or_modified_files(changes: Sequence[inspection.ChangedPath]) -> list[inspection.ChangedPath]:
    return [change for change in changes if change.mode not in {inspection.ABSENT_MODE, inspection.SUBMODULE_MODE}]


def _has_disk_space(top: str, git_folder: str, changes: Sequence[inspection.ChangedPath]) -> bool:
    blobs = "".join(f"{change.id}\n" for change in _list_added_or_modified_files(changes))
    sizes = runner.read_git(top, "cat-file", "--batch-check=%(objectsize)", stdin_data=blobs.encode()).split("\n")
    disk = os.statvfs(top)
    needed = _SPARE_BYTES
    with suppress(FileNotFoundError):
        needed += os.path.getsize(f"{git_folder}/index")
    needed += sum(int(size) + 8 * _SECTOR for size in sizes if size.isdigit())
    # A file system that reports no size cannot be judged.
    return not disk.f_blocks or disk.f_bavail * disk.f_frsize >= needed


def _revert_written_files(top: str, old: str, new: str) -> None:
    """Put the index and the files back to `old`, after git has written some of `new`.

    Only files with the merge's own content are deleted and checked out again, so a later edit is never lost. No
    hook runs, because git may have written one that came from a server.
    """
    options = hooks.list_options_without_hooks(top)
    changes = inspection.list_changed_paths(top, old, new)
    if not runner.run_git(top, "diff-index", "--cached", "--quiet", old, "--").ok:
        runner.read_git(top, *options, "read-tree", "-m", "-i", new, old)
    for change in _list_added_or_modified_files(changes):
        if _has_content_written_by_merge(top, change.name, change.id):
            os.unlink(f"{top}/{change.name}")
            with suppress(OSError):
                os.removedirs(os.path.dirname(f"{top}/{change.name}"))
    names = {change.name for change in changes}
    missing = [name for name in runner.read_git_entries(top, "ls-files", "-z", "--deleted") if name in names]
    if missing:
        runner.read_git(top, *options, "checkout-index", "-z", "--stdin", stdin_data=runner.join_with_nul(missing))


def _has_content_written_by_merge(top: str, name: str, blob: str) -> bool:
    """Return whether a file has the content that the merge writes, or a truncated prefix of it."""
    path = f"{os.path.realpath(top)}/{name}"
    if os.path.realpath(os.path.dirname(path)) != os.path.dirname(path):
        return False
    if os.path.islink(path):
        return os.readlink(path) == runner.read_git_or_empty(top, "cat-file", "blob", blob)
    if not os.path.isfile(path):
        return False
    expected = runner.run_git(top, "cat-file", "--filters", f"--path={name}", blob)
    if not expected.ok:  # the filter may be what stopped the merge
        expected = runner.run_git(top, "cat-file", "blob", blob)
    with open(path, "rb") as file:
        actual = file.read(len(expected.out) + 1)
    is_truncated = expected.out.startswith(actual) and len(actual) % _SECTOR == 0
    return expected.ok and (actual == expected.out or is_truncated)
