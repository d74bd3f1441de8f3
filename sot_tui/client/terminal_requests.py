"""A client for the daemon's requests that list, create and destroy terminals.

Each function sends one request (docs/reference/socket.md). A refusal raises `TerminalRequestFailure` with the daemon's
own message. If a request that changes something gets no answer, its outcome is reported as unknown. Authorization is up
to the caller.
"""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any
lazy import base64

from sot_tui.base.errors import SotError
from sot_tui.base.jsonline import get_str
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import endpoints, rpc
from sot_tui.client.rpc import ClientIdentity, DaemonResponse
lazy from sot_tui.comm.home import CommHome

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


class DaemonRequestSettings(Record):
    """What is needed to send requests to a daemon: its endpoint, the caller's identity and a timeout."""

    home: CommHome
    endpoint: str
    caller: ClientIdentity
    timeout: float
    notes: tuple[str, ...] = ()
    """Lines for stderr."""


class DaemonTerminalInfo(Record):
    id: str
    slug: str
    label: str
    root: str
    phase: str
    handle: str
    """The handle that the row declared, or else the one it was created with; empty if it has none."""
    agent: str = ""
    """The daemon's name for the agent in the row."""


class TerminalRequestFailure(SotError):
    """A daemon request failed. With `outcome_unknown`, it may have been carried out anyway."""

    def __init__(self, message: str, *, outcome_unknown: bool = False, refusal: DaemonResponse | None = None) -> None:
        super().__init__(message)
        self.outcome_unknown = outcome_unknown
        self.is_unknown_op = bool(refusal and refusal.is_unknown_op)
        self.is_handle_taken = bool(refusal and refusal.error_code == "handle_in_use")


def find_daemon(
    home: CommHome, environ: Mapping[str, str], host: str, name: str, explicit: str = ""
) -> DaemonRequestSettings:
    """Locate this machine's daemon, or the one at an explicit endpoint. `host` and `name` are the caller's."""
    lookup = endpoints.find_local_daemon(home, environ, explicit)
    if not lookup.endpoint:
        raise TerminalRequestFailure("; ".join((*lookup.warnings, NO_DAEMON)))
    asker = rpc.build_client_identity(environ, host, name, home.path)
    return DaemonRequestSettings(home, lookup.endpoint, asker, rpc.read_response_timeout(environ), lookup.warnings)


def query_daemon_host_name(daemon: DaemonRequestSettings) -> str:
    """Ask a daemon for the name of the machine that it runs on."""
    host = get_str(_query_daemon_info(daemon), "host")
    if host:
        return host
    raise TerminalRequestFailure("the daemon does not say which machine it runs on")


def _query_daemon_info(daemon: DaemonRequestSettings) -> dict[str, Any]:
    info = _send_daemon_request(daemon, "version.query", {}, only_reads=True).get("daemon")
    return info if isinstance(info, dict) else {}


class RemoteProject(Record):
    """A remote daemon's description of a project folder on its machine. All fields are untrusted."""

    root: str
    repo: str
    subfolder: str
    """The folder's real path; empty if it is the project's root."""
    comm_home: str


def query_project_for_folder(daemon: DaemonRequestSettings, folder: str) -> RemoteProject | None:
    """Ask a daemon which project a folder belongs to. Return None if the daemon does not support this request."""
    try:
        response = _send_daemon_request(daemon, "tui.project", {"folder": folder}, only_reads=True)
    except TerminalRequestFailure as failure:
        if failure.is_unknown_op:
            return None
        raise
    project = RemoteProject(*(get_str(response, key).replace("\0", "") for key in RemoteProject.__struct_fields__))
    return project if project.root.startswith("/") and project.repo else None


def supports_agent_arguments(daemon: DaemonRequestSettings) -> bool:
    """Return whether the daemon passes extra arguments to an agent. An older one would silently ignore them."""
    with suppress(TerminalRequestFailure):
        return _query_daemon_info(daemon).get("row_arguments") is True
    return False


def list_terminals(daemon: DaemonRequestSettings) -> list[DaemonTerminalInfo]:
    rows = _send_daemon_request(daemon, "workspace.list", {}, only_reads=True).get("workspaces")
    if not isinstance(rows, list) or not all(isinstance(row, dict) and get_str(row, "workspace_id") for row in rows):
        raise TerminalRequestFailure("the daemon's list of terminals could not be read")
    return [
        DaemonTerminalInfo(
            id=get_str(row, "workspace_id"),
            slug=get_str(row, "slug"),
            label=get_str(row, "label"),
            root=get_str(row, "project_root"),
            phase=get_str(row, "phase"),
            handle=get_str(row, "agent_handle") or get_str(row, "agent_name"),
            agent=get_str(row, "agent"),
        )
        for row in rows
    ]


