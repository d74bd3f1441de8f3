"""The lock that allows only one engine per state directory (docs/reference/socket.md).

It is a kernel lock rather than a pid file, so it is released however the process ends. The file also records the holder
and its version, which stay readable even if that engine is broken. Kernel locks are unreliable on network mounts, so
the engine refuses to start there and tells the user what to change.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress

from sot_tui.base import about, lock_table, paths
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm.mounts import NETWORK_KINDS, mount_under

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

_EXCLUSIVE_AT_ONCE, _SHARED_AT_ONCE = 2 | 4, 1 | 4
"""flock(2) operations, identical on Linux and macOS. Defined here so that only `Disk` imports fcntl."""
_SAID_BYTES = 4096


class Held(NamedTuple):
    """The daemon lock, held by this process until `release` or exit."""

    descriptor: int


class HeldBy(NamedTuple):
    """The process that holds the daemon lock, as recorded in the lock file."""

    pid: str
    """Empty if unknown."""
    home: str = ""
    """The holder's comm home, or empty if unknown. Untrusted text."""
    what: str = ""
    """`dashboard` or `daemon`, or empty if unknown. Untrusted text."""
    version: str = ""
    """Empty for the releases up to 6117d3b6."""
    built: str = ""
    """Its `about.build_time`."""


class NotHere(NamedTuple):
    """The lock cannot be used in this state directory, so no engine can run."""

    why: str
    """The cause, and how the user can fix it."""


def take(home: Home, environ: Mapping[str, str], process_kind: str = "dashboard") -> Held | HeldBy | NotHere:
    """Try once to acquire the daemon lock, without blocking. `process_kind` is recorded in the lock file."""
    path = paths.daemon_lock(environ)
    kind = _network_kind(home, paths.state_root(environ))
    if kind:
        return NotHere(
            f"{paths.state_root(environ)} is on {kind}, where no lock shows whether another dashboard runs; "
            "set XDG_STATE_HOME to a folder on this machine's own disk"
        )
    record = f"{home.procs.pid()}\n{home.path}\n{process_kind}\n{about.version()}\n{about.build_time()}\n"
    try:
        paths.make_state_root(home.disk, environ)
        descriptor = home.disk.open(path, os.O_RDWR | os.O_CREAT)
    except OSError as error:
        return NotHere(f"{path} could not be opened: {error.strerror}")
    try:
        home.disk.lock(descriptor, _EXCLUSIVE_AT_ONCE)
    except BlockingIOError:
        other_holder = _said(home, descriptor)
        _close(home, descriptor)
        return other_holder
    except OSError as error:
        _close(home, descriptor)
        return NotHere(f"{path} could not be locked: {error.strerror}")
    with suppress(OSError):  # the lock is valid even if the record cannot be written
        home.disk.truncate(descriptor, 0)
        home.disk.write(descriptor, os.fsencode(record))
    return Held(descriptor)


def release(home: Home, held: Held) -> None:
    _close(home, held.descriptor)


def still_counts(home: Home, environ: Mapping[str, str], held: Held) -> bool:
    """Return whether the lock still excludes others, which it does not once its file is deleted or replaced."""
    try:
        ours, on_disk = home.disk.open_stat(held.descriptor), home.disk.stat(paths.daemon_lock(environ))
    except FileNotFoundError:
        return False
    except OSError:
        return True  # a failed stat does not prove that the file is gone
    return (ours.st_dev, ours.st_ino) == (on_disk.st_dev, on_disk.st_ino)


def is_held(home: Home, environ: Mapping[str, str]) -> bool:
    """Return whether any process holds the lock. Raises OSError if that cannot be checked."""
    try:
        descriptor = home.disk.open(paths.daemon_lock(environ), os.O_RDONLY)
    except FileNotFoundError:
        return False
    try:
        home.disk.lock(descriptor, _SHARED_AT_ONCE)
    except BlockingIOError:
        return True
    finally:
        _close(home, descriptor)
    return False


def last_holder(home: Home, environ: Mapping[str, str]) -> HeldBy:
    """Return the holder recorded in the lock file, without checking that it still holds the lock."""
    try:
        descriptor = home.disk.open(paths.daemon_lock(environ), os.O_RDONLY)
    except OSError:
        return HeldBy("", "")
    try:
        return _said(home, descriptor)
    finally:
        _close(home, descriptor)


def holder(home: Home, environ: Mapping[str, str]) -> HeldBy:
    """Return the verified current holder of the lock. The recorded pid alone may have been reused."""
    recorded = last_holder(home, environ)
    with suppress(OSError):
        if sys.platform == "darwin":  # macOS does not report which process owns a lock
            return recorded if is_held(home, environ) else HeldBy("")
        if recorded.pid and holds(home, int(recorded.pid), paths.daemon_lock(environ)):
            return recorded
    return HeldBy("")


def holds(home: Home, pid: int, path: str) -> bool:
    """Return whether process `pid` holds an exclusive lock on the file at `path`. Raises OSError."""
    lock = home.disk.stat(path)
    for number in home.disk.listdir(f"/proc/{pid}/fd"):
        try:
            is_lock_file = os.path.samestat(lock, home.disk.target_stat(f"/proc/{pid}/fd/{number}"))
            fdinfo = home.disk.read(f"/proc/{pid}/fdinfo/{number}") if is_lock_file else b""
        except OSError:
            continue
        if any(entry.kind == "FLOCK" and entry.writes for entry in lock_table.parse(fdinfo.replace(b"lock:", b""))):
            return True
    return False


def _said(home: Home, descriptor: int) -> HeldBy:
    try:
        lines = os.fsdecode(home.disk.read_at(descriptor, _SAID_BYTES, 0)).split("\n")
    except OSError:
        return HeldBy("", "")
    pid = lines[0] if lines[0].isdecimal() else ""
    details = lines[1:5] if pid else []
    return HeldBy(pid, *details)  # another daemon implementation may write anything here


def _close(home: Home, descriptor: int) -> None:
    with suppress(OSError):  # close() releases the descriptor even if it fails
        home.disk.close(descriptor)


def _network_kind(home: Home, root: str) -> str:
    """Return the file system type if `root` is on a network mount, otherwise ""."""
    if sys.platform == "darwin":
        try:
            return "" if home.disk.is_on_local_mount(_existing(home, root)) else "a network mount"
        except OSError:
            return ""  # opening the lock file will report the error
    mount = mount_under(home, root)
    return mount.kind if mount is not None and mount.kind in NETWORK_KINDS else ""


def _existing(home: Home, path: str) -> str:
    """Return `path` or its nearest ancestor that exists."""
    while path != "/":
        try:
            home.disk.target_stat(path)
        except FileNotFoundError:
            path = os.path.dirname(path)
        else:
            break
    return path
