"""Parses /proc/locks, the kernel's table of file locks. Does no I/O."""

from sot_tui.base.records import Record

_FIELD_COUNT = 7
"""The fields after the entry number and waiter mark: kind, mode, access, pid, file, range start and range end."""

_WAITER_MARK = "->"


class KernelLockEntry(Record):
    """One line of /proc/locks."""

    kind: str
    """`FLOCK` for flock(2); others are `POSIX`, `OFDLCK`, `LEASE`."""
    exclusive: bool
    """Whether the lock is exclusive."""
    pid: int
    """The owner's pid, or -1 for a kind of lock that belongs to no process."""
    device: tuple[int, int]
    """The major and minor number of the file's device."""
    inode: int
    waiting: bool
    """Whether the process is still waiting for the lock."""


def parse_proc_locks(text: bytes) -> tuple[KernelLockEntry, ...]:
    """Parse the contents of /proc/locks, skipping malformed lines."""
    locks = []
    for line in text.decode("ascii", "replace").split("\n"):
        fields = line.split()[1:]
        waiting = fields[:1] == [_WAITER_MARK]
        if waiting:
            fields = fields[1:]
        if len(fields) < _FIELD_COUNT:
            continue
        kind, _, access, pid, file = fields[:5]
        file_id = _parse_device_and_inode(file)
        if file_id is not None and access in {"READ", "WRITE"} and pid.removeprefix("-").isdecimal():
            major, minor, inode = file_id
            locks.append(KernelLockEntry(kind, access == "WRITE", int(pid), (major, minor), inode, waiting))
    return tuple(locks)


def _parse_device_and_inode(file: str) -> tuple[int, int, int] | None:
    """Parse `fe:00:1234` into major, minor and inode. The device numbers are hexadecimal; the inode is decimal."""
    parts = file.split(":")
    if len(parts) != 3:
        return None  # the kernel prints `<none>:0` for a file that it cannot identify
    major, minor, inode = parts
    try:
        return int(major, 16), int(minor, 16), int(inode)
    except ValueError:
        return None
