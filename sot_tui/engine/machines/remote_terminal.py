"""A live view of an agent's terminal on another machine, over one channel of the connection to its daemon.

The daemon pushes screens (`engine/control_socket/ops/terminal_relay.py`), and keys are sent without waiting for their
responses. So a typed key appears on screen after one round trip, even while earlier keys are still in transit.
"""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, cast

from sot_tui.base.errors import SotError
from sot_tui.base.text import sanitize_line
from sot_tui.client.machines import untrusted
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.engine.control_socket.ops.terminal_relay import PUSHED_SCREEN_ID, UNACKNOWLEDGED_SCREENS
from sot_tui.engine.machines import decoding
from sot_tui.engine.terminals.capsule import capsule_protocol
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleUnreachable
lazy from sot_tui.engine.machines.ssh_connection import SshDaemonConnection
lazy from sot_tui.engine.terminals.terminal_values import KeyPress, MouseInput, TerminalSnapshot

RESPONSE_SECS = 30.0
"""How long a request may take. It is generous, because a dead connection is noticed by its silence first."""
_MAX_PARTS = 200
"""The most messages in one response. The largest screen with a different style in every cell needs about 110."""
_SETUP_ID = 1 << 52
OPENING_REQUESTS = b"".join(
    capsule_protocol.encode_line({"id": _SETUP_ID, **request})
    for request in ({"op": "hello", "lane": capsule_protocol.PROTOCOL_VERSION}, {"op": "watch"})
).decode()
"""Sent with the request that opens a channel, so that the first screen comes back in the same round trip."""
_READ_ONLY_OPS = frozenset({"status", "history", "watch"})


class _ChannelWriter:
    """The part of `asyncio.StreamWriter` that `CapsuleClient` uses, writing to a channel instead of a socket."""

    def __init__(self, connection: SshDaemonConnection, channel: int) -> None:
        self._connection = connection
        self._channel = channel
        self.transport = self

    def send_channel_event(self, **fields: object) -> None:
        with suppress(MachineUnreachable):  # the owner of the connection closes every channel when it is lost
            self._connection.send_event("tui.terminal", {"channel": self._channel, **fields})

    def write(self, data: bytes) -> None:
        self.send_channel_event(data=data.decode())

    def get_write_buffer_size(self) -> int:
        return 0

    def close(self) -> None:
        self.send_channel_event(closed=True)

    async def wait_closed(self) -> None:
        """Do nothing, since this writer buffers no data. It exists to match `asyncio.StreamWriter`."""


class RemoteTerminal(CapsuleClient):
    """The viewer of a terminal on another machine. It is read-only if `input_refusal` is set."""

    def __init__(self, connection: SshDaemonConnection, channel: int, input_refusal: str | None) -> None:
        self._channel_writer = _ChannelWriter(connection, channel)
        reader = asyncio.StreamReader(limit=capsule_protocol.LINE_LIMIT + 1)
        super().__init__(reader, cast("asyncio.StreamWriter", self._channel_writer), RESPONSE_SECS)
        self._input_refusal = input_refusal
        self._screen_parts: list[dict[str, Any]] = []
        self._newest: TerminalSnapshot | None = None
        self._has_screen = asyncio.Event()
        self._unacknowledged = 0
        self._unawaited: set[int] = set()
        """The ids of the input requests whose responses nobody waits for."""
        self._late_error = ""
        self.on_closed(self._has_screen.set)

    def handle_daemon_event(self, event: dict[str, Any]) -> None:
        """Handle an event that the remote daemon sent for this terminal."""
        if self.closed.is_set() or self._reader.at_eof():
            return
        data = event.get("data")
        if isinstance(data, str):
            self._reader.feed_data(data.encode("utf-8", "replace"))
        if event.get("closed"):
            self._reader.feed_eof()

    def disconnect(self, reason: str) -> None:
        """Close the view because the connection to its machine is gone."""
        self._abort_connection(reason)

    async def fetch_screen_snapshot(self) -> TerminalSnapshot:
        """Return the newest screen that the daemon has pushed. Only the first call waits."""
        await self._has_screen.wait()
        if self._newest is None or self.closed.is_set():
            raise CapsuleUnreachable(f"the terminal is gone: {self.close_reason}")
        # Screens are acknowledged in batches, well before the daemon would have to wait.
        if self._unacknowledged >= UNACKNOWLEDGED_SCREENS // 4:
            self._channel_writer.send_channel_event(shown=self._unacknowledged)
            self._unacknowledged = 0
        return self._newest

    async def send_keys(self, pressed: Iterable[KeyPress]) -> str:
        """Send keys without waiting for a response. Return an error that earlier input has caused, or "" if none."""
        return self._send_input("keys", keys=[capsule_protocol.encode_key(key) for key in pressed])

    async def send_mouse_event(self, mouse: MouseInput) -> str:
        """Send a mouse event without waiting for a response. Return any error from earlier input, or ""."""
        return self._send_input("mouse", **capsule_protocol.encode_mouse(mouse))

    def _send_input(self, op: str, **fields: object) -> str:
        if self._input_refusal:
            return self._input_refusal
        self._unawaited.add(self._write_request(op, **fields))
        error = self._late_error
        self._late_error = ""
        return error

    async def _send_request(self, op: str, **fields: object) -> list[dict[str, Any]]:
        if self._input_refusal and op not in _READ_ONLY_OPS:
            return [{"error": self._input_refusal}]
        return await super()._send_request(op, **fields)

    def _sanitize_and_handle_message(self, message: dict[str, Any]) -> None:
        try:
            self._handle_sanitized_daemon_message(untrusted.sanitize_json_value(message))
        except (SotError, ArithmeticError, AttributeError) as error:
            raise ValueError(str(error)) from error

    def _handle_sanitized_daemon_message(self, message: dict[str, Any]) -> None:
        number = message.get("id")
        decoding.remove_file_links(message)
        if number == PUSHED_SCREEN_ID:
            self._buffer_and_assemble_screen_parts(message)
        elif number == _SETUP_ID and "error" in message:
            raise ValueError(sanitize_line(str(message["error"]), 200))
        elif number in self._unawaited:
            self._unawaited.discard(number)
            self._late_error = sanitize_line(str(message.get("error", "")), 200) or self._late_error
        elif number in self._pending and len(self._pending[number].parts) > _MAX_PARTS:
            raise ValueError("a response is too long")
        elif message.get("event") != "signs":
            super()._sanitize_and_handle_message(message)

    def _buffer_and_assemble_screen_parts(self, message: dict[str, Any]) -> None:
        self._screen_parts.append(message)
        if len(self._screen_parts) > _MAX_PARTS or self._unacknowledged >= UNACKNOWLEDGED_SCREENS:
            raise ValueError("it sends more than was asked for")
        if message.get("more") is not True:
            parts = self._screen_parts
            self._screen_parts = []
            self._newest = self._decode_snapshot(parts)
            self._unacknowledged += 1
            self._has_screen.set()
            for changed in tuple(self._on_changed):
                changed()
