"""A client for the daemon's requests that list, create and destroy agent terminals (rows).

Each function sends one request (docs/reference/socket.md). A refusal is reported with the daemon's own message. If a
request that changes something gets no answer, its outcome is reported as unknown. Authorization is up to the caller.
"""

from __future__ import annotations

from sot_tui.base.jsonline import get_str
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize_line
from sot_tui.wire import client as wire, endpoints

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.comm.home import CommHome
    from sot_tui.session.identity import SessionIdentity
    from sot_tui.wire.client import ClientIdentity

READY = "ready"
"""The only phase in which a row accepts input."""
FINAL_PHASES = frozenset({"ending", "ended_no_respawn", "terminal", "foreign"})
"""The phases from which a row will never become ready."""
ENDED_PHASES = frozenset({"ended_no_respawn", "terminal"})
"""The phases in which a row's folder is free for a new agent."""
INPUT_SECS = 20.0
"""The timeout for a request that types a line. The daemon may take 18 seconds."""
DESTROY_SECS = 35.0
"""The timeout for destroying a row. The agent may take 20 seconds to exit, and the registry lock 10."""
NO_DAEMON = "no sotd daemon found (`sotd run` is one, and so is an open dashboard)"
SIDE_SHELL_SUFFIX = ".shell"
"""The id suffix of a side shell, which runs next to an agent. All other row ids end in a number."""
SIDE_SHELL_HAS_NO_HANDLE = (
    "a shell beside an agent has no address; for a second agent in this project, run: sot-tui worktree-new NAME"
)
POLL_SECS = 1.0
"""The interval between checks on a starting row."""


class DaemonRequestSettings(NamedTuple):
    """What is needed to send requests to a daemon: its endpoint, the caller's identity and a timeout."""

    home: CommHome
    endpoint: str
    caller: ClientIdentity
    timeout: float
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class DaemonTerminalInfo(NamedTuple):
    id: str
    slug: str
    label: str
    root: str
    phase: str
    handle: str
    """The handle that the row declared, or else the one it was created with; empty if it has none."""
    agent: str = ""
    """The daemon's name for the agent in the row."""


class TerminalRequestFailure(NamedTuple):
    """A daemon request that failed, or whose outcome is unknown."""

    reason: str
    outcome_unknown: bool = False
    """Whether the request may have been carried out anyway."""
    is_unknown_op: bool = False
    is_handle_taken: bool = False


def find_daemon(
    home: CommHome, environ: Mapping[str, str], context: SessionIdentity, explicit: str = ""
) -> DaemonRequestSettings | TerminalRequestFailure:
    """Locate this machine's daemon, or the one at an explicit endpoint."""
    lookup = endpoints.find_local_daemon(home, environ, explicit)
    if not lookup.endpoint:
        return TerminalRequestFailure("; ".join((*lookup.warnings, NO_DAEMON)))
    asker = wire.build_client_identity(environ, context.host, context.name, home.path)
    return DaemonRequestSettings(home, lookup.endpoint, asker, wire.read_response_timeout(environ), lookup.warnings)


def query_daemon_host_name(daemon: DaemonRequestSettings) -> str | TerminalRequestFailure:
    """Ask a daemon for the name of the machine that it runs on."""
    response = _send_daemon_request(daemon, "version.query", {})
    if isinstance(response, TerminalRequestFailure):
        return response
    daemon_info = response.get("daemon")
    host = daemon_info.get("host") if isinstance(daemon_info, dict) else None
    return (
        host
        if isinstance(host, str) and host
        else TerminalRequestFailure("the daemon does not say which machine it runs on")
    )


class RemoteProject(NamedTuple):
    """A remote daemon's description of a project folder on its machine. All fields are untrusted."""

    root: str
    repo: str
    subfolder: str
    """The folder's real path; empty if it is the project's root."""
    comm_home: str


def query_project_for_folder(
    daemon: DaemonRequestSettings, folder: str
) -> RemoteProject | TerminalRequestFailure | None:
    """Ask a daemon which project a folder belongs to. Return None if the daemon does not support this request."""
    response = _send_daemon_request(daemon, "tui.project", {"folder": folder})
    if isinstance(response, TerminalRequestFailure):
        return None if response.is_unknown_op else response
    project = RemoteProject(*(get_str(response, key).replace("\0", "") for key in RemoteProject._fields))
    return project if project.root.startswith("/") and project.repo else None


def supports_agent_arguments(daemon: DaemonRequestSettings) -> bool:
    """Return whether the daemon passes extra arguments to an agent. An older one would silently ignore them."""
    response = _send_daemon_request(daemon, "version.query", {})
    daemon_info = None if isinstance(response, TerminalRequestFailure) else response.get("daemon")
    return isinstance(daemon_info, dict) and daemon_info.get("row_arguments") is True


def list_terminals(daemon: DaemonRequestSettings) -> list[DaemonTerminalInfo] | TerminalRequestFailure:
    response = _send_daemon_request(daemon, "workspace.list", {})
    if isinstance(response, TerminalRequestFailure):
        return response
    rows = response.get("workspaces")
    if not isinstance(rows, list) or not all(isinstance(row, dict) and get_str(row, "workspace_id") for row in rows):
        return TerminalRequestFailure("the daemon's list of terminals could not be read")
    return [
        DaemonTerminalInfo(
            get_str(row, "workspace_id"),
            get_str(row, "slug"),
            get_str(row, "label"),
            get_str(row, "project_root"),
            get_str(row, "phase"),
            get_str(row, "agent_handle") or get_str(row, "agent_name"),
            get_str(row, "agent"),
        )
        for row in rows
    ]


