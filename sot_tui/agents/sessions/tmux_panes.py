"""Read-only queries to a tmux server for a pane's location, contents and focus."""

from __future__ import annotations

from sot_tui.base import runner
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

TIMEOUT_SECS = 2.0

_PANE = "#{pane_id} #{pane_tty} #{?automatic-rename,#{session_name}:#{window_index},#{window_index}:#{window_name}}"


class Pane(NamedTuple):
    terminal: str
    """Such as `pts/3`."""
    window: str
    """`2:api` for a window that the user has named, otherwise the session and index, such as `work:2`."""


def socket_in(variable: str) -> str:
    """Return the server's socket from the value of `$TMUX`."""
    path = variable.rsplit(",", 2)[0]
    return path if path.startswith("/") else ""


def panes(socket: str, environ: Mapping[str, str]) -> dict[str, Pane]:
    """Return a tmux server's panes by id, or {} if it does not respond."""
    rows = (line.split(" ", 2) for line in _ask(socket, environ, "list-panes", "-a", "-F", _PANE))
    return {row[0]: Pane(row[1].removeprefix("/dev/"), row[2]) for row in rows if row[2:]}


def focused(socket: str, environ: Mapping[str, str]) -> set[str]:
    """Return the ids of the active panes of tmux clients whose terminal has focus."""
    rows = (line.partition(" ") for line in _ask(socket, environ, "list-clients", "-F", "#{pane_id} #{client_flags}"))
    return {pane for pane, _, flags in rows if "focused" in flags.split(",") and "control-mode" not in flags}


def screen(socket: str, pane: str, environ: Mapping[str, str]) -> str:
    """Return the text that a pane shows; empty if the server does not answer."""
    return "\n".join(_ask(socket, environ, "capture-pane", "-p", "-J", "-t", pane)).strip()


def capture(socket: str, pane: str, environ: Mapping[str, str]) -> tuple[int, list[str]]:
    """Return a pane's width and its visible lines; no lines if the server does not answer."""
    command = ("display-message", "-p", "-t", pane, "#{pane_width}", ";", "capture-pane", "-p", "-t", pane)
    width, *lines = _ask(socket, environ, *command)
    return (int(width), lines) if width.isdecimal() else (0, [])


def _ask(socket: str, environ: Mapping[str, str], *command: str) -> list[str]:
    return runner.output_of(["tmux", "-u", "-S", socket, *command], TIMEOUT_SECS, env=environ).split("\n")
