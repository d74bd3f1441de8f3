"""Finds the mount that holds a folder, and tells whether reads and file locks on it can be trusted.

Some file systems return outdated file contents. A dead process's lock may be removed only if the mount that holds the
comm home never does (PRF-04). With stacked mounts, the topmost one counts. A mount that is unreadable or of an unknown
type is not trusted.

Writers that use different file lock managers do not exclude each other. So the hub names its lock manager in the file
`inbox-lock-manager` (RT1-06), and each writer compares its own with line 1 of that file (RT1-11). A machine never
replaces that file if another machine wrote it.
"""

import os
import re
import sys
from contextlib import suppress

from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

FRESH_READ_TYPES = frozenset({"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "tmpfs"})
"""File systems on which a read is always fresh (PRF-04)."""
NFS_TYPES = frozenset({"nfs", "nfs4"})
"""File systems on which a read is fresh unless the mount has `nocto` (PRF-05)."""

NETWORK_TYPES = frozenset({"nfs", "nfs4", "cifs", "smb3", "9p", "afs", "ceph", "lustre", "fuse.sshfs", "virtiofs"})
"""File systems shared with other machines. Per-machine files must not be stored on them."""

NFS_MANAGER = "nfs4 "
"""The prefix of an NFSv4 lock manager's identity. The export follows it (RT1-08)."""
NO_MANAGER = "none"
"""The lock manager identity of a machine without a machine id. It never matches a record (RT1-07)."""

_MAX_RECORD_BYTES = 4096
"""Maximum bytes read from `inbox-lock-manager`. The mountinfo line that names an export is never longer."""
_LOCAL_DISK_TYPES = FRESH_READ_TYPES - {"tmpfs"}

_ESCAPE = re.compile(rb"\\([0-7]{3})")
r"""An octal escape in the mount table, such as `\040` for a space."""


class Mount(Record):
    """One line of `/proc/self/mountinfo`, with its escapes decoded."""

    id: str
    parent: str
    """The parent mount's id. For the root mount, this is its own id or one that is not listed."""
    point: str
    fs_type: str
    source: str
    """A device, or `server:/export`."""
    options: frozenset[str]
    """The options of the mount and of its file system together."""
    device: str = ""
    """The kernel's `major:minor` device number. On some file systems, stat reports a different one."""


def parse_mountinfo(text: bytes) -> tuple[Mount, ...]:
    """Parse the contents of mountinfo, keeping their order and skipping malformed lines."""
    mounts = []
    for line in text.split(b"\n"):
        head, separator, tail = line.partition(b" - ")
        fields = head.split(b" ")
        rest = tail.split(b" ")
        if not separator or len(fields) < 6 or len(rest) < 3:
            continue
        number, parent, device, _, point, options = map(_unescape_mountinfo_field, fields[:6])
        fs_type, source, fs_options = map(_unescape_mountinfo_field, rest[:3])
        all_options = frozenset(f"{options},{fs_options}".split(","))
        mounts.append(Mount(number, parent, point, fs_type, source, all_options, device))
    return tuple(mounts)


def find_mount(path: str, mounts: tuple[Mount, ...]) -> Mount | None:
    """Return the mount that holds a resolved absolute path, or None if it cannot be determined.

    The path is walked from the root mount down through child mounts, as the kernel does. So the top one of stacked
    mounts wins, and a mount that is hidden beneath a later one is never chosen.
    """
    listed = {mount.id for mount in mounts}
    roots = [
        mount for mount in mounts if mount.point == "/" and (mount.parent not in listed or mount.parent == mount.id)
    ]
    if not roots:
        return None
    current = roots[-1]
    candidates = [mount for mount in mounts if mount.parent != mount.id and _mount_point_contains(mount.point, path)]
    for _ in candidates:  # bounded, so that a cycle (which no kernel lists) cannot hang
        children = [mount for mount in candidates if mount.parent == current.id]
        if not children:
            break
        nearest = min(len(mount.point) for mount in children)
        current = [mount for mount in children if len(mount.point) == nearest][-1]
    return current


def find_comm_home_mount(home: CommHome) -> Mount | None:
    """Return the mount that holds the comm home (Linux only), or None if it cannot be determined."""
    return find_mount_for_path_cached(home, home.path)


def find_mount_for_path_cached(home: CommHome, path: str) -> Mount | None:
    """Return the mount that holds `path` (Linux only), or None if it cannot be determined.

    This is called for every message sent, so the result is cached while the mount table and the folder's device and
    inode stay the same.
    """
    disk = home.disk
    try:
        table = disk.read_mount_table()
        with suppress(FileNotFoundError):
            folder = disk.stat_following_links(path)
            cached = _mount_cache.get(path)
            # `read_mount_table` returns the same object until the mounts change.
            if cached and cached.table is table and cached.folder_id == (folder.st_dev, folder.st_ino):
                return cached.mount
            mount = find_mount(disk.real_path(path), parse_mountinfo(table))
            if len(_mount_cache) >= _MOUNT_CACHE_SIZE:
                _mount_cache.clear()
            _mount_cache[path] = _CachedMount(table, (folder.st_dev, folder.st_ino), mount)
            return mount
        # The folder does not exist yet, so there is no inode to cache it by.
        return find_mount(disk.real_path(path), parse_mountinfo(table))
    except OSError:
        return None


class _CachedMount(Record):
    table: bytes
    folder_id: tuple[int, int]
    mount: Mount | None


_MOUNT_CACHE_SIZE = 8
"""Maximum number of folders whose mount is cached. A process uses two or three."""
_mount_cache: dict[str, _CachedMount] = {}


def comm_home_guarantees_fresh_reads(home: CommHome) -> bool:
    """Return whether reads from the message folder are never stale, which is required to prove a lock holder dead."""
    if sys.platform != "linux":
        try:
            return home.disk.is_on_local_mount(home.path)
        except OSError:
            return False
    mount = find_comm_home_mount(home)
    return mount is not None and mount_guarantees_fresh_reads(mount)


def mount_guarantees_fresh_reads(mount: Mount) -> bool:
    """Return whether a mount never returns outdated file contents, judging by its file system type.

    An NFS mount qualifies unless it has the `nocto` option.
    """
    return mount.fs_type in FRESH_READ_TYPES or (mount.fs_type in NFS_TYPES and "nocto" not in mount.options)


class InboxLockManagerRecord(Record):
    """The contents of the `inbox-lock-manager` file, which names the file locking system that protects the inboxes."""

    manager: str
    """Line 1: the lock manager of the folder's hub."""
    writer: str
    """Line 2: the id of the machine that wrote the file, or "" if unknown."""


def identify_file_locking_system(home: CommHome) -> str:
    """Name the file lock manager that this machine uses for the inboxes.

    The result is `nfs4 <export>` for NFSv4 with server-side locks, and `local <machine id>` for a local Linux disk.
    Anything else gives `none@<machine id>`, or bare `none` if the machine has no id.
    """
    machine = home.procs.machine_id()
    if sys.platform == "linux":
        mount = find_mount_for_path_cached(home, home.inbox_folder)
        if mount is not None and mount.fs_type == "nfs4" and has_server_side_locks(mount):
            return NFS_MANAGER + mount.source
        if mount is not None and mount.fs_type in _LOCAL_DISK_TYPES and machine != UNREADABLE_FIELD:
            return f"local {machine}"
    return NO_MANAGER if machine == UNREADABLE_FIELD else f"{NO_MANAGER}@{machine}"


def read_lock_manager_record(home: CommHome) -> InboxLockManagerRecord | None:
    """Read the hub's `inbox-lock-manager` file. Returns None if it is missing, and raises OSError if unreadable."""
    try:
        lines = os.fsdecode(home.disk.read_with_size_limit(home.lock_manager_file_path, _MAX_RECORD_BYTES)).split("\n")
    except FileNotFoundError:
        return None
    return InboxLockManagerRecord(lines[0], lines[1] if len(lines) > 1 else "")


def get_lock_manager_if_may_write_inbox(home: CommHome, *, daemon: bool = False) -> str | None:
    """Return the name of this machine's file locking system if it may write to inboxes directly, else None.

    All writers must use the same locking system, so the name must equal line 1 of the `inbox-lock-manager` file.
    Writing is not allowed if that file is unreadable, or if the name is `none`, which means that the machine has no id
    (RT1-07, RT1-18). Outside Linux, only the daemon may write.
    """
    if not daemon and sys.platform != "linux":
        return None
    try:
        record = read_lock_manager_record(home)
    except OSError:
        return None
    own_manager = identify_file_locking_system(home)
    if record is None or own_manager == NO_MANAGER:
        return None
    return own_manager if record.manager == own_manager else None


class LockManagerCheckResult(Record):
    """The result of a daemon's startup check of the `inbox-lock-manager` file."""

    manager: str
    """The identity of this machine's lock manager."""
    error: str
    """A message for the log and the screen if mail cannot be filed on this machine, otherwise ""."""


def write_lock_manager_file_if_hub(home: CommHome, *, named_hub: bool) -> LockManagerCheckResult:
    """If this is the hub, record its file locking system in the `inbox-lock-manager` file.

    This machine is the hub if `named_hub` is true, or if the message folder is on its local disk (RT1-12). Pass
    `named_hub=True` if the list of machines names this one as the hub, or if there is no list. Other machines write
    nothing (RT1-13).

    Called when the engine starts. The inbox folder must exist.
    """
    own_manager = identify_file_locking_system(home)
    if not (named_hub or is_on_local_disk(home)):
        return LockManagerCheckResult(own_manager, "")
    if own_manager == NO_MANAGER:
        return LockManagerCheckResult(own_manager, format_no_machine_id_error(home))
    try:
        return LockManagerCheckResult(own_manager, _ensure_lock_manager_is_recorded(home, own_manager))
    except OSError as error:
        return LockManagerCheckResult(
            own_manager,
            f"the inbox lock record at {home.lock_manager_file_path} could not be written: {error.strerror}",
        )


def is_on_local_disk(home: CommHome) -> bool:
    """Return whether the message folder is on a local disk. False if that cannot be determined."""
    if identify_file_locking_system(home).startswith("local "):
        return True
    try:
        return home.disk.is_on_local_mount(home.path)
    except OSError:
        return False


def format_no_machine_id_error(home: CommHome) -> str:
    """Return the error message for a hub that cannot deliver messages because it has no machine id."""
    return (
        f"this hub has no machine id, so it cannot own the inbox lock record at {home.lock_manager_file_path}: "
        "give this machine a machine id (/etc/machine-id on Linux), then restart the daemon"
    )


def format_foreign_lock_manager_error(home: CommHome, record: InboxLockManagerRecord, own_manager: str) -> str:
    """Return the error for a hub that finds an `inbox-lock-manager` file written by another machine.

    It cannot deliver messages until this is fixed.
    """
    writer = f"machine {record.writer}" if record.writer else "an unknown machine"
    return (
        f"the inbox lock record names {record.manager}, written by {writer}, a different lock manager from this "
        f"hub's {own_manager}: stop every daemon on this comm folder, delete "
        f"{home.lock_manager_file_path}, then start the hub"
    )


def format_lock_manager_mismatch(home: CommHome, record: InboxLockManagerRecord | None, own_manager: str) -> str:
    """Return the error shown when the hub cannot lock inboxes in the agreed way (RT1-23).

    `record` is the `inbox-lock-manager` file, which names the file locking system that all writers must use.
    `own_manager` is the system that this machine uses.
    """
    if own_manager == NO_MANAGER:
        return format_no_machine_id_error(home)
    if record is None:
        return f"no inbox lock record at {home.lock_manager_file_path}: restart this daemon to write it"
    if record.writer and record.writer == _own_machine_id(home):
        return (
            f"this hub's inbox lock is now {own_manager} but its record says {record.manager}: restart this daemon to "
            "re-record it after the remount"
        )
    return format_foreign_lock_manager_error(home, record, own_manager)


def _ensure_lock_manager_is_recorded(home: CommHome, own_manager: str) -> str:
    """Make sure that the `inbox-lock-manager` file names this machine's file locking system, `own_manager`.

    The file is written if it is missing, or if this machine wrote it with another name. A file that another machine
    wrote is never replaced. Returns "" on success, or an error message for the user.
    """
    for _ in range(2):  # retry once if another daemon creates the record between our read and our link
        record = read_lock_manager_record(home)
        if record is None:
            if _write_lock_manager_file(home, own_manager, replace=False):
                return ""
        elif record.manager == own_manager:
            return ""
        elif record.writer and record.writer == _own_machine_id(home):
            _write_lock_manager_file(home, own_manager, replace=True)  # this hub wrote it before a remount
            return ""
        else:
            return format_foreign_lock_manager_error(home, record, own_manager)
    return f"the inbox lock record at {home.lock_manager_file_path} comes and goes; restart this daemon"


def _write_lock_manager_file(home: CommHome, own_manager: str, *, replace: bool) -> bool:
    """Write and flush the `inbox-lock-manager` file, and return whether it was written.

    Unless `replace` is set, a file that another daemon created first is kept, and the result is False.
    """
    disk = home.disk
    suffix = f"{home.procs.machine_id()}.{home.procs.pid()}.{home.procs.next_temp_file_number()}"
    temp_path = f"{home.path}/.inbox-lock-manager.{suffix}"
    text = "".join(f"{line}\n" for line in (own_manager, _own_machine_id(home)) if line)
    try:
        disk.write_new_file(temp_path, os.fsencode(text))
        if replace:
            disk.rename(temp_path, home.lock_manager_file_path)
            return True
        disk.link(temp_path, home.lock_manager_file_path)
    except FileExistsError:
        return False
    finally:
        disk.discard(temp_path)
    return True


def _own_machine_id(home: CommHome) -> str:
    """Return this machine's id for line 2 of `inbox-lock-manager`, or "" (which matches no machine) if it has none."""
    machine = home.procs.machine_id()
    return "" if machine == UNREADABLE_FIELD else machine


def has_server_side_locks(mount: Mount) -> bool:
    """Return whether a lock on this mount excludes other machines: only on NFSv4 with `local_lock=none`."""
    return "local_lock=none" in mount.options and any(option.startswith("vers=4") for option in mount.options)


def _mount_point_contains(point: str, path: str) -> bool:
    return point in {"/", path} or path.startswith(point + "/")


def _unescape_mountinfo_field(field: bytes) -> str:
    """Decode the octal escapes (space, tab, newline, backslash) in a mountinfo field."""
    return os.fsdecode(_ESCAPE.sub(lambda match: bytes([int(match[1], 8) & 0xFF]), field))
