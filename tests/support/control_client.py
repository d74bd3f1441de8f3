"""A control socket client that sends the same bytes as the shell scripts.

It deliberately avoids the product's codec: frames are written by hand, and replies are found by searching for the op's
name.
"""

import asyncio
import json
import os
from types import TracebackType
from typing import Any, Self

DEADLINE_S = 60.0
"""How long to wait for a reply. This only ends a hung test."""


def hello(role: str = "cli", name: str = "", host: str = "atlas", **fields: object) -> bytes:
    """Return a hello frame as the shell scripts write it."""
    payload = {
        "client_id": "sot-comm",
        "last_seen_revision": 0,
        "protocol": 3,
        "app_version": "comm",
        "host": host,
        "os_user": f"uid:{os.geteuid()}",
        "role": role,
        "name": name,
        **fields,
    }
    return request("hello", {key: value for key, value in payload.items() if value is not None}, 1)


def request(op: str, payload: object, number: int = 1) -> bytes:
    body = json.dumps(payload, ensure_ascii=False, separators=(",", ":"))
    return f'{{"v":1,"id":{number},"kind":"req","op":"{op}","payload":{body}}}\n'.encode()


class ControlClient:
    """One connection to the control socket, as an async context manager."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.lines: list[bytes] = []
        """Every line received so far."""

    async def __aenter__(self) -> Self:
        self.reader, self.writer = await asyncio.open_unix_connection(self.path, limit=4 << 20)
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.writer.transport.abort()

    def send(self, data: bytes) -> None:
        self.writer.write(data)

    async def line(self) -> bytes:
        """Return the next line, or b"" at EOF."""
        async with asyncio.timeout(DEADLINE_S):
            try:
                line = await self.reader.readline()
            except ConnectionResetError:
                return b""
        if line:
            self.lines.append(line)
        return line

    async def frame(self, op: str, kind: str = "res") -> dict[str, Any]:
        """Return the next frame with this op and kind, skipping all others."""
        while line := await self.line():
            if f'"op":"{op}"'.encode() in line and f'"kind":"{kind}"'.encode() in line:
                frame: dict[str, Any] = json.loads(line)
                return frame
        raise AssertionError(f"the connection closed before a {kind} of {op}; received {self.lines}")

    async def event(self, op: str) -> Any:
        return (await self.frame(op, "evt"))["payload"]

    async def read_to_eof(self) -> bytes:
        """Read until EOF and return the data."""
        async with asyncio.timeout(DEADLINE_S):
            try:
                return await self.reader.read()
            except ConnectionResetError:
                return b""

    async def send_hello(self, **fields: Any) -> dict[str, Any]:
        """Send a hello and return the reply frame."""
        self.send(hello(**fields))
        return await self.frame("hello")

    async def ask(self, op: str, payload: object, number: int = 7) -> Any:
        """Send a request on the open connection and return the reply's payload."""
        self.send(request(op, payload, number))
        while True:
            frame = await self.frame(op)
            if frame["id"] == number:
                return frame["payload"]


async def request_like_script(path: str, op: str, payload: object, **fields: Any) -> Any:
    """Send a hello and a request in one write, both with id 1, as scripts do. Return the reply's payload."""
    async with ControlClient(path) as client:
        client.send(hello(**fields) + request(op, payload))
        return (await client.frame(op))["payload"]
