"""A client for the daemon's requests that list, create and destroy rows (docs/reference/socket.md).

Each function sends one request. Refusals are reported in the daemon's words. If a request that changes something gets
no answer, its outcome is reported as unknown. Authorization is up to the caller.
"""

from __future__ import annotations

from sot_tui.base.jsonline import text_at
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.wire import client as wire, endpoints

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context
    from sot_tui.wire.client import Caller

READY = "ready"
"""The only phase in which a row accepts input."""
OVER = frozenset({"ending", "ended_no_respawn", "terminal", "foreign"})
"""The phases from which a row will never become ready."""
ENDED = frozenset({"ended_no_respawn", "terminal"})
"""The phases in which a row's folder is free for a new agent."""
INPUT_SECS = 20.0
"""The timeout for a request that types a line. The daemon may take 18 seconds."""
DESTROY_SECS = 35.0
"""The timeout for destroying a row. The agent may take 20 seconds to exit, and the registry lock 10."""
NO_DAEMON = "no sotd daemon found (`sotd run` is one, and so is an open dashboard)"
SIDE_SHELL = ".shell"
"""The id suffix of a side shell, which runs next to an agent. All other row ids end in a number."""
NO_HANDLE = "a shell beside an agent has no handle; for a second agent in this project, run: sot-tui worktree-new NAME"
POLL_SECS = 1.0
"""The interval between checks on a starting row."""


class Daemon(NamedTuple):
    """The address, caller identity and timeout for requests to a daemon."""

    home: Home
    endpoint: str
    asker: Caller
    seconds: float
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class Row(NamedTuple):
    id: str
    slug: str
    label: str
    root: str
    phase: str
    handle: str
    """The handle that the row declared, or else the one it was created with; empty if it has none."""
    agent: str = ""
    """The daemon's name for the agent in the row."""


class NotDone(NamedTuple):
    """A daemon request that failed, or whose outcome is unknown."""

    why: str
    unknown: bool = False
    """Whether the request may have been carried out anyway."""


def daemon_of(home: Home, environ: Mapping[str, str], context: Context, explicit: str = "") -> Daemon | NotDone:
    """Locate this machine's daemon, or the one at an explicit endpoint."""
    lookup = endpoints.of_this_box(home, environ, explicit)
    if not lookup.endpoint:
        return NotDone("; ".join((*lookup.notes, NO_DAEMON)))
    asker = wire.caller(environ, context.host, context.name, home.path)
    return Daemon(home, lookup.endpoint, asker, wire.window(environ), lookup.notes)


def host_of(daemon: Daemon) -> str | NotDone:
    """Return the host name that the daemon declares."""
    response = _asked(daemon, "version.query", {})
    if isinstance(response, NotDone):
        return response
    daemon_info = response.get("daemon")
    host = daemon_info.get("host") if isinstance(daemon_info, dict) else None
    return host if isinstance(host, str) and host else NotDone("the daemon does not say which box it runs on")


def takes_arguments(daemon: Daemon) -> bool:
    """Return whether the daemon passes extra arguments to an agent. An older one would silently ignore them."""
    response = _asked(daemon, "version.query", {})
    daemon_info = None if isinstance(response, NotDone) else response.get("daemon")
    return isinstance(daemon_info, dict) and daemon_info.get("row_arguments") is True


def listed(daemon: Daemon) -> list[Row] | NotDone:
    response = _asked(daemon, "workspace.list", {})
    if isinstance(response, NotDone):
        return response
    rows = response.get("workspaces")
    if not isinstance(rows, list) or not all(isinstance(row, dict) and text_at(row, "workspace_id") for row in rows):
        return NotDone("the daemon's list of rows could not be read")
    return [
        Row(
            text_at(row, "workspace_id"),
            text_at(row, "slug"),
            text_at(row, "label"),
            text_at(row, "project_root"),
            text_at(row, "phase"),
            text_at(row, "agent_handle") or text_at(row, "agent_name"),
            text_at(row, "agent"),
        )
        for row in rows
    ]


def create(daemon: Daemon, request: Mapping[str, Any]) -> str | NotDone:
    """Create a row and return its id."""
    timeout = max(daemon.seconds, DESTROY_SECS) if request.get("replace_ended") else daemon.seconds
    return _changed(daemon._replace(seconds=timeout), "workspace.create", request)


def destroy(daemon: Daemon, row: str) -> str | NotDone:
    """Stop a row's agent, remove the row, and return its id."""
    with_long_timeout = daemon._replace(seconds=max(daemon.seconds, DESTROY_SECS))
    return _changed(with_long_timeout, "workspace.destroy", {"workspace_id": row})


def until_ready(daemon: Daemon, row: str, timeout: float) -> NotDone | None:
    """Wait until a row is ready. Returns None on success, or the failure."""
    clock = daemon.home.clock
    deadline = clock.monotonic() + timeout
    while True:
        rows = listed(daemon)
        if isinstance(rows, NotDone):
            return rows
        phase = next((candidate.phase for candidate in rows if candidate.id == row), None)
        if phase == READY:
            return None
        if phase is None:
            return NotDone("the daemon does not list it any more")
        if phase in OVER:
            return NotDone(f"it will not become ready (phase: {phase})")
        remaining = deadline - clock.monotonic()
        if remaining <= 0:
            return NotDone(f"it was not ready within {timeout:g}s (phase: {phase or 'not said'})")
        clock.sleep(min(POLL_SECS, remaining))


def type_line(daemon: Daemon, row: str, line: str, origin: str) -> str | NotDone:
    """Type a line into a row and press Enter. Returns the daemon's report of whether Enter was sent."""
    import base64  # noqa: PLC0415  (only needed here)

    data = base64.b64encode(line.encode("utf-8", "replace")).decode()
    request = {"workspace_id": row, "data_b64": data, "enter": True, "origin": origin}
    response = _asked(daemon._replace(seconds=max(daemon.seconds, INPUT_SECS)), "pty.input", request)
    if isinstance(response, NotDone):
        return response
    return text_at(response, "enter") if response.get("ok") is True else NotDone(wire.neither(response), unknown=True)


def send_prompt(daemon: Daemon, row: str, text: str, prompt_id: str) -> NotDone | None:
    """Queue the user's first task for a row's agent. Returns None on success, or the failure."""
    fields = {"to": f"row:{row}", "text": text, "id": prompt_id, "first_task": True}
    request = {"command": "send_prompt", "fields": fields}
    response = _asked(daemon._replace(seconds=max(daemon.seconds, INPUT_SECS)), "tui.do", request)
    if isinstance(response, NotDone):
        return response
    outcome = response.get("outcome")
    if not isinstance(outcome, dict):
        return NotDone(wire.neither(response), unknown=True)
    return None if outcome.get("good") is True else NotDone(text_at(outcome, "sentence"))


def _changed(daemon: Daemon, op: str, request: Mapping[str, Any]) -> str | NotDone:
    """Send a request that returns a row id on success."""
    response = _asked(daemon, op, request)
    if isinstance(response, NotDone):
        return response
    return text_at(response, "workspace_id") or NotDone(wire.neither(response), unknown=True)


def _asked(daemon: Daemon, op: str, request: Mapping[str, Any]) -> dict[str, Any] | NotDone:
    answer = wire.ask(daemon.home.clock, daemon.endpoint, daemon.asker, op, request, daemon.seconds)
    if isinstance(answer, wire.NoAnswer):
        return NotDone(answer.why, unknown=not answer.unsent)
    return NotDone(answer.error) if answer.error else answer.payload