def create_terminal(daemon: DaemonRequestSettings, request: Mapping[str, Any]) -> tuple[str, list[str]]:
    """Ask the daemon to create a terminal, and return its id and any warnings."""
    timeout = daemon.timeout + DESTROY_SECS  # it asks the user's shell, and may remove an ended agent
    response = _send_terminal_change_request(daemon.replace(timeout=timeout), "workspace.create", request)
    return response["workspace_id"], [sanitize_line(str(text)) for text in response.get("warnings") or ()]


def destroy_terminal(daemon: DaemonRequestSettings, row: str) -> None:
    """Ask the daemon to stop an agent and remove its terminal."""
    with_long_timeout = daemon.replace(timeout=max(daemon.timeout, DESTROY_SECS))
    _send_terminal_change_request(with_long_timeout, "workspace.destroy", {"workspace_id": row})


def wait_until_terminal_ready(daemon: DaemonRequestSettings, row: str, timeout: float) -> None:
    """Wait until a terminal is ready."""
    clock = daemon.home.clock
    deadline = clock.monotonic() + timeout
    while True:
        phase = next((candidate.phase for candidate in list_terminals(daemon) if candidate.id == row), None)
        if phase == READY:
            return
        if phase is None:
            raise TerminalRequestFailure("the daemon does not list it any more")
        if phase in FINAL_PHASES:
            raise TerminalRequestFailure(f"it will not become ready (phase: {phase})")
        remaining = deadline - clock.monotonic()
        if remaining <= 0:
            raise TerminalRequestFailure(f"it was not ready within {timeout:g}s (phase: {phase or 'not said'})")
        clock.sleep(min(POLL_SECS, remaining))


def type_line_into_terminal(daemon: DaemonRequestSettings, row: str, line: str, origin: str) -> str:
    """Type a line into a terminal and press Enter. Returns whether the daemon says Enter was sent."""
    data = base64.b64encode(line.encode("utf-8", "replace")).decode()
    request = {"workspace_id": row, "data_b64": data, "enter": True, "origin": origin}
    response = _send_daemon_request(daemon.replace(timeout=max(daemon.timeout, INPUT_SECS)), "pty.input", request)
    if response.get("ok") is not True:
        raise TerminalRequestFailure(rpc.describe_unexpected_response(response), outcome_unknown=True)
    return get_str(response, "enter")


def run_engine_command(daemon: DaemonRequestSettings, name: str, /, **fields: object) -> None:
    """Run one of a dashboard's commands."""
    request = {"command": name, "fields": fields}
    response = _send_daemon_request(daemon.replace(timeout=max(daemon.timeout, INPUT_SECS)), "tui.do", request)
    outcome = response.get("outcome")
    if not isinstance(outcome, dict):
        raise TerminalRequestFailure(rpc.describe_unexpected_response(response), outcome_unknown=True)
    if outcome.get("good") is not True:
        raise TerminalRequestFailure(get_str(outcome, "sentence"))


def _send_terminal_change_request(daemon: DaemonRequestSettings, op: str, request: Mapping[str, Any]) -> dict[str, Any]:
    """Send the daemon a request that changes a terminal. A successful response has the terminal's id."""
    response = _send_daemon_request(daemon, op, request)
    if get_str(response, "workspace_id"):
        return response
    raise TerminalRequestFailure(rpc.describe_unexpected_response(response), outcome_unknown=True)


def _send_daemon_request(
    daemon: DaemonRequestSettings, op: str, request: Mapping[str, Any], *, only_reads: bool = False
) -> dict[str, Any]:
    answer = rpc.send_request(daemon.home.clock, daemon.endpoint, daemon.caller, op, request, daemon.timeout)
    if isinstance(answer, rpc.NoResponse):
        # Once a request has been sent, the daemon may have carried it out without our seeing the answer.
        raise TerminalRequestFailure(answer.reason, outcome_unknown=not (answer.unsent or only_reads))
    if answer.error_message:
        raise TerminalRequestFailure(answer.error_message, refusal=answer)
    return answer.payload
