"""The lock that says that an engine runs for this person on this box: one per state root (docs/wire.md).

A kernel lock decides, never a process id: it goes with the process that holds it, however that ends. The file also says
who took it and in which version, which can be read even if that engine is broken. On a mount that other machines share
a kernel lock says nothing certain, so there no engine runs at all, and a person is told what to change.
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
"""flock(2)'s operations, the same on Linux and macOS; the module fcntl is loaded by the seam."""
_SAID_BYTES = 4096


class Held(NamedTuple):
    """The lock is this process's until `release`, or until it ends."""

    descriptor: int


class HeldBy(NamedTuple):
    """Another process runs the engine."""

    pid: str
    """Its process id, as it wrote it; empty when it is not known."""
    home: str = ""
    """The comm home it works on; empty when it is not known. Foreign text."""
    what: str = ""
    """What it is, `dashboard` or `daemon`; empty when it is not known. Foreign text."""
    version: str = ""
    """Empty for the releases up to 6117d3b6."""
    built: str = ""
    """Its `about.build_time`."""


class NotHere(NamedTuple):
    """No engine can run on this state root."""

    why: str
    """Why, and what a person can do."""


def take(home: Home, environ: Mapping[str, str], what: str = "dashboard") -> Held | HeldBy | NotHere:
    """Take the lock if it is free, as `what`; there is one try, which waits for nobody."""
    path = paths.daemon_lock(environ)
    kind = _network_kind(home, paths.state_root(environ))
    if kind:
        return NotHere(
            f"{paths.state_root(environ)} is on {kind}, where no lock shows whether another dashboard runs; "
            "set XDG_STATE_HOME to a folder on this machine's own disk"
        )
    record = f"{home.procs.pid()}\n{home.path}\n{what}\n{about.version()}\n{about.build_time()}\n"
    try:
        paths.make_state_root(home.disk, environ)
        descriptor = home.disk.open(path, os.O_RDWR | os.O_CREAT)
    except OSError as error:
        return NotHere(f"{path} could not be opened: {error.strerror}")
    try:
        home.disk.lock(descriptor, _EXCLUSIVE_AT_ONCE)
    except BlockingIOError:
        said = _said(home, descriptor)
        _close(home, descriptor)
        return said
    except OSError as error:
        _close(home, descriptor)
        return NotHere(f"{path} could not be locked: {error.strerror}")
    with suppress(OSError):  # the lock counts, whatever the file says
        home.disk.truncate(descriptor, 0)
        home.disk.write(descriptor, os.fsencode(record))
    return Held(descriptor)


def release(home: Home, held: Held) -> None:
    """Let the lock go."""
    _close(home, held.descriptor)


def still_counts(home: Home, environ: Mapping[str, str], held: Held) -> bool:
    """Tell whether the lock keeps others out: not when its file is gone, or another one stands at its path."""
    try:
        ours, there = home.disk.open_stat(held.descriptor), home.disk.stat(paths.daemon_lock(environ))
    except FileNotFoundError:
        return False
    except OSError:
        return True  # what cannot be looked at is not known to be gone
    return (ours.st_dev, ours.st_ino) == (there.st_dev, there.st_ino)


def is_held(home: Home, environ: Mapping[str, str]) -> bool:
    """Tell whether anybody has the lock now; raises the OSError of one that cannot be asked."""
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
    """Return who took the lock last, by its own word; whether it still has it is not asked."""
    try:
        descriptor = home.disk.open(paths.daemon_lock(environ), os.O_RDONLY)
    except OSError:
        return HeldBy("", "")
    try:
        return _said(home, descriptor)
    finally:
        _close(home, descriptor)


def holder(home: Home, environ: Mapping[str, str]) -> HeldBy:
    """Return who is proved to have the lock now: the number of one that has ended may be anybody's."""
    said = last_holder(home, environ)
    with suppress(OSError):
        if sys.platform == "darwin":  # it does not say whose a lock is
            return said if is_held(home, environ) else HeldBy("")
        if said.pid and holds(home, int(said.pid), paths.daemon_lock(environ)):
            return said
    return HeldBy("")


def holds(home: Home, pid: int, path: str) -> bool:
    """Tell whether a process has this very file open, and the exclusive lock on it; raises OSError."""
    lock = home.disk.stat(path)
    for number in home.disk.listdir(f"/proc/{pid}/fd"):
        try:
            is_it = os.path.samestat(lock, home.disk.target_stat(f"/proc/{pid}/fd/{number}"))
            told = home.disk.read(f"/proc/{pid}/fdinfo/{number}") if is_it else b""
        except OSError:
            continue  # closed meanwhile
        if any(one.kind == "FLOCK" and one.writes for one in lock_table.parse(told.replace(b"lock:", b""))):
            return True
    return False


def _said(home: Home, descriptor: int) -> HeldBy:
    try:
        lines = os.fsdecode(home.disk.read_at(descriptor, _SAID_BYTES, 0)).split("\n")
    except OSError:
        return HeldBy("", "")
    pid = lines[0] if lines[0].isdecimal() else ""
    said = lines[1:5] if pid else []
    return HeldBy(pid, *said)  # a daemon that is not ours writes what it likes


def _close(home: Home, descriptor: int) -> None:
    with suppress(OSError):  # a descriptor is gone after its close, whatever the close said
        home.disk.close(descriptor)


def _network_kind(home: Home, root: str) -> str:
    """Return what the state root lies on when other machines share it, else nothing."""
    if sys.platform == "darwin":
        try:
            return "" if home.disk.is_on_local_mount(_existing(home, root)) else "a network mount"
        except OSError:
            return ""  # what cannot be opened is told by the open
    mount = mount_under(home, root)
    return mount.kind if mount is not None and mount.kind in NETWORK_KINDS else ""


def _existing(home: Home, path: str) -> str:
    """Return the nearest folder upwards that is there."""
    while path != "/":
        try:
            home.disk.target_stat(path)
        except FileNotFoundError:
            path = os.path.dirname(path)
        else:
            break
    return path
