"""File operations for the registry lock and its reclaim markers.

Both are created by hard link (TAK-02), and read in a way that bypasses NFS caches (RCL-02).
"""

from __future__ import annotations

import errno
import os
from enum import Enum

from sot_tui.base.disk import NotRegular, read_head
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.process_proof import Record, own_record, parse_record
from sot_tui.base.race_points import reach
from sot_tui.base.text import visible
from sot_tui.comm.mounts import proves_fresh_reads

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
MARKER_PREFIX = ".registry.lock.reclaim."
"""The file name prefix of a reclaim marker. The dead process's record follows it (LAY-07)."""

RECORD_BYTES = 4096
"""Maximum bytes read from a lock or marker. A valid record is about a tenth of this."""

SHOWN_CHARACTERS = 200
"""Maximum characters shown of a record that does not parse."""

FRESH_FOR_S = 1.0
"""How long the check of the comm home's mount is cached."""

FRESH_HOMES = 8
"""Maximum number of comm homes in that cache. A process normally uses one."""

TEMP_TRIES = 1000
"""How many temp file names to try. Only leftovers of dead processes with the same pid can collide."""

PASSING = frozenset({errno.EIO, errno.ESTALE, errno.EINTR, errno.EAGAIN, errno.ETIMEDOUT, errno.EBUSY})
"""Errors that a retry may not hit. After any other error, waiting is pointless."""


class LockIs(Enum):
    """The kind of thing found at the path of the registry lock or of a reclaim marker."""

    FREE = "free"
    """Nothing is there."""
    HELD = "held"
    """A file with a valid holder record."""
    OLDER_VERSION = "held by an older version"
    """A folder, which names no holder and is never reclaimed."""
    UNPARSABLE = "held by an unknown holder"
    """A file whose record does not parse, or something that is not a regular file. Never reclaimed."""
    UNREADABLE = "not readable"
    """Something that could not be read. Never reclaimed."""


class Content(NamedTuple):
    """The result of reading a lock file or a reclaim marker."""

    state: LockIs
    record: Record | None = None
    text: str = ""
    """The unparsable text, or the reason why the file could not be read."""


class Linked(NamedTuple):
    """The result of trying to create a lock file or a reclaim marker by hard link."""

    made: bool = False
    identity: tuple[int, int, int] | None = None
    exists: bool = False
    """Whether another process's file already has that name."""
    fault: str = ""
    lasting: bool = False
    """Whether a retry would fail with the same error."""


def link_record(home: Home, identity: Taker, target: str) -> Linked:
    """Write this process's record to a fresh temp file, link it to `target`, and remove the temp file.

    A link that reports failure still succeeded if the target is now our temp file: a server answers "exists" to a
    repeated request (TAK-03).
    """
    disk = home.disk
    temp = ""
    try:
        temp, descriptor = _open_temp(home, identity)
        try:
            disk.write(descriptor, identity.line)
        finally:
            disk.close(descriptor)
    except OSError as error:
        if temp:
            unlink_quietly(home, temp)
        why = f"its record could not be written in {home.path}: {error_text(error)}"
        return Linked(fault=why, lasting=error.errno not in PASSING)
    reach("lock.recorded")
    try:
        disk.link(temp, target)
        return Linked(True, identity_of(home, temp), False, "", False)
    except OSError as error:
        return _unlinked(home, temp, target, error)
    finally:
        unlink_quietly(home, temp)


def _unlinked(home: Home, temp: str, target: str, error: OSError) -> Linked:
    """Work out whether a `link` call that reported an error really failed, and whether a retry may help."""
    ours, theirs = identity_of(home, temp), identity_of(home, target)
    if ours is not None and theirs is not None and ours[:2] == theirs[:2]:
        return Linked(made=True, identity=ours)
    if isinstance(error, FileExistsError):
        return Linked(exists=True)
    # If someone deleted the temp file, the next attempt writes a new one.
    transient = error.errno in PASSING or isinstance(error, FileNotFoundError)
    return Linked(fault=f"cannot hard-link in {home.path}: {error_text(error)}", lasting=not transient)


