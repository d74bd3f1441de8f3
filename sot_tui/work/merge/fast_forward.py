"""Moving a checked-out branch forward to a finished commit: all of it, or none.

Git does it in a session of its own, so it finishes even if we are killed. In case git itself is stopped, both commits
are noted first, and `undo` takes back the files that it had written. A file edited since is left alone.
"""

from __future__ import annotations

import fcntl
import os
from contextlib import contextmanager, suppress

from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git

if TYPE_CHECKING:
    from collections.abc import Iterator

NOTE = "sot-tui-merge"
"""The file in a checkout's git folder that holds `OLD NEW` while its branch moves, and is empty otherwise."""
_SPARE_BYTES = 1 << 18
_SECTOR = 512
"""A write that is cut off ends at a multiple of this."""
_ABSENT, _SUBMODULE = "000000", "160000"


def interrupted(top: str) -> tuple[str, str] | None:
    """Return the two commits of a move that began here and has not finished."""
    with suppress(FileNotFoundError, ValueError), open(f"{git.git_folder(top)}/{NOTE}", encoding="ascii") as note:
        old, new = note.read().split()
        if old == git.text(top, "rev-parse", "HEAD") and git.run(top, "cat-file", "-e", new).ok:
            # Unless git finished it after we were killed, and the person then went back.
            earlier = git.line(top, "rev-list", "--walk-reflogs", "HEAD", "--").split()[1:]
            return None if new in earlier else (old, new)
    return None


def land(top: str, branch: str, old: str, new: str, source: str = "") -> None:
    """Move the branch of a clean checkout; raises Refused or OSError."""
    with _noted(top) as note:
        if name := git.covered(top, new):
            raise Refused(f"The merge would overwrite {name} in {top}. Move it away first")
        if not _has_room(top, old, new):
            raise Refused(f"There is not enough free disk space in {top}")
        if git.text(top, "rev-parse", "HEAD", "--symbolic-full-name", "HEAD").split() != [old, git.as_ref(branch)]:
            raise Refused(f"{branch} has just changed. Try again")
        os.pwrite(note, f"{old} {new}\n".encode(), 0)
        os.fsync(note)
        words = ("merge", "--quiet", "--ff-only", "--no-squash", "--no-autostash", "--no-overwrite-ignore", new)
        named = {"GIT_REFLOG_ACTION": f"merge {source}"}  # the only trace that a fast-forward leaves of its branch
        # As its input, the lock outlives us.
        ran = git.run(top, *words, bound=git.WRITE_S, apart=True, given=note, more=named)
        landed = ran.ok or git.run(top, "merge-base", "--is-ancestor", new, "HEAD").ok
        try:
            if not landed and git.text(top, "rev-parse", "HEAD") == old:
                _take_back(top, old, new)
        except (Refused, OSError) as error:
            raise Refused(f"The merge was interrupted ({ran.why}). Merge again to repair {top}") from error
        os.ftruncate(note, 0)
        if not landed:
            raise Refused(ran.why)


def undo(top: str) -> None:
    """Take back what an interrupted move has written; raises Refused or OSError."""
    with _noted(top) as note:
        if move := interrupted(top):
            _take_back(top, *move)
        os.ftruncate(note, 0)


@contextmanager
def _noted(top: str) -> Iterator[int]:
    note = os.open(f"{git.text(top, 'rev-parse', '--absolute-git-dir')}/{NOTE}", os.O_RDWR | os.O_CREAT, 0o666)
    try:
        try:
            fcntl.flock(note, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise Refused(f"Another merge is running in {top}. Try again when it has finished") from error
        yield note
    finally:
        os.close(note)


def _changes(top: str, old: str, new: str) -> dict[str, tuple[str, str]]:
    """Return the new mode and object of each changed file."""
    raw = git.names(top, "diff-tree", "-r", "-z", "--no-renames", old, new)
    facts = zip(raw[1::2], map(str.split, raw[::2]), strict=True)
    return {name: (fact[1], fact[3]) for name, fact in facts if fact[1] != _SUBMODULE}


def _has_room(top: str, old: str, new: str) -> bool:
    blobs = "".join(f"{blob}\n" for mode, blob in _changes(top, old, new).values() if mode != _ABSENT)
    sizes = git.text(top, "cat-file", "--batch-check=%(objectsize)", given=blobs.encode()).split("\n")
    disk, needed = os.statvfs(top), _SPARE_BYTES
    with suppress(FileNotFoundError):
        needed += os.path.getsize(f"{git.git_folder(top)}/index")
    needed += sum(int(size) + 8 * _SECTOR for size in sizes if size.isdigit())
    return not disk.f_blocks or disk.f_bavail * disk.f_frsize >= needed


def _take_back(top: str, old: str, new: str) -> None:
    changes = _changes(top, old, new)
    if not git.run(top, "diff-index", "--cached", "--quiet", old, "--").ok:
        git.text(top, "read-tree", "-m", "-i", new, old)
    for name, (mode, blob) in changes.items():
        if mode != _ABSENT and _was_written(top, name, blob):
            os.unlink(f"{top}/{name}")
            with suppress(OSError):
                os.removedirs(os.path.dirname(f"{top}/{name}"))
    if missing := [name for name in git.names(top, "ls-files", "-z", "--deleted") if name in changes]:
        git.text(top, "checkout-index", "-z", "--stdin", given=git.joined(missing))


def _was_written(top: str, name: str, blob: str) -> bool:
    """Tell whether a file holds what the merge writes there, or the cut-off start of that."""
    path = f"{os.path.realpath(top)}/{name}"
    if os.path.realpath(os.path.dirname(path)) != os.path.dirname(path):
        return False
    if os.path.islink(path):
        return os.readlink(path) == git.line(top, "cat-file", "blob", blob)
    if not os.path.isfile(path):
        return False
    wanted = git.run(top, "cat-file", "--filters", f"--path={name}", blob)
    if not wanted.ok:  # the filter may be what stopped the merge
        wanted = git.run(top, "cat-file", "blob", blob)
    with open(path, "rb") as file:
        found = file.read(len(wanted.out) + 1)
    return wanted.ok and (found == wanted.out or (wanted.out.startswith(found) and not len(found) % _SECTOR))
