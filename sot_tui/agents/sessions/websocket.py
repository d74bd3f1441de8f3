"""A minimal WebSocket client for JSON over a Unix socket.

It never reads ahead, so the engine can wait for the socket to become readable. The `websockets` library would take
messages off the socket before they are asked for, and is slow to import for a hook.
"""

import base64
import json
import os
import select
import socket
from typing import Any

from sot_tui.agents.sessions.session import parse_json_object
from sot_tui.base import peers
lazy from sot_tui.base.clock import Clock

_MESSAGE_BYTES = 1 << 24
_TEXT = 1
_CLOSE = 8
_PING = 9
_PONG = 10
_LAST = 0x80


class WebSocket:
    """A WebSocket connection. Methods raise OSError if the server is gone, times out or violates the protocol."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._deadline = 0.0
        self.socket = socket.socket(socket.AF_UNIX)

    def set_deadline(self, seconds: float) -> None:
        """Set one shared deadline, `seconds` from now, for the following operations."""
        self._deadline = self._clock.monotonic() + seconds
        self.socket.settimeout(seconds)

    def connect(self, path: str) -> None:
        """Connect to a Unix socket and perform the handshake. The server must run as the current user."""
        self.socket.connect(os.path.realpath(path))
        peers.require_peer_is_same_user(self.socket)
        self.socket.sendall(
            b"GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
            b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n\r\n" % base64.b64encode(os.urandom(16))
        )
        head = bytearray()
        # One byte at a time, so that nothing of the first frame is consumed.
        while not head.endswith(b"\r\n\r\n"):
            head += self._read_exactly(1)
        if not head.startswith(b"HTTP/1.1 101"):
            raise ConnectionError("it is no WebSocket")

    def is_readable(self) -> bool:
        """Return whether data can be received without blocking."""
        poll = select.poll()
        poll.register(self.socket, select.POLLIN)
        return bool(poll.poll(0))

    def send(self, **message: object) -> None:
        """Send the keyword arguments as one JSON message."""
        self._send_frame(_TEXT, json.dumps(message).encode())

    def receive(self) -> dict[str, Any]:
        """Receive the next message as a JSON object. Returns {} for any other message."""
        data = b""
        while True:
            first, length = self._read_exactly(2)
            # The lengths 126 and 127 announce a real length of two or eight bytes (RFC 6455).
            if length >= 126:
                length = int.from_bytes(self._read_exactly(2 if length == 126 else 8))
            kind = first & 0x0F
            if kind == _CLOSE or len(data) + length > _MESSAGE_BYTES:
                raise ConnectionError("it has closed the connection, or says too much")
            part = self._read_exactly(length)
            if kind == _PING:
                self._send_frame(_PONG, part[:125])
            # Opcodes below `_CLOSE` carry data. Control frames may arrive between the fragments of a message.
            if kind < _CLOSE:
                data += part
            if first & _LAST and (kind < _CLOSE or not data):
                break
        return parse_json_object(data)

    def _send_frame(self, kind: int, data: bytes) -> None:
        size = len(data)
        # The top bit of the first length byte says that the frame is masked.
        if size < 126:
            length = bytes([0x80 | size])
        elif size < 1 << 16:
            length = b"\xfe" + size.to_bytes(2)
        else:
            length = b"\xff" + size.to_bytes(8)
        # Clients must mask their frames. There is no proxy in between, so a zero mask is enough.
        self.socket.sendall(bytes([_LAST | kind]) + length + bytes(4) + data)

    def _read_exactly(self, count: int) -> bytes:
        data = bytearray()
        while len(data) < count:
            remaining = self._deadline - self._clock.monotonic()
            if remaining <= 0:
                raise TimeoutError
            self.socket.settimeout(remaining)
            chunk = self.socket.recv(count - len(data))
            if not chunk:
                raise ConnectionError("it has closed the connection")
            data += chunk
        return bytes(data)
