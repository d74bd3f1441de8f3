"""The types that handlers of ops work with: the request, the context and the reply.

A refusal is a payload with `error` and `code`; each op has its own keys for success (docs/reference/socket.md). An
invalid payload raises `InvalidRequestPayload`, which the server answers as a `handler_error`. Unknown keys are ignored.
No op does disk I/O on the event loop.
"""

from collections.abc import Callable, Mapping
from typing import Any

from msgspec import field

from sot_tui.base.records import Record
from sot_tui.engine.control_socket.ops.command_receipts import RemoteCommandResultCache
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.client import LocalEngine
lazy from sot_tui.engine.control_socket.ops.connection import PeerConnection
lazy from sot_tui.engine.control_socket.roster import ClientRoster
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.mail.filer import InboxDeliverer
lazy from sot_tui.engine.terminals.row import TerminalRequestRefused
lazy from sot_tui.engine.terminals.row_manager import RowManager


class InvalidRequestPayload(Exception):
    """A request's payload lacks a field that its handler needs, or has one of the wrong type."""


class OpReply(Record):
    """The response to a control socket request.

    `rev`, if set, is the sequence number of the latest event that the daemon has broadcast.
    """

    payload: Mapping[str, object]
    rev: int | None = None


def build_error_reply(code: str, message: str, **extra: object) -> OpReply:
    return OpReply({"error": message, "code": code, **extra})


def build_terminal_refusal_reply(error: TerminalRequestRefused) -> OpReply:
    """Convert a refusal from the supervisor of terminals to an error reply."""
    return build_error_reply(error.code, error.message, **dict(error.extra))


class OpContext(Record):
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
    roster: ClientRoster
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


class OpRequest(Record):
    op: str
    payload: Any
    peer: PeerConnection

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
