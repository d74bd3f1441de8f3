"""Switches to the tmux pane in which a session runs, and says which keys lead back.

Pane ids and sockets come from other processes' environments, so they may be stale, inherited or forged. They are
validated, and the pane must really contain the session.
"""

import os
import re
import stat
from collections.abc import Mapping, Sequence

from sot_tui.agents.sessions.tmux_panes import TIMEOUT_SECS, parse_tmux_socket
from sot_tui.base import processes, runner
lazy from sot_tui.agents.sessions.session import Session

_HINT_MILLISECONDS = 3000
_PREFIX_BINDING = re.compile(r"bind-key +(?:-r +)?-T +prefix +\\?(?P<key>\S+) +(?P<command>.+)")
"""A line of tmux's key list, such as `bind-key -T prefix d detach-client`."""


class TmuxError(Exception):
    """The pane cannot be reached. The message says why."""


def has_pane(session: Session) -> bool:
    """Return whether a session has a well-formed tmux pane id and socket path."""
    socket = session.tmux_socket
    return bool(re.fullmatch(r"%[0-9]{1,9}", session.pane)) and socket.startswith("/") and socket.isprintable()


def build_tmux_attach_command(session: Session) -> list[str]:
    """Return the command that attaches a terminal to a session's pane."""
    return ["tmux", "-S", session.tmux_socket, "attach", "-t", session.pane]


def is_in_same_tmux_server(session: Session, environ: Mapping[str, str]) -> bool:
    """Return whether a process with this environment runs in the session's tmux server."""
    socket = parse_tmux_socket(environ.get("TMUX", ""))
    return bool(socket) and os.path.realpath(socket) == os.path.realpath(session.tmux_socket)


def select_pane(session: Session) -> None:
    """Make a session's pane the current one of its tmux session; raises TmuxError."""
    _verify_pane_has_session(session)
    _run_tmux(session, "select-window", "-t", session.pane, ";", "select-pane", "-Z", "-t", session.pane)


def switch_client(session: Session, then: Sequence[str] = ()) -> None:
    """Switch the tmux client that shows this process to a session's pane; raises TmuxError.

    `then` holds further arguments for tmux, from `build_return_hint_arguments`.
    """
    _run_tmux(session, "switch-client", "-Z", "-t", session.pane, *then)


def build_return_hint_arguments(session: Session, environ: Mapping[str, str]) -> list[str]:
    """Return the arguments to append to a tmux command so that it displays, say, "C-b L returns to sot-tui".

    The keys are the user's own bindings. The result is empty if no key leads back, or if tmux cannot display a message
    long enough to read it (before 3.2). `environ` is the dashboard's.
    """
    try:
        command = _choose_return_command(session, environ)
        prefix = _expand_format(session, session.pane, "#{prefix}")
        bindings = map(_PREFIX_BINDING.fullmatch, _run_tmux(session, "list-keys", "-T", "prefix").splitlines())
        can_set_delay = "-d " in _run_tmux(session, "list-commands", "display-message")
    except TmuxError:
        return []
    key = next((binding["key"] for binding in bindings if binding and binding["command"] == command), "")
    if not key or prefix == "None" or not can_set_delay:
        return []
    keys = f"{prefix} {key}".replace("#", "##").replace("%", "%%")  # tmux expands both in a message
    return [";", "display-message", "-d", str(_HINT_MILLISECONDS), f"{keys} returns to sot-tui"]


def _choose_return_command(session: Session, environ: Mapping[str, str]) -> str:
    """Return the tmux command that leads from a session's pane to the dashboard. There is none for a popup."""
    if not environ.get("TMUX"):
        return "detach-client"
    dashboard_pane = environ.get("TMUX_PANE")
    if not dashboard_pane:
        return ""

    def panes_differ_in(variable: str) -> bool:
        return _expand_format(session, session.pane, variable) != _expand_format(session, dashboard_pane, variable)

    if panes_differ_in("#{session_id}"):
        return "switch-client -l"
    return "last-window" if panes_differ_in("#{window_id}") else "last-pane"


def _expand_format(session: Session, pane: str, tmux_format: str) -> str:
    return _run_tmux(session, "display-message", "-p", "-t", pane, tmux_format).strip()


def _verify_pane_has_session(session: Session) -> None:
    if not has_pane(session):
        raise TmuxError("its tmux pane is not known")
    try:
        status = os.stat(session.tmux_socket)
    except OSError as error:
        raise TmuxError("its tmux server is gone") from error
    if not stat.S_ISSOCK(status.st_mode) or status.st_uid != os.getuid():
        raise TmuxError("its tmux server is not yours")
    reply = _expand_format(session, session.pane, "#{pane_id} #{pane_pid} #{pane_tty}")
    # Padded, in case tmux prints fewer fields.
    pane, pid, terminal = [*reply.split(), "", "", ""][:3]
    runs_in_pane = True  # without the session's pid, there is nothing to compare
    if session.pid:
        runs_in_pane = pid in {str(other) for other in (session.pid, *processes.iter_ancestors(session.pid))}
    if pane != session.pane or not (terminal == f"/dev/{session.terminal}" or runs_in_pane):
        raise TmuxError("it is not in that tmux pane any more")


def _run_tmux(session: Session, *args: str) -> str:
    try:
        result = runner.run_program(["tmux", "-S", session.tmux_socket, *args], TIMEOUT_SECS)
    except TimeoutError as error:
        raise TmuxError("tmux does not answer") from error
    except OSError as error:
        raise TmuxError(f"tmux could not be started: {error.strerror}") from error
    if result.code:
        raise TmuxError(f"tmux says: {result.stderr.decode(errors='replace').strip()[:200]}")
    return result.stdout.decode(errors="replace")
