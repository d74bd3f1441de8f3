"""The server that plain Codex sessions share: it tells whoever connects which threads it has, and each change.

JSON-RPC in a WebSocket on a Unix socket. That socket can run any command, so this client only lists and reads: it opens
no thread, answers no request, and passes nothing on but states, names and folders.
"""

from __future__ import annotations

import base64
import json
import os
import select
import socket

from sot_tui.agents import codex
from sot_tui.agents.report import BLOCKED, ERROR, IDLE, SERVER, WORKING, Report
from sot_tui.agents.sessions.session import Session, at, moment, object_in, text
from sot_tui.base import peers
from sot_tui.base.light import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.base.clock import Clock

ANSWER_SECS = 1.0
"""Seconds that one look waits for the server in all."""

_MESSAGE_BYTES = 1 << 24
_TEXT, _CLOSE, _PING, _PONG, _LAST = 1, 8, 9, 10, 0x80
_STATES = {"idle": IDLE, "active": WORKING, "systemError": ERROR}
_WAITS = {"waitingOnApproval": "permission", "waitingOnUserInput": "question"}


class Server:
    """A connection that stands between looks. Each step raises OSError when the server is gone or makes no sense."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.socket = socket.socket(socket.AF_UNIX)
        self._threads: dict[str, Session] = {}
        self._changed: set[str] = set()
        self._number, self._deadline = 0, 0.0

    def connect(self, path: str) -> None:
        """Become a client of the server at a path, if it is this account's."""
        self._deadline = self._clock.monotonic() + ANSWER_SECS
        self.socket.settimeout(ANSWER_SECS)
        self.socket.connect(os.path.realpath(path))
        if not peers.is_own(self.socket):
            raise ConnectionError("another account listens there")
        self.socket.sendall(
            b"GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
            b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %s\r\n\r\n" % base64.b64encode(os.urandom(16))
        )
        head = bytearray()
        while not head.endswith(b"\r\n\r\n"):
            head += self._take(1)
        if not head.startswith(b"HTTP/1.1 101"):
            raise ConnectionError("it is no WebSocket")
        self._ask("initialize", clientInfo={"name": "sot-tui", "version": "1"}, capabilities={"experimentalApi": True})
        self._send(_TEXT, b'{"method":"initialized"}')
        listed = at(self._ask("thread/loaded/list"), "data")
        self._changed.update(map(text, listed) if isinstance(listed, list) else ())

    def sessions(self) -> list[Session]:
        """Return its sessions as they are now."""
        self._deadline = self._clock.monotonic() + ANSWER_SECS
        poll = select.poll()
        poll.register(self.socket, select.POLLIN)
        while poll.poll(0):
            self._receive()
        while self._changed:
            thread = self._changed.pop()
            was, now = (
                self._threads.pop(thread, None),
                _session(at(self._ask("thread/read", threadId=thread), "thread")),
            )
            if now is not None and was is not None:
                since = was.report.since if was.report.state == now.report.state else self._clock.now()
                now = now._replace(report=now.report._replace(since=since))
            if now is not None:
                self._threads[thread] = now
        return list(self._threads.values())

    def _ask(self, method: str, **params: object) -> Any:
        self._number += 1
        self._send(_TEXT, json.dumps({"id": self._number, "method": method, "params": params}).encode())
        while True:
            said = self._receive()
            if "method" not in said and said.get("id") == self._number:
                return said.get("result")

    def _receive(self) -> dict[str, Any]:
        """Return the next message, having noted the thread that it says has changed."""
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
        said = object_in(data)
        thread = text(said, "params", "threadId") or text(said, "params", "thread", "id")
        if thread and text(said, "method").startswith("thread/"):
            self._changed.add(thread)
        return said

    def _send(self, kind: int, data: bytes) -> None:
        length = bytes([0x80 | len(data)]) if len(data) < 126 else b"\xfe" + len(data).to_bytes(2)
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


def _session(thread: Any) -> Session | None:
    """Return a thread as a session; None for one that is closed, a sub-agent's, or only there to find a name."""
    status, flags = text(thread, "status", "type"), at(thread, "status", "activeFlags")
    if status in {"", "notLoaded"} or at(thread, "ephemeral") or at(thread, "parentThreadId"):
        return None
    kind = next((kind for flag, kind in _WAITS.items() if isinstance(flags, list) and flag in flags), "")
    report = Report(BLOCKED if kind else _STATES.get(status, ""), "", SERVER, moment(at(thread, "updatedAt")), kind)
    return Session(codex.TABLE.key, text(thread, "id"), text(thread, "cwd"), text(thread, "name"), report)
