"""The types that handlers of control socket requests (ops) work with: the request, the context and the reply.

A refusal is a payload with `error` and `code`; each op has its own keys for success (docs/reference/socket.md). An
invalid payload raises `InvalidRequestPayload`, which the server answers as a `handler_error`. Unknown keys are ignored.
No op does disk I/O on the event loop.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from sot_tui.engine.ops.command_receipts import RemoteCommandResultCache

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.client import LocalEngine
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.engine.mail.filer import InboxDeliverer
    from sot_tui.engine.ops.admission import ClientHello
    from sot_tui.engine.rows.row import TerminalRequestRefused
    from sot_tui.engine.rows.row_manager import RowManager
    from sot_tui.fleet.values import Fleet
    from sot_tui.wire.links import LinkStatus


class InvalidRequestPayload(Exception):
    """A request's payload lacks a field that its handler needs, or has one of the wrong type."""


class OpReply(NamedTuple):
    """The response to a control socket request.

    `rev`, if set, is the sequence number of the latest event that the daemon has broadcast.
    """

    payload: Mapping[str, object]
    rev: int | None = None


def build_error_reply(code: str, message: str, **extra: object) -> OpReply:
    return OpReply({"error": message, "code": code, **extra})


def build_terminal_refusal_reply(error: TerminalRequestRefused) -> OpReply:
    """Convert a refusal from the supervisor of agent terminals (rows) to an error reply."""
    return build_error_reply(error.code, error.sentence, **dict(error.extra))


class RemoteTerminalChannel(Protocol):
    """An agent's terminal that is being relayed to a dashboard on another machine."""

    def forward_input(self, text: str) -> None:
        """Forward complete lines of the terminal protocol from the remote dashboard to the agent's terminal."""

    def acknowledge_screen_updates(self, count: int) -> None:
        """Record that the remote dashboard has displayed `count` more screen updates, so that more can be sent."""

    def close(self) -> None:
        """Disconnect from the terminal, which keeps running."""


class ConnectedClient(Protocol):
    """The state of one client that has completed the handshake."""

    hello: ClientHello
    pid: int
    """The pid of the client, or 0 if unknown."""
    active: bool
    """Whether this frontend has reported that the user is active."""
    sessions: Sequence[Mapping[str, str]]
    """The sessions that this frontend has reported."""
    wants_changes: bool
    """Whether the client is subscribed to the next change of the fleet."""
    window: bool
    """Whether the client is one of the user's windows. The user counts as present while one is connected."""
    last_sent_fleet: Fleet
    """The client's current copy of the fleet, from which the next delta is computed."""
    parts: dict[int, str]
    """The remaining text of multi-part replies, by ticket."""
    write_pauses: int
    """How many lock recovery dialogs the client has open. Each pauses the engine's own registry writes."""
    terminals: dict[int, RemoteTerminalChannel]
    """The terminals that are relayed to the client, by channel."""

    def send(self, data: bytes) -> Awaitable[bool]:
        """Queue a message frame for sending to this client, and return a future for the outcome.

        The future resolves once the frame is written or the client has disconnected. It is False if no byte was sent.
        """

    def start_task(self, name: str, work: Callable[[], Coroutine[None, None, None]]) -> bool:
        """Start `work` as a background task that is cancelled when the connection ends.

        Return False, and start nothing, if the connection has already ended or a task called `name` is still running.
        """


class ConnectedClientRegistry(Protocol):
    """Lists the connected clients and broadcasts events to them."""

    @property
    def latest_event_number(self) -> int:
        """The sequence number of the last event that was broadcast to clients."""

    def list_clients(self) -> Sequence[ConnectedClient]:
        """Return all clients whose handshake was accepted, oldest first."""

    def list_disconnected_clients(self) -> Sequence[tuple[str, float]]:
        """Return the names of recently disconnected clients, each with the seconds since it left."""

    def notify_fleet_changed(self) -> None:
        """Notify subscribed clients that the agents' state has changed."""

    def report_connected_dashboard_count(self) -> None:
        """Tell the engine how many dashboards are connected to the control socket."""

    def broadcast_event(self, op: str, payload: Mapping[str, object]) -> None:
        """Send an event to every connection."""

    async def get_hub_link_status(self) -> LinkStatus:
        """Return the status of this daemon's links to other machines."""


@dataclass(frozen=True, slots=True)
class OpContext:
    """The parts of the daemon that control socket request handlers can use."""

    home: CommHome
    environ: Mapping[str, str]
    host: str
    version: str
    rows: RowManager
    filer: InboxDeliverer
    client: LocalEngine
    in_thread: ThreadRunner
    """Runs blocking work, each call in its own thread."""
    roster: ConnectedClientRegistry
    started_at: float
    """When this daemon started, on the monotonic clock."""
    why_not_user: Callable[[CommHome, int], str]
    """Returns why a process does not belong to the user; empty if it does."""
    own_window: str
    """The name of the window that hosts this daemon, which has no connection; empty if there is none."""
    show_notice: Callable[[str], None]
    """Shows a notice in every window, including this daemon's own."""
    log: Callable[[str, bool], None]
    """Logs a line; the second argument is False for a failure."""
    receipts: RemoteCommandResultCache = field(default_factory=RemoteCommandResultCache)


class OpRequest(NamedTuple):
    op: str
    payload: Any
    peer: ConnectedClient

    def get_string(self, key: str, default: str | None = None) -> str:
        """Return a string field of the payload. It is required unless `default` is given."""
        return get_string_field(self.payload, key, default)

    def get_bool(self, key: str) -> bool:
        """Return a boolean field of the payload; False if it is missing."""
        return get_bool_field(self.payload, key)

    def as_dict(self) -> dict[str, Any]:
        """Return the payload as a dict. Raises InvalidRequestPayload if it is not a JSON object."""
        return require_json_object(self.payload)


def require_json_object(payload: object) -> dict[str, Any]:
    """Return the payload as a dict. Raises InvalidRequestPayload if it is not a JSON object."""
    if not isinstance(payload, dict):
        raise InvalidRequestPayload("it is no object")
    return payload


def get_string_field(payload: object, key: str, default: str | None = None) -> str:
    """Return a string field of the payload. It is required unless `default` is given."""
    return str(_get_field(payload, key, str, "a text", default))


def get_bool_field(payload: object, key: str) -> bool:
    """Return a boolean field of the payload; False if it is missing."""
    return bool(_get_field(payload, key, bool, "true or false", default=False))


def _get_field(payload: object, key: str, kind: type[Any], type_name: str, default: object) -> Any:
    value = require_json_object(payload).get(key)
    if value is None:
        value = default
    if value is None:
        raise InvalidRequestPayload(f"missing field `{key}`")
    if not isinstance(value, kind):
        raise InvalidRequestPayload(f"`{key}` is not {type_name}")
    return value
