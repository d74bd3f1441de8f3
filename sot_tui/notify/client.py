"""The hook's client for the notify daemon: one attempt to hand over an event, with a short timeout.

Connecting, sending and reading the reply must fit in 250 ms together, or less if the caller's deadline is sooner
(NAK-07). The daemon has taken over only if it answers `accepted` or `duplicate` (NAK-08). Otherwise the caller delivers
the event itself, exactly once (NAK-09). There are no retries.
"""

from __future__ import annotations

import socket

from sot_tui.base import peers
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.notify import socket_lines as frames

if TYPE_CHECKING:
    from sot_tui.base.clock import Clock
    from sot_tui.notify.socket_lines import NotifyRequestFrame

BUDGET_SECS = 0.25
"""The total time for connecting, sending and reading the reply (NAK-07)."""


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
        line = frames.encode_request_frame(frame)
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as peer:
            _set_remaining_timeout(peer, end, clock)
            peer.connect(path)
            peers.require_peer_is_same_user(peer)
            _set_remaining_timeout(peer, end, clock)
            peer.sendall(line)
            return frames.decode_ack(_read_ack_line(peer, end, clock)) in {frames.ACCEPTED, frames.DUPLICATE}
    except (OSError, frames.InvalidNotifyRequest, frames.InvalidAck):
        return False


def _read_ack_line(peer: socket.socket, end: float, clock: Clock) -> bytes:
    """Read the acknowledgement line. An unterminated or oversized reply is returned as received."""
    data = b""
    while b"\n" not in data and len(data) <= frames.ACK_BYTES:
        _set_remaining_timeout(peer, end, clock)
        chunk = peer.recv(frames.ACK_BYTES + 1)
        if not chunk:
            return data
        data += chunk
    return data[: data.find(b"\n") + 1] or data


def _set_remaining_timeout(peer: socket.socket, end: float, clock: Clock) -> None:
    """Set the socket's timeout to the time left until `end`. Raises TimeoutError if there is none."""
    remaining = end - clock.monotonic()
    if remaining <= 0:
        raise TimeoutError
    peer.settimeout(remaining)
