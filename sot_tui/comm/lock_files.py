"""File operations for the registry lock and its reclaim markers.

A reclaim marker is a file by which a process claims the right to remove a dead process's lock. Lock files and markers
are created by hard link (TAK-02), and read in a way that bypasses NFS caches (RCL-02).
"""

import errno
import os
from enum import Enum

from sot_tui.base.disk import NotRegularFileError, read_first_bytes
from sot_tui.base.process_proof import ProcessRecord, build_record_for_this_process, parse_process_record
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.comm.mounts import comm_home_guarantees_fresh_reads
lazy from sot_tui.comm.home import CommHome

MARKER_PREFIX = ".registry.lock.reclaim."
"""The file name prefix of a reclaim marker. The dead process's record follows it (LAY-07)."""

MAX_RECORD_BYTES = 4096
"""Maximum bytes read from a lock or marker. A valid record is about a tenth of this."""

MAX_SHOWN_CHARS = 200
"""Maximum characters shown of a record that does not parse."""

IDENTITY_CACHE_S = 1.0
"""How long the check of the comm home's mount is cached."""

IDENTITY_CACHE_SIZE = 8
"""Maximum number of comm homes in that cache. A process normally uses one."""

MAX_TEMP_ATTEMPTS = 1000
"""How many temp file names to try. Only leftovers of dead processes with the same pid can collide."""

TRANSIENT_ERRORS = frozenset({errno.EIO, errno.ESTALE, errno.EINTR, errno.EAGAIN, errno.ETIMEDOUT, errno.EBUSY})
"""Errors that a retry may not hit. After any other error, waiting is pointless."""


class LockFileState(Enum):
    """The state of the registry's lock file or of a reclaim marker file, as found when reading it."""

    FREE = "free"
    """Nothing is there."""
    HELD = "held"
    """A file with a valid holder record."""
    OLDER_VERSION = "older_version"
    """A folder, which names no holder and is never reclaimed."""
    UNPARSABLE = "unparsable"
    """A file whose record does not parse, or something that is not a regular file. Never reclaimed."""
    UNREADABLE = "unreadable"
    """Something that could not be read. Never reclaimed."""

    @property
    def description(self) -> str:
        return _LOCK_FILE_STATE_WORDS.get(self, self.value)


_LOCK_FILE_STATE_WORDS = {
    LockFileState.OLDER_VERSION: "held by an older version",
    LockFileState.UNPARSABLE: "held by an unknown holder",
    LockFileState.UNREADABLE: "not readable",
}


class LockFileContent(Record):
    """The result of reading a lock file or a reclaim marker."""

    state: LockFileState
    record: ProcessRecord | None = None
    text: str = ""
    """The unparsable text, or the reason why the file could not be read."""


class HardLinkResult(Record):
    """The result of trying to create a lock file or a reclaim marker by hard link."""

    created: bool = False
    identity: tuple[int, int, int] | None = None
    exists: bool = False
    """Whether another process's file already has that name."""
    error: str = ""
    permanent: bool = False
    """Whether a retry would fail with the same error."""


def create_lock_by_hard_link(home: CommHome, identity: LockHolderIdentity, target: str) -> HardLinkResult:
    """Try to create the lock or marker file `target`, containing this process's identity, by hard link.

    The link is made from a fresh temp file, which is then removed. A link that reports failure still succeeded if the
    target is now our temp file: an NFS server answers "exists" to a repeated request (TAK-03).
    """
    disk = home.disk
    temp = ""
    try:
        temp, descriptor = _create_temp_file(home, identity)
        try:
            disk.write(descriptor, identity.line)
        finally:
            disk.close(descriptor)
    except OSError as error:
        if temp:
            home.disk.discard(temp)
        why = f"its record could not be written in {home.path}: {format_os_error(error)}"
        return HardLinkResult(error=why, permanent=error.errno not in TRANSIENT_ERRORS)
    notify_test_of_race_point("lock.recorded")
    try:
        disk.link(temp, target)
        return HardLinkResult(created=True, identity=read_file_fingerprint(home, temp))
    except OSError as error:
        return _hard_link_result_from_error(home, temp, target, error)
    finally:
        home.disk.discard(temp)


def _hard_link_result_from_error(home: CommHome, temp: str, target: str, error: OSError) -> HardLinkResult:
    """Work out whether a `link` call that reported an error really failed, and whether a retry may help."""
    ours = read_file_fingerprint(home, temp)
    theirs = read_file_fingerprint(home, target)
    # The same device and inode: the link was made after all.
    if ours is not None and theirs is not None and ours[:2] == theirs[:2]:
        return HardLinkResult(created=True, identity=ours)
    if isinstance(error, FileExistsError):
        return HardLinkResult(exists=True)
    # If someone deleted the temp file, the next attempt writes a new one.
    transient = error.errno in TRANSIENT_ERRORS or isinstance(error, FileNotFoundError)
    return HardLinkResult(error=f"cannot hard-link in {home.path}: {format_os_error(error)}", permanent=not transient)


