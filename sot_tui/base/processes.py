"""Reads information about other processes from /proc. Results are empty if /proc or the process is missing."""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

SUBREAPER_NAME_PREFIX = "sot-row:"
"""The process name prefix of a capsule that adopts orphans. Its agent's pid follows; other children are adopted."""
ROW_VARIABLE = "SOT_WORKSPACE_ID"

_MAX_ANCESTORS = 64
_MAX_READ_BYTES = 1 << 20


def all_pids() -> list[int]:
    try:
        return [int(name) for name in os.listdir("/proc") if name.isdecimal()]
    except OSError:
        return []


def read_cmdline(pid: int) -> list[str]:
    return [arg for arg in _read_proc_file(pid, "cmdline").split("\0") if arg]


def read_env_vars(pid: int, names: Collection[str]) -> dict[str, str]:
    """Return only the named environment variables of a process, because the others may hold secrets."""
    return {name: value for name, value in read_environment(pid, "replace").items() if name in names}


def read_environment(pid: int, errors: str = "surrogateescape") -> dict[str, str]:
    """Return the whole environment that a process started with, secrets included."""
    pairs = (pair.partition("=") for pair in _read_proc_file(pid, "environ", errors).split("\0"))
    return {name: value for name, _, value in pairs if name}


def read_cwd(pid: int) -> str:
    return _read_proc_link(pid, "cwd")


def read_stdin_terminal(pid: int) -> str:
    """Return the terminal on a process's stdin, such as `pts/3`."""
    path = _read_proc_link(pid, "fd/0")
    return path.removeprefix("/dev/") if path.startswith(("/dev/pts/", "/dev/tty")) else ""


def controlling_terminal(pid: int) -> str:
    """Return the pseudo-terminal or console of a process's session. Redirecting its input does not change that."""
    fields = _read_proc_file(pid, "stat").rpartition(")")[2].split()
    device = int(fields[4]) & 0xFFFFFFFF if len(fields) > 4 else 0
    return {136: f"pts/{os.minor(device)}", 4: f"tty{os.minor(device)}"}.get(os.major(device), "")


def iter_ancestors(pid: int) -> Iterator[int]:
    """Yield a process's ancestors, nearest first.

    Stops at an agent terminal's host process (capsule) that only adopted it as an orphan.
    """
    parent = _read_name_and_parent(pid)[1]
    for _ in range(_MAX_ANCESTORS):
        if not parent:
            return
        name, grandparent = _read_name_and_parent(parent)
        if is_adopted_orphan(name, pid):
            return
        yield parent
        pid, parent = parent, grandparent


def is_adopted_orphan(name: str, child: int) -> bool:
    """Return whether `child` is an orphan adopted by an agent terminal's host process (capsule).

    `name` is the parent's process name.
    """
    return name.startswith(SUBREAPER_NAME_PREFIX) and name != f"{SUBREAPER_NAME_PREFIX}{child}"


def find_row_id(pid: int) -> str | None:
    """Return the id of the agent terminal (row) a process started in, even if it has detached; None if unknown."""
    env_row_id = read_env_vars(pid, [ROW_VARIABLE]).get(ROW_VARIABLE, "")
    for _ in range(_MAX_ANCESTORS + 1):
        argv, parent = read_cmdline(pid), _read_name_and_parent(pid)[1]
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
    return _read_proc_file(pid, "stat").rpartition(")")[2].split()[:1] == ["T"]


def choose_connection_to_evict(holders: Sequence[int], newcomer: int) -> int | None:
    """Choose a connection to evict from a full server, given each connection's pid; None to evict none.

    Returns the index of the last connection of the busiest process, if that process holds over an eighth of them and at
    least two more than the newcomer.
    """
    busiest = max(set(holders), key=holders.count)
    if holders.count(busiest) <= max(len(holders) // 8, holders.count(newcomer) + 1):
        return None
    return max(index for index, pid in enumerate(holders) if pid == busiest)


def _read_name_and_parent(pid: int) -> tuple[str, int | None]:
    """Return a process's name and its parent's pid."""
    head, _, rest = _read_proc_file(pid, "stat").rpartition(")")
    fields = rest.split()
    return head.partition("(")[2], int(fields[1]) if len(fields) > 1 else None


def _read_proc_file(pid: int, name: str, errors: str = "replace") -> str:
    try:
        with open(f"/proc/{pid}/{name}", "rb") as file:
            return file.read(_MAX_READ_BYTES).decode("utf-8", errors)
    except OSError:
        return ""


def _read_proc_link(pid: int, name: str) -> str:
    try:
        return os.readlink(b"/proc/%d/%s" % (pid, name.encode())).decode("utf-8", "replace")
    except OSError:
        return ""
