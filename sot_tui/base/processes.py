"""What /proc says of other processes. Where there is none, or a process is gone, every answer is empty."""

from __future__ import annotations

import os

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

ADOPTER = "sot-row:"
"""With its agent's pid, the kernel's name for a capsule that adopts orphans: each other child of it is one."""
ROW_VARIABLE = "SOT_WORKSPACE_ID"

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
    return {name: value for name, value in environment_of(pid, "replace").items() if name in names}


def environment_of(pid: int, errors: str = "surrogateescape") -> dict[str, str]:
    """Return the whole environment that a process started with, secrets included."""
    pairs = (pair.partition("=") for pair in _read(pid, "environ", errors).split("\0"))
    return {name: value for name, _, value in pairs if name}


def folder_of(pid: int) -> str:
    """Return the folder that a process works in."""
    return _target(pid, "cwd")


def terminal_of(pid: int) -> str:
    """Return the terminal that a process reads from, like `pts/3`."""
    path = _target(pid, "fd/0")
    return path.removeprefix("/dev/") if path.startswith(("/dev/pts/", "/dev/tty")) else ""


def controlling_terminal(pid: int) -> str:
    """Return the pseudo-terminal or console of a process's session. Redirecting its input does not change that."""
    fields = _read(pid, "stat").rpartition(")")[2].split()
    device = int(fields[4]) & 0xFFFFFFFF if len(fields) > 4 else 0
    return {136: f"pts/{os.minor(device)}", 4: f"tty{os.minor(device)}"}.get(os.major(device), "")


def above(pid: int) -> Iterator[int]:
    """Yield a process's ancestors, the nearest first; a capsule that has only adopted it is none."""
    parent = _status(pid)[1]
    for _ in range(_MOST_ANCESTORS):
        if not parent:
            return
        name, following = _status(parent)
        if has_adopted(name, pid):
            return
        yield parent
        pid, parent = parent, following


def has_adopted(name: str, child: int) -> bool:
    """Tell whether a parent of this name is a capsule, and `child` is not its agent."""
    return name.startswith(ADOPTER) and name != f"{ADOPTER}{child}"


def row_of(pid: int) -> str | None:
    """Return the row that a process came from, even if it let go of its parent; None when that cannot be read."""
    named = variables_of(pid, [ROW_VARIABLE]).get(ROW_VARIABLE, "")
    for _ in range(_MOST_ANCESTORS + 1):
        words, parent = words_of(pid), _status(pid)[1]
        if words and os.path.basename(words[0]) == "sot-capsule":
            return next((os.path.basename(word) for word in words[1:] if word.startswith("/")), None)
        if parent is None:
            break
        if not parent:
            return named
        pid = parent
    return named or None


def is_stopped(pid: int) -> bool:
    """Tell whether a process is known to be stopped by a signal, such as SIGSTOP."""
    return _read(pid, "stat").rpartition(")")[2].split()[:1] == ["T"]


def crowding(holders: Sequence[int], newcomer: int) -> int | None:
    """Return which place of a full socket goes to a newcomer: the last of a process with over an eighth of them."""
    most = max(set(holders), key=holders.count)
    if holders.count(most) <= max(len(holders) // 8, holders.count(newcomer) + 1):
        return None
    return max(place for place, pid in enumerate(holders) if pid == most)


def _status(pid: int) -> tuple[str, int | None]:
    """Return the kernel's name for a process, and its parent."""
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
