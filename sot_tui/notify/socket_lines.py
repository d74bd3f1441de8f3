"""The requests and acknowledgements on the notify socket, and the hook's one attempt to hand over an event.

Each request is a single JSON object in UTF-8, ended by a newline (NFR-01). Its keys must be known, in the right case,
unique and consistent (NFR-09). Every error has the same fixed message, which never includes the input. A request is
encoded only if decoding it gives back the same request.

Connecting, sending and reading the reply must fit in 250 ms together, or less if the caller's deadline is sooner
(NAK-07). The daemon has taken over only if it answers `accepted` or `duplicate` (NAK-08). Otherwise the caller delivers
the event itself, exactly once (NAK-09). There are no retries.
"""

import socket
from typing import Any

from sot_tui.base import jsonline, peers
from sot_tui.base.errors import RefusedError
from sot_tui.base.json_values import JsonDecodingError, decode_value, encode_value
from sot_tui.base.records import Record
from sot_tui.notify import event as events
from sot_tui.notify.event import NotifyEvent
lazy from sot_tui.base.clock import Clock

LINE_BYTES = 65536
"""The maximum size of a request, including its newline (NFR-02)."""
ACK_BYTES = 256
"""The maximum size of an acknowledgement, including its newline (NAK-02)."""
ACCEPTED = "accepted"
DUPLICATE = "duplicate"
REJECTED = "rejected"

_STATUSES = (ACCEPTED, DUPLICATE, REJECTED)
BUDGET_SECS = 0.25
"""The total time for connecting, sending and reading the reply (NAK-07)."""


class InvalidNotifyRequest(RefusedError):
    """A request on the notify socket is malformed."""

    def __init__(self) -> None:
        super().__init__("notify: invalid frame")


class InvalidAck(RefusedError):
    """An acknowledgement from the notify daemon is malformed."""

    def __init__(self) -> None:
        super().__init__("notify: invalid ack")


class NotifyRequestFrame(Record):
    """A request to the notify daemon to deliver one event."""

    event: NotifyEvent
    workspace: str
    """The tmux session and window of the event, such as `earth:3`; empty if there is none."""
    dry_run: bool = False
    """If set, nothing is sent or claimed."""


def decode_request_frame(line: bytes) -> NotifyRequestFrame:
    """Parse a request line, including its newline. Raises InvalidNotifyRequest."""
    try:
        return _validate_frame(decode_value(NotifyRequestFrame, parse_json_line(line, LINE_BYTES)))
    except JsonDecodingError as error:
        raise InvalidNotifyRequest from error


def encode_request_frame(frame: NotifyRequestFrame) -> bytes:
    """Encode a request as a JSON line. Raises InvalidNotifyRequest if the daemon would reject it."""
    _validate_frame(frame)
    fields = encode_value(frame)
    if not frame.dry_run:
        del fields["dry_run"]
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
    version = fields["version"]
    status = fields["status"]
    # `isinstance` would accept True, which equals 1.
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
    return jsonline.encode_compact(fields).encode("utf-8") + b"\n"


def submit_to_notify_daemon(
    frame: NotifyRequestFrame, path: str, clock: Clock, budget: float = BUDGET_SECS, deadline: float | None = None
) -> bool:
    """Send an event to the notify daemon at `path`, and return whether it took responsibility for delivery.

    Gives up after `budget` seconds or at `deadline` (a monotonic clock time), whichever comes first.
    """
    end = clock.monotonic() + budget
    if deadline is not None:
        end = min(end, deadline)
    try:
        line = encode_request_frame(frame)
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as peer:
            _set_remaining_timeout(peer, end, clock)
            peer.connect(path)
            peers.require_peer_is_same_user(peer)
            _set_remaining_timeout(peer, end, clock)
            peer.sendall(line)
            return decode_ack(_read_ack_line(peer, end, clock)) in {ACCEPTED, DUPLICATE}
    except OSError, InvalidNotifyRequest, InvalidAck:
        return False


def _read_ack_line(peer: socket.socket, end: float, clock: Clock) -> bytes:
    """Read the acknowledgement line. An unterminated or oversized reply is returned as received."""
    data = b""
    while b"\n" not in data and len(data) <= ACK_BYTES:
        _set_remaining_timeout(peer, end, clock)
        chunk = peer.recv(ACK_BYTES + 1)
        if not chunk:
            return data
        data += chunk
    return data[: data.index(b"\n") + 1] if b"\n" in data else data


def _set_remaining_timeout(peer: socket.socket, end: float, clock: Clock) -> None:
    """Set the socket's timeout to the time left until `end`. Raises TimeoutError if there is none."""
    remaining = end - clock.monotonic()
    if remaining <= 0:
        raise TimeoutError
    peer.settimeout(remaining)
