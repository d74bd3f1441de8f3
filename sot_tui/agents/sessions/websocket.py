"""As much of a WebSocket client as JSON on a Unix socket needs; verbs load the standard library alone."""

from __future__ import annotations

import base64
import json
import os
import select
import socket

from sot_tui.agents.sessions.session import object_in
from sot_tui.base import peers
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.base.clock import Clock

_MESSAGE_BYTES = 1 << 24
_TEXT, _CLOSE, _PING, _PONG, _LAST = 1, 8, 9, 10, 0x80


class WebSocket:
    """One connection. Each step raises OSError when the server is gone, late, or makes no sense."""

    def __init__(self, clock: Clock) -> None:
        self._clock, self._deadline = clock, 0.0
        self.socket = socket.socket(socket.AF_UNIX)

    def allow(self, seconds: float) -> None:
        """Give the next steps so much time in all."""
        self._deadline = self._clock.monotonic() + seconds
        self.socket.settimeout(seconds)

    def connect(self, path: str) -> None:
        """Connect to the server at a path, if it is this account's."""
        self.socket.connect(os.path.realpath(path))
        peers.require_own(self.socket)
        self.socket.sendall(
            b"GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
            b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n\r\n" % base64.b64encode(os.urandom(16))
        )
        head = bytearray()
        while not head.endswith(b"\r\n\r\n"):
            head += self._take(1)
        if not head.startswith(b"HTTP/1.1 101"):
            raise ConnectionError("it is no WebSocket")

    def has_news(self) -> bool:
        """Tell whether something waits to be received."""
        poll = select.poll()
        poll.register(self.socket, select.POLLIN)
        return bool(poll.poll(0))

    def send(self, **message: object) -> None:
        """Send one object."""
        self._send(_TEXT, json.dumps(message).encode())

    def receive(self) -> dict[str, Any]:
        """Return the next object; an empty one for any other message."""
        data = b""
        while True:
            first, length = self._take(2)
            if length >= 126:
                length = int.from_bytes(self._take(2 if length == 126 else 8))
            kind = first & 0x0F
            if kind == _CLOSE or len(data) + length > _MESSAGE_BYTES:
                raise ConnectionError("it has closed the connection, or says too much")
            part = self._take(length)
            if kind == _PING:
                self._send(_PONG, part[:125])
            if kind < _CLOSE:
                data += part
            if first & _LAST and (kind < _CLOSE or not data):
                break
        return object_in(data)

    def _send(self, kind: int, data: bytes) -> None:
        size = len(data)
        longer = b"\xfe" + size.to_bytes(2) if size < 1 << 16 else b"\xff" + size.to_bytes(8)
        length = bytes([0x80 | size]) if size < 126 else longer
        # A client has to mask what it sends; no proxy stands between, so a mask of zeros does.
        self.socket.sendall(bytes([_LAST | kind]) + length + bytes(4) + data)

    def _take(self, count: int) -> bytes:
        data = bytearray()
        while len(data) < count:
            left = self._deadline - self._clock.monotonic()
            if left <= 0:
                raise TimeoutError
            self.socket.settimeout(left)
            part = self.socket.recv(count - len(data))
            if not part:
                raise ConnectionError("it has closed the connection")
            data += part
        return bytes(data)
