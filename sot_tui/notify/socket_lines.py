"""Encodes and decodes the requests and acknowledgements on the notify socket.

Each request is a single JSON object in UTF-8, ended by a newline (NFR-01). Its keys must be known, in the right case,
unique and consistent (NFR-09). Every error has the same fixed message, which never includes the input. A request is
encoded only if decoding it gives back the same request.
"""

from __future__ import annotations

import json

from sot_tui.base import jsonline
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.notify import event as events
from sot_tui.notify.event import NotifyEvent

if TYPE_CHECKING:
    from typing import Any

LINE_BYTES = 65536
"""The maximum size of a request, including its newline (NFR-02)."""
ACK_BYTES = 256
"""The maximum size of an acknowledgement, including its newline (NAK-02)."""
ACCEPTED = "accepted"
DUPLICATE = "duplicate"
REJECTED = "rejected"

_STATUSES = (ACCEPTED, DUPLICATE, REJECTED)
_EVENT_KEYS = frozenset(NotifyEvent._fields)
_KEYS = frozenset({"event", "workspace"})
_DRY_RUN = "dry_run"


class InvalidNotifyRequest(RefusedError):
    """A request on the notify socket is malformed."""

    def __init__(self) -> None:
        super().__init__("notify: invalid frame")


class InvalidAck(RefusedError):
    """An acknowledgement from the notify daemon is malformed."""

    def __init__(self) -> None:
        super().__init__("notify: invalid ack")


class NotifyRequestFrame(NamedTuple):
    """A request to the notify daemon to deliver one event."""

    event: NotifyEvent
    workspace: str
    """The tmux session and window of the event, such as `earth:3`; empty if there is none."""
    dry_run: bool = False
    """If set, nothing is sent or claimed."""


def decode_request_frame(line: bytes) -> NotifyRequestFrame:
    """Parse a request line, including its newline. Raises InvalidNotifyRequest."""
    fields = parse_json_line(line, LINE_BYTES)
    if fields is None or not (_KEYS <= fields.keys() <= _KEYS | {_DRY_RUN}):
        raise InvalidNotifyRequest
    event_fields = fields["event"]
    if not isinstance(event_fields, dict) or event_fields.keys() != _EVENT_KEYS:
        raise InvalidNotifyRequest
    return _validate_frame(
        NotifyRequestFrame(NotifyEvent(**event_fields), fields["workspace"], fields.get(_DRY_RUN, False))
    )


def encode_request_frame(frame: NotifyRequestFrame) -> bytes:
    """Encode a request as a JSON line. Raises InvalidNotifyRequest if the daemon would reject it."""
    _validate_frame(frame)
    fields: dict[str, object] = {"event": frame.event._asdict(), "workspace": frame.workspace}
    if frame.dry_run:
        fields[_DRY_RUN] = True
    line = _encode_json_line(fields)
    if len(line) > LINE_BYTES:
        raise InvalidNotifyRequest
    return line


def encode_ack(status: str) -> bytes:
    return _encode_json_line({"version": events.VERSION, "status": status})


def decode_ack(line: bytes) -> str:
    """Parse a newline-terminated acknowledgement from the notify daemon, and return its status. Raises InvalidAck."""
    fields = parse_json_line(line, ACK_BYTES)
    if fields is None or fields.keys() != {"version", "status"}:
        raise InvalidAck
    version, status = fields["version"], fields["status"]
    if type(version) is not int or version != events.VERSION or status not in _STATUSES:
        raise InvalidAck
    return str(status)


def parse_json_line(line: bytes, limit: int) -> dict[str, Any] | None:
    """Parse one newline-terminated line of at most `limit` bytes as a JSON object. Return None if invalid."""
    if len(line) > limit or line.find(b"\n") != len(line) - 1:
        return None
    try:
        return jsonline.decode_object(line, unique_keys=True)
    except jsonline.StrictJsonError:
        return None


def _validate_frame(frame: NotifyRequestFrame) -> NotifyRequestFrame:
    if not events.is_valid_metadata_string(frame.workspace, events.ID_BYTES) or type(frame.dry_run) is not bool:
        raise InvalidNotifyRequest
    try:
        events.validate_event(frame.event)
    except events.InvalidNotifyEvent as error:
        raise InvalidNotifyRequest from error
    return frame


def _encode_json_line(fields: dict[str, object]) -> bytes:
    # Escape only control characters, so that the longest valid request stays under the line limit.
    return json.dumps(fields, ensure_ascii=False, separators=(",", ":")).encode("utf-8") + b"\n"
