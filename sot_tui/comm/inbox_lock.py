"""The inbox lock: a flock on `inbox/<handle>.lock`, acquired with a timeout.

Every wait has a deadline (WAI-01). How we wait depends on the file lock manager. With `nfs4 ...` we poll at 15-25 ms
intervals, because a blocked NFSv4 client can keep sleeping after the lock is free (WAI-02, WAI-03). With `local ...` or
`none@...` a release wakes the waiter, so we block in a thread (WAI-04). That thread is abandoned at the deadline, and
releases the lock at once if it gets it later.

Lock files are opened read-write, since NFS needs read access for a shared lock (RDR-02), and are never unlinked.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum
from typing import ClassVar
lazy import threading

from sot_tui.base.clock import read_env_seconds
from sot_tui.base.records import Record
from sot_tui.comm.mounts import NFS_MANAGER
lazy from sot_tui.comm.home import CommHome

WRITE_TIMEOUT_VARIABLE = "SOT_INBOX_LOCK_WAIT_SECS"
"""The environment variable for a writer's lock timeout, in seconds (WAI-01)."""
READ_TIMEOUT_VARIABLE = "SOT_INBOX_READ_WAIT_SECS"
"""The environment variable for a reader's lock timeout, in seconds (RDR-01)."""
DEFAULT_TIMEOUTS = {WRITE_TIMEOUT_VARIABLE: 2.0, READ_TIMEOUT_VARIABLE: 3.0}
"""Default timeouts in seconds (WAI-01, RDR-01)."""

_POLL_MIN_S = 0.015
_POLL_JITTER_S = 0.010
"""The pause between attempts on nfs4: 15-25 ms, jittered (WAI-03)."""

_MAX_ABANDONED_THREADS = 16
"""Once this many abandoned threads are still blocked on locks, new callers poll instead of starting another."""

_EXCLUSIVE = 2
_SHARED = 1
_UNLOCK = 8
"""flock(2) operations, the same on Linux and macOS. Defined here so that only `Disk` imports fcntl."""


class LockMode(Enum):
    """Whether the lock is exclusive (for a writer) or shared (for readers)."""

    WRITER = _EXCLUSIVE
    READER = _SHARED


class HeldInboxLock(Record):
    """An acquired inbox lock. Release it with `release_inbox_lock`."""

    descriptor: int


class InboxLockTimeout:
    """Another process held the inbox lock until the timeout."""


class InboxLockFailed(Record):
    """The inbox lock could not be acquired because of an error, not because another process holds it."""

    why: str
    """The error, without the handle's name."""


def read_lock_timeout_from_env(name: str, environ: Mapping[str, str] = os.environ) -> float:
    """Return the timeout in seconds from the environment variable `name`, or its default.

    Raises UsageError if invalid.
    """
    return read_env_seconds(environ, name, DEFAULT_TIMEOUTS[name])


def acquire_inbox_lock(
    home: CommHome, handle: str, mode: LockMode, manager: str, wait_s: float
) -> HeldInboxLock | InboxLockTimeout | InboxLockFailed:
    """Acquire the lock on the inbox of `handle` within `wait_s` seconds, trying at least once.

    `manager` names the file locking system (NFS or local), which decides between polling and blocking. No thread is
    started if the lock is free, which is the common case.
    """
    deadline = home.clock.monotonic() + wait_s
    must_poll = manager.startswith(NFS_MANAGER) or len(_LockWaiterThread.abandoned) >= _MAX_ABANDONED_THREADS
    try:
        held = _acquire_by_polling(home, handle, mode, deadline if must_poll else None)
        if held is None and wait_s > 0 and not must_poll:
            held = _LockWaiterThread(home, handle, mode).acquire_before_deadline(deadline)
    except _LockFileOpenError:
        return InboxLockFailed("cannot open its lock file")
    except OSError as error:
        return InboxLockFailed(f"flock {error.errno}: {error.strerror}")
    return held or InboxLockTimeout()


