"""Tells commands that an engine is starting, so that they wait for it instead of finding none.

On a busy machine, seconds pass between a dashboard's first frame and the moment that its engine listens. Most go to
imports, before the daemon lock is taken. Meanwhile the process holds a kernel lock on the state root itself, which
stores nothing and ends with the process. It is only a hint, so an error means that nobody waits.
"""

import fcntl
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress

from sot_tui.base import paths
lazy from sot_tui.base.disk import Disk

WAIT_SECS = 20.0
"""How long a command waits for an engine that is starting."""
POLL_SECS = 0.05

_held: list[int] = []
"""The descriptor of this process's lock, if it has one."""


@contextmanager
def holding(environ: Mapping[str, str]) -> Iterator[None]:
    """Hold the lock until `release` is called or the block ends. Do nothing if another engine is starting."""
    adopt(try_acquire(environ))
    try:
        yield
    finally:
        release()


def try_acquire(environ: Mapping[str, str]) -> int | None:
    """Take the lock and return its descriptor, or None if that fails. `release` ends it only after `adopt`."""
    with suppress(OSError):
        paths.make_daemon_state_folder(Disk(), environ)
        descriptor = _open_state_root(environ)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os.close(descriptor)
        else:
            return descriptor
    return None


def adopt(descriptor: int | None) -> None:
    """Make an acquired lock that of this process's start."""
    if descriptor is not None:
        _held.append(descriptor)


def release() -> None:
    """End this process's start: its engine listens, or will not. Any thread may call this, and more than once."""
    try:
        descriptor = _held.pop()
    except IndexError:
        return
    with suppress(OSError):
        fcntl.flock(descriptor, fcntl.LOCK_UN)  # a forked child may share the descriptor
    os.close(descriptor)


def is_held(environ: Mapping[str, str]) -> bool:
    with suppress(OSError):
        descriptor = _open_state_root(environ)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)  # shared, so that commands do not see each other
        except BlockingIOError:
            return True
        finally:
            os.close(descriptor)
    return False


def _open_state_root(environ: Mapping[str, str]) -> int:
    return os.open(paths.daemon_state_folder(environ), os.O_RDONLY | os.O_DIRECTORY)
