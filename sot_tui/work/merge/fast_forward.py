"""Fast-forwards a checked-out branch to a finished commit, either completely or not at all.

Git runs in its own session, so it finishes even if we are killed. In case git itself is killed, both commits are
written to a journal first, and `undo_interrupted_fast_forward` reverts the files that git had written. Files edited
since are left
alone.
"""

from __future__ import annotations

import fcntl
import os
from contextlib import contextmanager, suppress

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git

if TYPE_CHECKING:
    from collections.abc import Iterator

JOURNAL_FILE = "sot-tui-merge"
"""The file in a checkout's git folder that contains `OLD NEW` during a fast-forward, and is otherwise empty."""
_SPARE_BYTES = 1 << 18
_SECTOR = 512
"""An interrupted write ends at a multiple of this."""
_ABSENT, _SUBMODULE = "000000", "160000"


def find_interrupted_fast_forward(top: str) -> tuple[str, str] | None:
    """Return the old and new commits of an unfinished fast-forward in this checkout, or None."""
    with (
        suppress(FileNotFoundError, ValueError),
        open(f"{git.git_folder(top)}/{JOURNAL_FILE}", encoding="ascii") as journal,
    ):
        old, new = journal.read().split()
        if old == git.output(top, "rev-parse", "HEAD") and git.run(top, "cat-file", "-e", new).ok:
            # It is not unfinished if git completed it after we were killed and the user then reset the branch.
            earlier = git.output_or_empty(top, "rev-list", "--walk-reflogs", "HEAD", "--").split()[1:]
            return None if new in earlier else (old, new)
    return None


def advance_branch(top: str, branch: str, old: str, new: str, source: str = "") -> None:
    """Fast-forward the branch of a clean checkout from `old` to `new`. Raises RefusedError or OSError on failure."""
    with _lock_journal(top) as journal:
        if name := git.find_overwritten_path(top, new):
            raise RefusedError(f"The merge would overwrite {name} in {top}. Move it away first")
        if not _has_disk_space(top, old, new):
            raise RefusedError(f"There is not enough free disk space in {top}")
        if git.output(top, "rev-parse", "HEAD", "--symbolic-full-name", "HEAD").split() != [old, git.as_ref(branch)]:
            raise RefusedError(f"{branch} has just changed. Try again")
        os.pwrite(journal, f"{old} {new}\n".encode(), 0)
        os.fsync(journal)
        args = ("merge", "--quiet", "--ff-only", "--no-squash", "--no-autostash", "--no-overwrite-ignore", new)
        env = {"GIT_REFLOG_ACTION": f"merge {source}"}  # a fast-forward leaves no other trace of its source
        # Git inherits the journal as its stdin, so the lock stays held even if we are killed.
        result = git.run(top, *args, timeout=git.WRITE_TIMEOUT_S, detached=True, stdin_data=journal, extra_env=env)
        succeeded = result.ok or git.run(top, "merge-base", "--is-ancestor", new, "HEAD").ok
        try:
            if not succeeded and git.output(top, "rev-parse", "HEAD") == old:
                _revert_written_files(top, old, new)
        except (RefusedError, OSError) as error:
            raise RefusedError(f"The merge was interrupted ({result.error}). Merge again to repair {top}") from error
        os.ftruncate(journal, 0)
        if not succeeded:
            raise RefusedError(result.error)


def undo_interrupted_fast_forward(top: str) -> None:
    """Revert the files that an interrupted fast-forward has written. Raises RefusedError or OSError on failure."""
    with _lock_journal(top) as journal:
        if commits := find_interrupted_fast_forward(top):
            _revert_written_files(top, *commits)
        os.ftruncate(journal, 0)


@contextmanager
def _lock_journal(top: str) -> Iterator[int]:
    journal = os.open(
        f"{git.output(top, 'rev-parse', '--absolute-git-dir')}/{JOURNAL_FILE}", os.O_RDWR | os.O_CREAT, 0o666
    )
    try:
        try:
            fcntl.flock(journal, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise RefusedError(f"Another merge is running in {top}. Try again when it has finished") from error
        yield journal
    finally:
        os.close(journal)


def _changed_blobs(top: str, old: str, new: str) -> dict[str, tuple[str, str]]:
    """Return the new mode and blob id of each file that differs between two commits."""
    raw = git.output_entries(top, "diff-tree", "-r", "-z", "--no-renames", old, new)
    entries = zip(raw[1::2], map(str.split, raw[::2]), strict=True)
    return {name: (fields[1], fields[3]) for name, fields in entries if fields[1] != _SUBMODULE}


def _has_disk_space(top: str, old: str, new: str) -> bool:
    blobs = "".join(f"{blob}\n" for mode, blob in _changed_blobs(top, old, new).values() if mode != _ABSENT)
    sizes = git.output(top, "cat-file", "--batch-check=%(objectsize)", stdin_data=blobs.encode()).split("\n")
    disk, needed = os.statvfs(top), _SPARE_BYTES
    with suppress(FileNotFoundError):
        needed += os.path.getsize(f"{git.git_folder(top)}/index")
    needed += sum(int(size) + 8 * _SECTOR for size in sizes if size.isdigit())
    return not disk.f_blocks or disk.f_bavail * disk.f_frsize >= needed


def _revert_written_files(top: str, old: str, new: str) -> None:
    changes = _changed_blobs(top, old, new)
    if not git.run(top, "diff-index", "--cached", "--quiet", old, "--").ok:
        git.output(top, "read-tree", "-m", "-i", new, old)
    for name, (mode, blob) in changes.items():
        if mode != _ABSENT and _was_written_by_merge(top, name, blob):
            os.unlink(f"{top}/{name}")
            with suppress(OSError):
                os.removedirs(os.path.dirname(f"{top}/{name}"))
    if missing := [name for name in git.output_entries(top, "ls-files", "-z", "--deleted") if name in changes]:
        git.output(top, "checkout-index", "-z", "--stdin", stdin_data=git.join_with_nul(missing))


def _was_written_by_merge(top: str, name: str, blob: str) -> bool:
    """Return whether a file has the content that the merge writes, or a truncated prefix of it."""
    path = f"{os.path.realpath(top)}/{name}"
    if os.path.realpath(os.path.dirname(path)) != os.path.dirname(path):
        return False
    if os.path.islink(path):
        return os.readlink(path) == git.output_or_empty(top, "cat-file", "blob", blob)
    if not os.path.isfile(path):
        return False
    expected = git.run(top, "cat-file", "--filters", f"--path={name}", blob)
    if not expected.ok:  # the filter may be what stopped the merge
        expected = git.run(top, "cat-file", "blob", blob)
    with open(path, "rb") as file:
        actual = file.read(len(expected.out) + 1)
    return expected.ok and (actual == expected.out or (expected.out.startswith(actual) and not len(actual) % _SECTOR))
