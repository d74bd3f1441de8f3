"""POSIX file locks, used because both Linux and macOS report their holder's pid. That is not true of flock(2).

A process loses a POSIX lock as soon as it closes any descriptor of the file. So only this module may open such a file,
and it never opens one that this process has locked.
"""

import fcntl
import os
import struct
from _thread import allocate_lock
from contextlib import suppress

from sot_tui.base.disk import FILE_MODE

_mutex = allocate_lock()
_held: dict[int, tuple[int, os.stat_result]] = {}
"""The owning pid and the file of each lock, by descriptor. A forked child inherits this table, but not the locks."""


def recreate_and_lock_file(path: str) -> int:
    """Replace the file at `path` with a new one, lock it, and return its descriptor. Raises OSError."""
    with _mutex:
        with suppress(FileNotFoundError):
            os.unlink(path)
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, FILE_MODE)
        try:
            fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            _held[descriptor] = (os.getpid(), os.fstat(descriptor))
        except OSError:
            os.close(descriptor)
            raise
        return descriptor


def release_lock(descriptor: int) -> None:
    with _mutex, suppress(OSError):
        if _held.pop(descriptor, None):
            os.close(descriptor)


def adopt_lock(descriptor: int) -> None:
    """Note a lock that this process took before an `exec`. Raises OSError."""
    with _mutex:
        _held[descriptor] = (os.getpid(), os.fstat(descriptor))


def find_lock_holder_pid(path: str) -> int | None:
    """Return the pid that holds the exclusive lock on a file, or None. Takes no lock. Raises OSError."""
    with _mutex:
        try:
            file = os.lstat(path)
        except FileNotFoundError:
            return None
        # Opening and closing a file that we have locked would release our lock.
        if any(pid == os.getpid() and os.path.samestat(file, ours) for pid, ours in _held.values()):
            return os.getpid()
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOFOLLOW)
        try:
            lock_type, pid = _query_conflicting_lock(descriptor)
        finally:
            os.close(descriptor)
    return pid if lock_type == fcntl.F_WRLCK and pid > 0 else None


def _query_conflicting_lock(descriptor: int) -> tuple[int, int]:
    """Return the type and the holder's pid of any lock on this file that would block a read lock (F_GETLK).

    The query is packed per system, because Linux and macOS order the fields of `struct flock` differently.
    """
    if os.uname().sysname == "Darwin":
        request = struct.pack("qqihh", 0, 0, 0, fcntl.F_RDLCK, os.SEEK_SET)
        _, _, pid, lock_type, _ = struct.unpack("qqihh", fcntl.fcntl(descriptor, fcntl.F_GETLK, request))
    else:
        request = struct.pack("hhqqi0q", fcntl.F_RDLCK, os.SEEK_SET, 0, 0, 0)
        lock_type, _, _, _, pid = struct.unpack("hhqqi0q", fcntl.fcntl(descriptor, fcntl.F_GETLK, request))
    return lock_type, pid