def create_terminal(
    daemon: DaemonRequestSettings, request: Mapping[str, Any]
) -> tuple[str, list[str]] | TerminalRequestFailure:
    """Ask the daemon to create an agent terminal (row), and return its id and any warnings."""
    timeout = daemon.timeout + DESTROY_SECS  # it asks the user's shell, and may remove an ended agent
    response = _send_terminal_change_request(daemon._replace(timeout=timeout), "workspace.create", request)
    if isinstance(response, TerminalRequestFailure):
        return response
    return response["workspace_id"], [sanitize_line(str(text)) for text in response.get("warnings") or ()]


def destroy_terminal(daemon: DaemonRequestSettings, row: str) -> str | TerminalRequestFailure:
    """Ask the daemon to stop an agent and remove its terminal (row). Returns the row's id."""
    with_long_timeout = daemon._replace(timeout=max(daemon.timeout, DESTROY_SECS))
    response = _send_terminal_change_request(with_long_timeout, "workspace.destroy", {"workspace_id": row})
    return response if isinstance(response, TerminalRequestFailure) else get_str(response, "workspace_id")


def wait_until_terminal_ready(daemon: DaemonRequestSettings, row: str, timeout: float) -> TerminalRequestFailure | None:
    """Wait until an agent terminal (row) is ready. Returns None on success, or the failure."""
    clock = daemon.home.clock
    deadline = clock.monotonic() + timeout
    while True:
        rows = list_terminals(daemon)
        if isinstance(rows, TerminalRequestFailure):
            return rows
        phase = next((candidate.phase for candidate in rows if candidate.id == row), None)
        if phase == READY:
            return None
        if phase is None:
            return TerminalRequestFailure("the daemon does not list it any more")
        if phase in FINAL_PHASES:
            return TerminalRequestFailure(f"it will not become ready (phase: {phase})")
        remaining = deadline - clock.monotonic()
        if remaining <= 0:
            return TerminalRequestFailure(f"it was not ready within {timeout:g}s (phase: {phase or 'not said'})")
        clock.sleep(min(POLL_SECS, remaining))


def type_line_into_terminal(
    daemon: DaemonRequestSettings, row: str, line: str, origin: str
) -> str | TerminalRequestFailure:
    """Type a line into an agent terminal (row) and press Enter. Returns whether the daemon says Enter was sent."""
    import base64  # noqa: PLC0415  (only needed here)

    data = base64.b64encode(line.encode("utf-8", "replace")).decode()
    request = {"workspace_id": row, "data_b64": data, "enter": True, "origin": origin}
    response = _send_daemon_request(daemon._replace(timeout=max(daemon.timeout, INPUT_SECS)), "pty.input", request)
    if isinstance(response, TerminalRequestFailure):
        return response
    return (
        get_str(response, "enter")
        if response.get("ok") is True
        else TerminalRequestFailure(wire.describe_unexpected_response(response), outcome_unknown=True)
    )


def run_engine_command(daemon: DaemonRequestSettings, name: str, /, **fields: object) -> TerminalRequestFailure | None:
    """Run one of a dashboard's commands. Returns None on success, or the failure."""
    request = {"command": name, "fields": fields}
    response = _send_daemon_request(daemon._replace(timeout=max(daemon.timeout, INPUT_SECS)), "tui.do", request)
    if isinstance(response, TerminalRequestFailure):
        return response
    outcome = response.get("outcome")
    if not isinstance(outcome, dict):
        return TerminalRequestFailure(wire.describe_unexpected_response(response), outcome_unknown=True)
    return None if outcome.get("good") is True else TerminalRequestFailure(get_str(outcome, "sentence"))


def _send_terminal_change_request(
    daemon: DaemonRequestSettings, op: str, request: Mapping[str, Any]
) -> dict[str, Any] | TerminalRequestFailure:
    """Send the daemon a request that changes an agent terminal (row). A successful response has the terminal's id."""
    response = _send_daemon_request(daemon, op, request)
    if isinstance(response, TerminalRequestFailure) or get_str(response, "workspace_id"):
        return response
    return TerminalRequestFailure(wire.describe_unexpected_response(response), outcome_unknown=True)


def _send_daemon_request(
    daemon: DaemonRequestSettings, op: str, request: Mapping[str, Any]
) -> dict[str, Any] | TerminalRequestFailure:
    answer = wire.send_request(daemon.home.clock, daemon.endpoint, daemon.caller, op, request, daemon.timeout)
    if isinstance(answer, wire.NoResponse):
        return TerminalRequestFailure(answer.reason, outcome_unknown=not answer.unsent)
    if answer.error_message:
        return TerminalRequestFailure(
            answer.error_message,
            is_unknown_op=answer.is_unknown_op,
            is_handle_taken=answer.error_code == "handle_in_use",
        )
    return answer.payload
