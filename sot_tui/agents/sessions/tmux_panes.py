"""Read-only queries to a tmux server for a pane's location, contents and focus."""

from collections.abc import Mapping

from sot_tui.base import runner
from sot_tui.base.program import NO_PROGRAMS_VARIABLE
from sot_tui.base.records import Record

TIMEOUT_SECS = 2.0

_PANE = "#{pane_id} #{pane_tty} #{?automatic-rename,#{session_name}:#{window_index},#{window_index}:#{window_name}}"


class TmuxPane(Record):
    terminal: str
    """Such as `pts/3`."""
    window: str
    """`2:api` for a window that the user has named, otherwise the session and index, such as `work:2`."""


def parse_tmux_socket(variable: str) -> str:
    """Return the server's socket from the value of `$TMUX`."""
    path = variable.rsplit(",", 2)[0]
    return path if path.startswith("/") else ""


def list_panes(socket: str, environ: Mapping[str, str]) -> dict[str, TmuxPane]:
    """Return a tmux server's panes by id, or {} if it does not respond."""
    rows = (line.split(" ", 2) for line in _run_tmux(socket, environ, "list-panes", "-a", "-F", _PANE))
    return {row[0]: TmuxPane(row[1].removeprefix("/dev/"), row[2]) for row in rows if len(row) == 3}


def focused_pane_ids(socket: str, environ: Mapping[str, str]) -> set[str]:
    """Return the ids of the active panes of tmux clients whose terminal has focus."""
    rows = (
        line.partition(" ") for line in _run_tmux(socket, environ, "list-clients", "-F", "#{pane_id} #{client_flags}")
    )
    return {pane for pane, _, flags in rows if "focused" in flags.split(",") and "control-mode" not in flags}


def capture_pane_text(socket: str, pane: str, environ: Mapping[str, str]) -> str:
    """Return the text that a pane shows; empty if the server does not answer."""
    return "\n".join(_run_tmux(socket, environ, "capture-pane", "-p", "-J", "-t", pane)).strip()


def capture_pane_lines(socket: str, pane: str, environ: Mapping[str, str]) -> tuple[int, list[str]]:
    """Return a pane's width and its visible lines; no lines if the server does not answer."""
    command = ("display-message", "-p", "-t", pane, "#{pane_width}", ";", "capture-pane", "-p", "-t", pane)
    width, *lines = _run_tmux(socket, environ, *command)
    return (int(width), lines) if width.isdecimal() else (0, [])


def _run_tmux(socket: str, environ: Mapping[str, str], *command: str) -> list[str]:
    if environ.get(NO_PROGRAMS_VARIABLE):  # the socket is another process's choice, and a server can command its client
        return [""]
    return runner.run_and_capture_stdout(["tmux", "-u", "-S", socket, *command], TIMEOUT_SECS, env=environ).split("\n")