def _open_temp(home: Home, identity: Taker) -> tuple[str, int]:
    """Create a temp file exclusively. Two processes that shared one would both believe that they hold the lock."""
    last_error: FileExistsError | None = None
    for _ in range(TEMP_TRIES):
        temp = f"{identity.temp}{home.procs.serial()}"
        try:
            return temp, home.disk.open(temp, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        except FileExistsError as error:
            last_error = error
    raise last_error or AssertionError


def read_afresh(home: Home, path: str) -> Content:
    """Read a lock file or reclaim marker, first opening its folder to refresh NFS caches (RCL-02)."""
    disk = home.disk
    try:
        disk.revalidate(home.path)
        data = read_head(disk, path, RECORD_BYTES, os.O_NOFOLLOW)
    except FileNotFoundError:
        return Content(LockIs.FREE)
    except IsADirectoryError:
        return Content(LockIs.OLDER_VERSION)
    except NotRegular as error:  # retrying cannot find a holder in it
        return Content(LockIs.UNPARSABLE, text=f"{error.strerror}")
    except OSError as error:
        return Content(LockIs.UNREADABLE, text=error_text(error))
    record = parse_record(data)
    if record is not None:
        return Content(LockIs.HELD, record)
    text = data.decode("utf-8", "replace").removesuffix("\n")
    return Content(LockIs.UNPARSABLE, text=visible(text, SHOWN_CHARACTERS) or "it is empty")


def age_of_lock(home: Home) -> float | None:
    """Return the registry lock's age in seconds, from its file's mtime, or None if there is no lock."""
    try:
        return max(0.0, home.clock.now() - home.disk.stat(home.lock).st_mtime)
    except FileNotFoundError:
        return None
    except OSError:
        return 0.0


def identity_of(home: Home, path: str) -> tuple[int, int, int] | None:
    """Return a file's device, inode and mtime, which distinguish it from a replacement. None if stat fails."""
    try:
        status = home.disk.stat(path)
    except OSError:
        return None
    return (status.st_dev, status.st_ino, status.st_mtime_ns)


def marker_path(home: Home, record: Record) -> str:
    """Return the path of the reclaim marker for a dead lock holder."""
    return f"{home.path}/{MARKER_PREFIX}{record.id}"


def unlink_quietly(home: Home, path: str) -> None:
    """Remove a file, ignoring errors."""
    try:
        home.disk.unlink(path)
    except OSError:
        return  # nothing waits for this file, and the next user of the name recreates it


class Taker(NamedTuple):
    """This process's identity as a holder of the registry lock."""

    until: float
    """The monotonic time at which this cached value expires."""
    record: Record
    line: bytes
    """The record as it is written to a lock file."""
    temp: str
    """The path prefix of this process's temp files."""


_selves: dict[Home, Taker] = {}


def taker_on(home: Home) -> Taker:
    """Return this process's identity for locking `home`. It depends on the mount, so it is cached for only a second."""
    now = home.clock.monotonic()
    cached = _selves.get(home)
    if cached is not None and now < cached.until and cached.record.pid == str(home.procs.pid()):
        return cached
    record = own_record(home.procs, fresh_reads=proves_fresh_reads(home))
    if len(_selves) >= FRESH_HOMES:
        _selves.clear()
    identity = Taker(now + FRESH_FOR_S, record, record.line.encode(), f"{home.lock}.tmp.{record.id}.")
    _selves[home] = identity
    return identity


def error_text(error: OSError) -> str:
    """Format an OSError as its name and description, such as `EIO (Input/output error)`."""
    number = error.errno
    if number is None:
        return str(error)
    return f"{errno.errorcode.get(number, number)} ({os.strerror(number)})"