def _create_temp_file(home: CommHome, identity: LockHolderIdentity) -> tuple[str, int]:
    """Create a temp file from which to hard-link a lock file, and return its path and descriptor.

    The file must be new: two processes that shared one would both believe that they hold the lock.
    """
    last_error: FileExistsError | None = None
    for _ in range(MAX_TEMP_ATTEMPTS):
        temp = f"{identity.temp_prefix}{home.procs.next_temp_file_number()}"
        try:
            return temp, home.disk.open(temp, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        except FileExistsError as error:
            last_error = error
    raise last_error or AssertionError


def read_lock_file(home: CommHome, path: str) -> LockFileContent:
    """Read a lock file or reclaim marker, first opening its folder to refresh NFS caches (RCL-02)."""
    disk = home.disk
    try:
        disk.refresh_folder_cache(home.path)
        data = read_first_bytes(disk, path, MAX_RECORD_BYTES, os.O_NOFOLLOW)
    except FileNotFoundError:
        return LockFileContent(LockFileState.FREE)
    except IsADirectoryError:
        return LockFileContent(LockFileState.OLDER_VERSION)
    except NotRegularFileError as error:  # retrying cannot find a holder in it
        return LockFileContent(LockFileState.UNPARSABLE, text=f"{error.strerror}")
    except OSError as error:
        return LockFileContent(LockFileState.UNREADABLE, text=format_os_error(error))
    record = parse_process_record(data)
    if record is not None:
        return LockFileContent(LockFileState.HELD, record)
    text = data.decode("utf-8", "replace").removesuffix("\n")
    return LockFileContent(LockFileState.UNPARSABLE, text=sanitize_line(text, MAX_SHOWN_CHARS) or "it is empty")


def read_registry_lock_age(home: CommHome) -> float | None:
    """Return the registry lock's age in seconds, from its file's mtime, or None if there is no lock."""
    try:
        return max(0.0, home.clock.now() - home.disk.stat(home.registry_lock_path).st_mtime)
    except FileNotFoundError:
        return None
    except OSError:
        return 0.0


def read_file_fingerprint(home: CommHome, path: str) -> tuple[int, int, int] | None:
    """Return a file's device, inode and mtime, which distinguish it from a replacement. None if stat fails."""
    try:
        status = home.disk.stat(path)
    except OSError:
        return None
    return (status.st_dev, status.st_ino, status.st_mtime_ns)


def reclaim_marker_path(home: CommHome, record: ProcessRecord) -> str:
    """Return the path of the marker file that a process must create before it removes a dead holder's lock."""
    return f"{home.path}/{MARKER_PREFIX}{record.id_for_file_names}"


class LockHolderIdentity(Record):
    """This process's identity as a holder of the registry lock."""

    expires_at: float
    """The monotonic time at which this cached value expires."""
    record: ProcessRecord
    line: bytes
    """The record as it is written to a lock file."""
    temp_prefix: str
    """The path prefix of this process's temp files."""


_identity_cache: dict[CommHome, LockHolderIdentity] = {}


def get_own_lock_holder_identity(home: CommHome) -> LockHolderIdentity:
    """Return the identity that this process writes into the registry lock file when it takes the lock.

    The identity depends on how the message folder `home` is mounted. Mounts can change, so it is cached for only a
    second.
    """
    now = home.clock.monotonic()
    cached = _identity_cache.get(home)
    # The pid differs after a fork.
    if cached is not None and now < cached.expires_at and cached.record.pid == str(home.procs.pid()):
        return cached
    record = build_record_for_this_process(home.procs, fresh_reads=comm_home_guarantees_fresh_reads(home))
    if len(_identity_cache) >= IDENTITY_CACHE_SIZE:
        _identity_cache.clear()
    identity = LockHolderIdentity(
        now + IDENTITY_CACHE_S,
        record,
        record.serialized_lock_file_line.encode(),
        f"{home.registry_lock_path}.tmp.{record.id_for_file_names}.",
    )
    _identity_cache[home] = identity
    return identity


def format_os_error(error: OSError) -> str:
    """Format an OSError as its name and description, such as `EIO (Input/output error)`."""
    number = error.errno
    if number is None:
        return str(error)
    return f"{errno.errorcode.get(number, number)} ({os.strerror(number)})"
