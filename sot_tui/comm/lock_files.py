"""The files of the registry lock: a lock or a marker is made by a hard link (TAK-02), and read afresh (RCL-02)."""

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
"""How the name of a reclaim marker begins in the comm home; the dead one's record follows (LAY-07)."""

RECORD_BYTES = 4096
"""What is read of a lock or marker; a record is a tenth of it, so what fills it is none."""

SHOWN_CHARACTERS = 200
"""What is shown of a record that does not parse."""

FRESH_FOR_S = 1.0
"""Seconds for which the comm home's mount counts as looked at."""

FRESH_HOMES = 8
"""Comm homes whose mount is kept in mind; a process has one."""

TEMP_TRIES = 1000
"""Temp names tried: only what dead processes of the same pid left can be in the way."""

PASSING = frozenset({errno.EIO, errno.ESTALE, errno.EINTR, errno.EAGAIN, errno.ETIMEDOUT, errno.EBUSY})
"""Faults that a later try may not meet; with any other one a wait would be in vain."""


class LockIs(Enum):
    """What stands at the lock's path."""

    FREE = "free"
    """Nothing."""
    HELD = "held"
    """A record."""
    OLDER_VERSION = "held by an older version"
    """A folder, which names nobody and is never reclaimed."""
    UNPARSABLE = "held by an unknown holder"
    """A file whose record was read whole and does not parse, or a thing that is no file; never reclaimed."""
    UNREADABLE = "not readable"
    """Something that could not be read; never reclaimed."""


class Content(NamedTuple):
    """What was read at the path of a lock or a marker."""

    state: LockIs
    record: Record | None = None
    text: str = ""
    """What stands there instead of a record, or why it could not be read."""


class Linked(NamedTuple):
    """What came of writing a record to a temp file and linking it."""

    made: bool = False
    identity: tuple[int, int, int] | None = None
    exists: bool = False
    """Whether the name is another's."""
    fault: str = ""
    lasting: bool = False
    """Whether a later try would meet the same fault."""


def link_record(home: Home, own: Taker, target: str) -> Linked:
    """Write this process's record to a fresh temp file, link it to `target`, and remove the temp file.

    A link that reports failure still succeeded if the target is now our temp file: a server answers "exists" to a
    repeated request (TAK-03).
    """
    disk = home.disk
    temp = ""
    try:
        temp, descriptor = _open_temp(home, own)
        try:
            disk.write(descriptor, own.line)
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
    """Return what a link that was answered with an error came to."""
    ours, theirs = identity_of(home, temp), identity_of(home, target)
    if ours is not None and theirs is not None and ours[:2] == theirs[:2]:
        return Linked(made=True, identity=ours)
    if isinstance(error, FileExistsError):
        return Linked(exists=True)
    # A temp file that somebody swept away is written anew by the next try.
    passing = error.errno in PASSING or isinstance(error, FileNotFoundError)
    return Linked(fault=f"cannot hard-link in {home.path}: {error_text(error)}", lasting=not passing)


def _open_temp(home: Home, own: Taker) -> tuple[str, int]:
    """Make a temp file that nobody else has: two takers of one file would each find it to be the lock."""
    taken: FileExistsError | None = None
    for _ in range(TEMP_TRIES):
        temp = f"{own.temp}{home.procs.serial()}"
        try:
            return temp, home.disk.open(temp, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        except FileExistsError as error:
            taken = error
    raise taken or AssertionError


def read_afresh(home: Home, path: str) -> Content:
    """Read a lock or a marker afresh: open its folder, then open it (RCL-02)."""
    disk = home.disk
    try:
        disk.revalidate(home.path)
        data = read_head(disk, path, RECORD_BYTES, os.O_NOFOLLOW)
    except FileNotFoundError:
        return Content(LockIs.FREE)
    except IsADirectoryError:
        return Content(LockIs.OLDER_VERSION)
    except NotRegular as error:  # it was seen whole, and no later read will find a holder in it
        return Content(LockIs.UNPARSABLE, text=f"{error.strerror}")
    except OSError as error:
        return Content(LockIs.UNREADABLE, text=error_text(error))
    record = parse_record(data)
    if record is not None:
        return Content(LockIs.HELD, record)
    text = data.decode("utf-8", "replace").removesuffix("\n")
    return Content(LockIs.UNPARSABLE, text=visible(text, SHOWN_CHARACTERS) or "it is empty")


def age_of_lock(home: Home) -> float | None:
    """Return the seconds since the lock was taken, by its file's own time, or None when it is gone."""
    try:
        return max(0.0, home.clock.now() - home.disk.stat(home.lock).st_mtime)
    except FileNotFoundError:
        return None
    except OSError:
        return 0.0


def identity_of(home: Home, path: str) -> tuple[int, int, int] | None:
    """Return what tells a file from a later one of its name; None when it cannot be looked at."""
    try:
        found = home.disk.stat(path)
    except OSError:
        return None
    return (found.st_dev, found.st_ino, found.st_mtime_ns)


def marker_path(home: Home, record: Record) -> str:
    """Return the path of the marker for a dead holder."""
    return f"{home.path}/{MARKER_PREFIX}{record.id}"


def unlink_quietly(home: Home, path: str) -> None:
    """Remove a file, if that can be done."""
    try:
        home.disk.unlink(path)
    except OSError:
        return  # nobody waits for the file, and whoever uses its name again makes it new


class Taker(NamedTuple):
    """Who this process is on a comm home, and what follows from that."""

    until: float
    """Until when the mount counts as looked at."""
    record: Record
    line: bytes
    """The record as a lock holds it."""
    temp: str
    """How the paths of this process's temp files begin."""


_selves: dict[Home, Taker] = {}
"""What was found at the last look, by comm home."""


def taker_on(home: Home) -> Taker:
    """Return who this process is on this comm home, looking at itself and at the mount once a second at most."""
    now = home.clock.monotonic()
    known = _selves.get(home)
    if known is not None and now < known.until and known.record.pid == str(home.procs.pid()):
        return known
    record = own_record(home.procs, fresh_reads=proves_fresh_reads(home))
    if len(_selves) >= FRESH_HOMES:
        _selves.clear()
    found = Taker(now + FRESH_FOR_S, record, record.line.encode(), f"{home.lock}.tmp.{record.id}.")
    _selves[home] = found
    return found


def error_text(error: OSError) -> str:
    """Return an error as its name and what it means, `EIO (Input/output error)`."""
    number = error.errno
    if number is None:
        return str(error)
    return f"{errno.errorcode.get(number, number)} ({os.strerror(number)})"
