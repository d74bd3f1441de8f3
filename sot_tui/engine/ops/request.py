"""The types that control socket ops work with: the request, the context and the reply.

A refusal is a payload with `error` and `code`; each op has its own keys for success (docs/reference/socket.md). An
invalid payload raises `BadPayload`, which the server answers as a `handler_error`. Unknown keys are ignored. No op does
disk I/O on the event loop.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from sot_tui.comm.home import Home
    from sot_tui.engine.client import LocalEngine
    from sot_tui.engine.control.admission import Hello
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.mail.filer import Filer
    from sot_tui.engine.rows.row import Refused, Row, Wanted
    from sot_tui.engine.rows.terminal_values import Snapshot
    from sot_tui.fleet.values import Fleet
    from sot_tui.wire.links import LinkStanding


class BadPayload(Exception):
    """A request's payload lacks a field that the op needs, or has one of the wrong type."""


class Reply(NamedTuple):
    """An op's response payload, with an optional event revision."""

    payload: Mapping[str, object]
    rev: int | None = None


def refused(code: str, message: str, **extra: object) -> Reply:
    return Reply({"error": message, "code": code, **extra})


def refusal(error: Refused) -> Reply:
    """Convert a refusal from the row supervisor to an error reply."""
    return refused(error.code, error.sentence, **dict(error.extra))


class Typed(Protocol):
    """The result of typing bytes into a row's terminal."""

    @property
    def count(self) -> int:
        """Return how many bytes were typed."""

    @property
    def enter(self) -> str:
        """Return whether Enter was sent: `sent`, `not_sent` or `unknown`."""


class Rows(Protocol):
    """The part of the row supervisor that the ops use."""

    @property
    def began(self) -> bool:
        """Return whether every row has been checked once since startup."""

    def listed(self) -> tuple[Row, ...]:
        """Return every row, sorted by slug."""

    def find(self, key: str) -> Row | None:
        """Return the row with this id or slug."""

    def handle_of(self, row: Row) -> str:
        """Return a row's handle (docs/reference/socket.md)."""

    def holder_of(self, handle: str) -> str:
        """Return the id of the row that holds a handle, or "" if none does."""

    async def create(self, wanted: Wanted) -> Row | Refused:
        """Create a row and start its agent."""

    async def destroy(self, key: str) -> object | Refused:
        """Stop a row's process and remove the row."""

    async def declare(self, row_id: str, handle: str) -> Refused | None:
        """Assign a handle to a row, taking it from any other row."""

    async def viewed(self, key: str) -> str:
        """Mark a row's finished turn as seen. Return the row's id, or "" if there is no such row."""

    async def resume(self, key: str) -> Row | Refused:
        """Restart a row's agent."""

    async def type(self, key: str, data: bytes, *, enter: bool) -> Typed | Refused:
        """Type bytes into a row's terminal and, with `enter`, press Enter once the screen stops changing."""

    async def screen(self, key: str) -> Snapshot | Refused:
        """Return a snapshot of a row's terminal."""

    def listen(self, changed: Callable[[str, Row], None]) -> Callable[[], None]:
        """Call `changed` with the action and the row after each change. Return a function that unsubscribes."""


class Peer(Protocol):
    """The state of one client that has completed the handshake."""

    hello: Hello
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
    given: Fleet
    """The client's current copy of the fleet, from which the next delta is computed."""
    parts: dict[int, str]
    """The remaining text of multi-part replies, by ticket."""
    rests: int
    """How many lock recovery dialogs the client has open. Each pauses the engine's own registry writes."""


class Roster(Protocol):
    """Lists the connected clients and broadcasts events to them."""

    revision: int
    """The number of events published so far."""

    def peers(self) -> Sequence[Peer]:
        """Return every admitted connection, oldest first."""

    def gone(self) -> Sequence[tuple[str, float]]:
        """Return the names of recently disconnected clients, each with the seconds since it left."""

    def fleet_changed(self) -> None:
        """Notify subscribed clients that the fleet has changed."""

    def windows_changed(self) -> None:
        """Report the current number of connected windows to the engine."""

    def publish(self, op: str, payload: Mapping[str, object]) -> None:
        """Send an event to every connection."""

    async def links(self) -> LinkStanding:
        """Return the status of this daemon's links to other machines."""


@dataclass(frozen=True, slots=True)
class Control:
    """The parts of the daemon that control socket ops can use."""

    home: Home
    environ: Mapping[str, str]
    host: str
    version: str
    rows: Rows
    filer: Filer
    client: LocalEngine
    in_thread: InThread
    """Runs blocking work, each call in its own thread."""
    roster: Roster
    begun: float
    """When this daemon started, on the monotonic clock."""
    no_person: Callable[[Home, int], str]
    """Returns why a process does not belong to the user; empty if it does."""
    own_window: str
    """The name of the window that hosts this daemon, which has no connection; empty if there is none."""
    noticed: Callable[[str], None]
    """Shows a notice in every window, including this daemon's own."""
    told: Callable[[str, bool], None]
    """Logs a line; the second argument is False for a failure."""


class Asked(NamedTuple):
    op: str
    payload: Any
    peer: Peer

    def text(self, key: str, default: str | None = None) -> str:
        """Return a string field of the payload. It is required unless `default` is given."""
        return text_in(self.payload, key, default)

    def switch(self, key: str) -> bool:
        """Return a boolean field of the payload; False if it is missing."""
        return switch_in(self.payload, key)

    def record(self) -> dict[str, Any]:
        """Return the payload as a dict. Raises BadPayload if it is not a JSON object."""
        return record_in(self.payload)


def record_in(payload: object) -> dict[str, Any]:
    """Return the payload as a dict. Raises BadPayload if it is not a JSON object."""
    if not isinstance(payload, dict):
        raise BadPayload("it is no object")
    return payload


def text_in(payload: object, key: str, default: str | None = None) -> str:
    """Return a string field of the payload. It is required unless `default` is given."""
    return str(_field(payload, key, str, "a text", default))


def switch_in(payload: object, key: str) -> bool:
    """Return a boolean field of the payload; False if it is missing."""
    return bool(_field(payload, key, bool, "true or false", otherwise=False))


def _field(payload: object, key: str, kind: type[Any], type_name: str, otherwise: object) -> Any:
    value = record_in(payload).get(key)
    if value is None:
        value = otherwise
    if value is None:
        raise BadPayload(f"missing field `{key}`")
    if not isinstance(value, kind):
        raise BadPayload(f"`{key}` is not {type_name}")
    return value
