"""A scripted daemon on a real Unix socket. It writes frames by hand, without the product's codec.

It answers the hello and then one request, repeating each op and id. A test can make it insert data, truncate or delay a
reply, refuse, or stay silent. Everything received is recorded.
"""

import json
import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, Self

MISMATCH = {
    "error": "protocol mismatch: backend 0.6.1 (protocol 2) vs frontend comm (protocol 3) — update the older side",
    "code": "protocol_mismatch",
}
"""The hello reply of a daemon with an older protocol."""
TWO_ACCOUNTS = {"error": "this host has said hello as two OS accounts", "code": "os_user_conflict"}
"""The hello reply of a daemon that has seen two accounts from one host."""
HELLO_REPLY = {
    "session_id": "6f0c",
    "revision": 12,
    "snapshot_pending": False,
    "host": "atlas",
    "project_root": "/home/u",
    "label": "sot",
    "clients_connected": 1,
    "protocol": 3,
    "app_version": "0.6.6",
    "proxy": False,
}
EVENT = {"action": "agent_state", "slug": "", "workspace_id": ""}
DEADLINE_S = 60.0
"""Timeout for each step, so that a broken test ends."""


def line(kind: str, op: str, payload: object, number: int = 1, rev: int | None = None) -> bytes:
    """Return one frame as a daemon writes it."""
    frame: dict[str, Any] = {"v": 1, "id": number, "kind": kind, "op": op}
    if rev is not None:
        frame["rev"] = rev
    frame["payload"] = payload
    return json.dumps(frame, ensure_ascii=False, separators=(",", ":")).encode() + b"\n"


class ScriptedDaemon:
    """A scripted daemon, as a context manager."""

    def __init__(self, path: Path, answers: dict[str, object] | None = None) -> None:
        self.path = path
        self.answers = answers or {}
        """The reply for each op: a payload, a function of the request's payload, or None for no reply."""
        self.hello: object = HELLO_REPLY
        """The reply to the hello, or None for no reply."""
        self.preamble = b""
        """Bytes to send before anything else."""
        self.between_replies = b""
        """Bytes to send between the two replies."""
        self.closes_at_hello = False
        """Whether to close after the hello reply, leaving the request unread."""
        self.reply_byte_limit = 1 << 30
        """How many bytes of the reply to send before closing."""
        self.hold: threading.Event | None = None
        """If present, the reply waits for this event."""
        self.received_bytes: list[bytes] = []
        """The bytes received on each connection."""
        self.requests: list[tuple[str, Any]] = []
        """The op and payload of each request, except hellos."""
        self._stop = threading.Event()
        self._threads: list[threading.Thread] = []

    @property
    def endpoint(self) -> str:
        return f"unix:{self.path}"

    def ops(self) -> list[str]:
        return [op for op, _ in self.requests]

    def __enter__(self) -> Self:
        self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self._listener.bind(str(self.path))
        self._listener.listen(16)
        self._start(self._accept)
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        if self.hold is not None:
            self.hold.set()
        with suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)  # wakes the accept
        self._listener.close()
        for thread in self._threads:
            thread.join(DEADLINE_S)
            assert not thread.is_alive()

    def _start(self, run: Callable[..., None], *args: object) -> None:
        thread = threading.Thread(target=run, args=args, daemon=True)
        self._threads.append(thread)
        thread.start()

    def _accept(self) -> None:
        while not self._stop.is_set():
            try:
                connection, _ = self._listener.accept()
            except OSError:
                return
            self._start(self._serve, connection)

    def _serve(self, connection: socket.socket) -> None:
        connection.settimeout(DEADLINE_S)
        with connection, suppress(OSError), connection.makefile("rb") as lines:
            connection.sendall(self.preamble)
            if self.closes_at_hello:
                # Read only one byte, so that unread data remains when the connection closes.
                connection.recv(1)
                connection.sendall(line("res", "hello", self.hello))
                return
            hello = lines.readline()
            if self.hello is not None:
                connection.sendall(line("res", "hello", self.hello, rev=12))
            connection.sendall(self.between_replies)
            request = lines.readline()
            self.received_bytes.append(hello + request)
            frame = json.loads(request)
            self.requests.append((frame["op"], frame["payload"]))
            answer = self.answers.get(frame["op"], {"error": f"unknown op: {frame['op']}"})
            if callable(answer):
                answer = answer(frame["payload"])
            if self.hold is not None:
                self.hold.wait(DEADLINE_S)
            if answer is not None:
                data = line("res", frame["op"], answer, number=frame["id"])
                connection.sendall(data[: self.reply_byte_limit])
                if self.reply_byte_limit < len(data):
                    return
            lines.read()  # until the client disconnects
