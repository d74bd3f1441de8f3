"""The kernel's table of file locks, /proc/locks, as values. Pure."""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple

_FIELDS = 7
"""After its number and the mark of a waiter: kind, mode, access, pid, file, and the two ends of what is locked."""

_WAITS = "->"


class Listed(NamedTuple):
    """One line of /proc/locks."""

    kind: str
    """`FLOCK` for flock(2); others are `POSIX`, `OFDLCK`, `LEASE`."""
    writes: bool
    """Whether it keeps everybody else out."""
    pid: int
    """Who took it; -1 for a kind that belongs to no process."""
    device: tuple[int, int]
    """Major and minor number of the device the file lies on."""
    inode: int
    waits: bool
    """Whether it is not held but waited for."""


def parse(text: bytes) -> tuple[Listed, ...]:
    """Return the locks that /proc/locks lists, in its order; a line of another shape is left out."""
    found = []
    for line in text.decode("ascii", "replace").split("\n"):
        fields = line.split()[1:]
        waits = fields[:1] == [_WAITS]
        if waits:
            fields = fields[1:]
        if len(fields) < _FIELDS:
            continue
        kind, _, access, pid, file = fields[:5]
        place = _place(file)
        if place is not None and access in {"READ", "WRITE"} and pid.removeprefix("-").isdecimal():
            found.append(Listed(kind, access == "WRITE", int(pid), (place[0], place[1]), place[2], waits))
    return tuple(found)


def _place(file: str) -> tuple[int, int, int] | None:
    """Return the device and inode of `fe:00:1234`; the device is hexadecimal, the inode is not."""
    parts = file.split(":")
    if len(parts) != 3:
        return None  # the kernel says `<none>:0` of a file that it cannot name
    try:
        return int(parts[0], 16), int(parts[1], 16), int(parts[2])
    except ValueError:
        return None
