"""Reads information about other processes from /proc. Results are empty if /proc or the process is missing."""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

ADOPTER = "sot-row:"
"""The process name prefix of a capsule that adopts orphans. Its agent's pid follows; other children are adopted."""
ROW_VARIABLE = "SOT_WORKSPACE_ID"

_MOST_ANCESTORS = 64
_MOST_BYTES = 1 << 20


def all_pids() -> list[int]:
    try:
        return [int(name) for name in os.listdir("/proc") if name.isdecimal()]
    except OSError:
        return []


def words_of(pid: int) -> list[str]:
    return [arg for arg in _read(pid, "cmdline").split("\0") if arg]


def variables_of(pid: int, names: Collection[str]) -> dict[str, str]:
    """Return only the named environment variables of a process, because the others may hold secrets."""
    return {name: value for name, value in environment_of(pid, "replace").items() if name in names}


def environment_of(pid: int, errors: str = "surrogateescape") -> dict[str, str]:
    """Return the whole environment that a process started with, secrets included."""
    pairs = (pair.partition("=") for pair in _read(pid, "environ", errors).split("\0"))
    return {name: value for name, _, value in pairs if name}


def folder_of(pid: int) -> str:
    return _target(pid, "cwd")


def terminal_of(pid: int) -> str:
    """Return the terminal on a process's stdin, such as `pts/3`."""
    path = _target(pid, "fd/0")
    return path.removeprefix("/dev/") if path.startswith(("/dev/pts/", "/dev/tty")) else ""


def controlling_terminal(pid: int) -> str:
    """Return the pseudo-terminal or console of a process's session. Redirecting its input does not change that."""
    fields = _read(pid, "stat").rpartition(")")[2].split()
    device = int(fields[4]) & 0xFFFFFFFF if len(fields) > 4 else 0
    return {136: f"pts/{os.minor(device)}", 4: f"tty{os.minor(device)}"}.get(os.major(device), "")


def above(pid: int) -> Iterator[int]:
    """Yield a process's ancestors, nearest first. Stops at a capsule that only adopted it as an orphan."""
    parent = _status(pid)[1]
    for _ in range(_MOST_ANCESTORS):
        if not parent:
            return
        name, grandparent = _status(parent)
        if has_adopted(name, pid):
            return
        yield parent
        pid, parent = parent, grandparent


def has_adopted(name: str, child: int) -> bool:
    """Return whether the parent called `name` is a capsule that adopted `child`, rather than starting it."""
    return name.startswith(ADOPTER) and name != f"{ADOPTER}{child}"


def row_of(pid: int) -> str | None:
    """Return the id of the row in which a process started, even if it has since detached; None if unknown."""
    env_row_id = variables_of(pid, [ROW_VARIABLE]).get(ROW_VARIABLE, "")
    for _ in range(_MOST_ANCESTORS + 1):
        argv, parent = words_of(pid), _status(pid)[1]
        if argv and os.path.basename(argv[0]) == "sot-capsule":
            return next((os.path.basename(arg) for arg in argv[1:] if arg.startswith("/")), None)
        if parent is None:
            break
        if not parent:
            return env_row_id
        pid = parent
    return env_row_id or None


def is_stopped(pid: int) -> bool:
    """Return whether a process is known to be stopped by a signal, such as SIGSTOP."""
    return _read(pid, "stat").rpartition(")")[2].split()[:1] == ["T"]


def crowding(holders: Sequence[int], newcomer: int) -> int | None:
    """Choose a connection to evict from a full server, given each connection's pid; None to evict none.

    Returns the index of the last connection of the busiest process, if that process holds over an eighth of them and at
    least two more than the newcomer.
    """
    busiest = max(set(holders), key=holders.count)
    if holders.count(busiest) <= max(len(holders) // 8, holders.count(newcomer) + 1):
        return None
    return max(index for index, pid in enumerate(holders) if pid == busiest)


def _status(pid: int) -> tuple[str, int | None]:
    """Return a process's name and its parent's pid."""
    head, _, rest = _read(pid, "stat").rpartition(")")
    fields = rest.split()
    return head.partition("(")[2], int(fields[1]) if len(fields) > 1 else None


def _read(pid: int, name: str, errors: str = "replace") -> str:
    try:
        with open(f"/proc/{pid}/{name}", "rb") as file:
            return file.read(_MOST_BYTES).decode("utf-8", errors)
    except OSError:
        return ""


def _target(pid: int, name: str) -> str:
    try:
        return os.readlink(b"/proc/%d/%s" % (pid, name.encode())).decode("utf-8", "replace")
    except OSError:
        return ""
