"""What /proc says of other processes. Where there is none, or a process is gone, every answer is empty."""

from __future__ import annotations

import os

from sot_tui.base.light import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

_MOST_ANCESTORS = 64
_MOST_BYTES = 1 << 20


def all_pids() -> list[int]:
    """Return every process there is."""
    try:
        return [int(name) for name in os.listdir("/proc") if name.isdecimal()]
    except OSError:
        return []


def words_of(pid: int) -> list[str]:
    """Return a process's command line."""
    return [word for word in _read(pid, "cmdline").split("\0") if word]


def variables_of(pid: int, names: Collection[str]) -> dict[str, str]:
    """Return some variables of a process, and never the others: they hold its secrets."""
    pairs = (pair.partition("=") for pair in _read(pid, "environ").split("\0"))
    return {name: value for name, _, value in pairs if name and name in names}


def folder_of(pid: int) -> str:
    """Return the folder that a process works in."""
    return _target(pid, "cwd")


def terminal_of(pid: int) -> str:
    """Return the terminal that a process reads from, like `pts/3`."""
    path = _target(pid, "fd/0")
    return path.removeprefix("/dev/") if path.startswith(("/dev/pts/", "/dev/tty")) else ""


def above(pid: int) -> Iterator[int]:
    """Yield a process's ancestors, the nearest first."""
    for _ in range(_MOST_ANCESTORS):
        fields = _read(pid, "stat").rpartition(")")[2].split()
        if len(fields) < 2 or fields[1] == "0":
            return
        pid = int(fields[1])
        yield pid


def _read(pid: int, name: str) -> str:
    try:
        with open(f"/proc/{pid}/{name}", "rb") as file:
            return file.read(_MOST_BYTES).decode("utf-8", "replace")
    except OSError:
        return ""


def _target(pid: int, name: str) -> str:
    try:
        return os.readlink(b"/proc/%d/%s" % (pid, name.encode())).decode("utf-8", "replace")
    except OSError:
        return ""