def release_inbox_lock(home: CommHome, held: HeldInboxLock) -> None:
    """Release an inbox lock.

    Closing the file is not enough: a child process that is being spawned briefly shares the descriptor, and would keep
    the lock. So the file is unlocked first.
    """
    with suppress(OSError):  # closing releases it too
        home.disk.lock(held.descriptor, _UNLOCK)
    with suppress(OSError):  # the descriptor is gone even if close fails
        home.disk.close(held.descriptor)


class _LockFileOpenError(Exception):
    """The lock file could not be opened."""


def _open_lock_file(home: CommHome, handle: str) -> int:
    try:
        return home.disk.open(home.inbox_lock_path(handle), os.O_RDWR | os.O_CREAT)
    except OSError as error:
        raise _LockFileOpenError from error


def _acquire_by_polling(home: CommHome, handle: str, mode: LockMode, deadline: float | None) -> HeldInboxLock | None:
    """Acquire an inbox lock by repeated non-blocking attempts until `deadline`, or by one attempt if that is None.

    Returns None if the lock stays busy. Raises OSError for any other failure.
    """
    descriptor = _open_lock_file(home, handle)
    taken = False
    try:
        while not (taken := home.disk.try_lock(descriptor, shared=mode is LockMode.READER)):
            remaining = 0.0 if deadline is None else deadline - home.clock.monotonic()
            if remaining <= 0:
                return None
            home.clock.sleep(min(remaining, _POLL_MIN_S + _POLL_JITTER_S * os.urandom(1)[0] / 255))
        return HeldInboxLock(descriptor)
    finally:
        if not taken:
            home.disk.close(descriptor)


class _LockWaiterThread:
    """A thread that waits for an inbox lock. If it gets the lock only after the deadline, it releases it again."""

    abandoned: ClassVar[set[_LockWaiterThread]] = set()
    """Threads of this process that are still blocked after their deadline."""

    def __init__(self, home: CommHome, handle: str, mode: LockMode) -> None:
        self._home = home
        self._handle = handle
        self._mode = mode
        self._ended = threading.Event()
        self._mutex = threading.Lock()
        self._cancelled = False
        self._held: HeldInboxLock | None = None
        self._error: Exception | None = None
        self._thread = threading.Thread(target=self._wait_for_lock, name=f"inbox-lock-{handle}", daemon=True)

    def acquire_before_deadline(self, deadline: float) -> HeldInboxLock | None:
        """Return the lock, or None if it is not granted by `deadline`. Re-raises the thread's exception, if any."""
        self._thread.start()
        try:
            self._ended.wait(max(0.0, deadline - self._home.clock.monotonic()))
            held = self._cancel_wait()
        except BaseException:  # raised by a signal handler: nobody will use the lock
            unused = self._cancel_wait()
            if unused is not None:
                release_inbox_lock(self._home, unused)
            raise
        if held is None and self._error is not None:
            raise self._error
        return held

    def _cancel_wait(self) -> HeldInboxLock | None:
        """Stop waiting, and return the lock if the thread has it. A lock that the thread gets later is released."""
        with self._mutex:
            if not self._ended.is_set():
                self._cancelled = True
                _LockWaiterThread.abandoned.add(self)
            return self._held

    def _wait_for_lock(self) -> None:
        held: HeldInboxLock | None = None
        failure: Exception | None = None
        try:
            held = _acquire_by_blocking(self._home, self._handle, self._mode)
        except (_LockFileOpenError, OSError) as error:
            failure = error
        with self._mutex:
            self._held = held
            self._error = failure
            self._ended.set()
            if not self._cancelled:
                return
            _LockWaiterThread.abandoned.discard(self)
        if held is not None:
            release_inbox_lock(self._home, held)


def _acquire_by_blocking(home: CommHome, handle: str, mode: LockMode) -> HeldInboxLock:
    descriptor = _open_lock_file(home, handle)
    try:
        home.disk.lock(descriptor, mode.value)
    except OSError:
        home.disk.close(descriptor)
        raise
    return HeldInboxLock(descriptor)
