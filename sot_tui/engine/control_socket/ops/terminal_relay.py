"""Relays agents' terminals to a dashboard on another machine.

Each terminal is a numbered channel within that dashboard's single connection. A channel carries the terminal host
process's protocol (`capsule_protocol`) unchanged, with one addition: when the screen changes, the relay fetches the new
screen and sends it unasked. So a typed key appears after one round trip instead of two. The dashboard acknowledges the
screens that it has shown, which limits how many can be in transit over a slow connection.
"""

import asyncio
import codecs
import json
import math
from contextlib import suppress

from sot_tui.base import paths, peers
from sot_tui.client import rpc
from sot_tui.comm import names
from sot_tui.engine.client import TerminalUnavailable
from sot_tui.engine.control_socket.ops import window_ops
from sot_tui.engine.control_socket.ops.request import (
    InvalidRequestPayload,
    OpContext,
    OpReply,
    OpRequest,
    build_error_reply,
)
from sot_tui.engine.service_supervisor import wait_for_event
from sot_tui.engine.terminals import last_screen
from sot_tui.engine.terminals.capsule import capsule_protocol
lazy from sot_tui.engine.control_socket.ops.connection import PeerConnection

CHANNELS_LIMIT = 64
"""The most terminals that one connection may have open."""
PUSHED_SCREEN_ID = 0
"""The request id of the screens that the relay requests. Clients count theirs from 1."""
UNACKNOWLEDGED_SCREENS = 16
"""How many screens may be on their way. That allows 60 a second at a round trip of 200 ms."""
TYPING_SECS = 0.5
TYPING_PAUSE_SECS = 0.005
WATCHING_PAUSE_SECS = 0.1
"""For this long after input, screens follow each other after the first pause, and otherwise after the second."""
_CHUNK_BYTES = 1 << 17
"""Bytes of a channel in one frame. Escaping makes them at most six times as long."""
_INPUT_BUFFER_BYTES = 1 << 22
_CHANGED_EVENT = b'{"event":"changed"'
_PUSHED_SCREEN = b'{"id":%d,' % PUSHED_SCREEN_ID


class TerminalRelay:
    """One open channel between a client and the process that owns an agent's terminal."""

    def __init__(
        self, peer: PeerConnection, channel: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self._peer = peer
        self._channel = channel
        self._reader = reader
        self._writer = writer
        self._changed = asyncio.Event()
        self._acknowledged = asyncio.Event()
        self._typed = asyncio.Event()
        self._revision = -1
        self._unacknowledged = 0
        self._typed_at = -math.inf

    def forward_input(self, text: str) -> None:
        """Forward complete protocol lines from the client to the terminal. Disconnect if it has stopped reading."""
        if self._writer.transport.get_write_buffer_size() > _INPUT_BUFFER_BYTES:
            self.close()
        elif not self._writer.is_closing():
            self._typed_at = asyncio.get_running_loop().time()
            self._typed.set()
            self._writer.write(text.encode("utf-8", "replace"))

    def acknowledge_screen_updates(self, count: int) -> None:
        self._unacknowledged = max(0, self._unacknowledged - count)
        self._acknowledged.set()

    def close(self) -> None:
        self._writer.close()

    async def forward_output(self) -> None:
        """Pass the terminal's messages on to the client until either side closes the channel."""
        requesting = asyncio.create_task(self._request_changed_screens(), name="sot-relay-screens")
        try:
            with suppress(OSError, ValueError, LookupError):
                while (line := await self._reader.readline()).endswith(b"\n"):
                    await self._forward_line(line)
            await self._send_event({"closed": True})
        finally:
            requesting.cancel()
            self.close()
            self._peer.terminals.pop(self._channel, None)

    async def _forward_line(self, line: bytes) -> None:
        if line.startswith(_CHANGED_EVENT):
            self._changed.set()
            return
        if line.startswith(_PUSHED_SCREEN):
            self._revision = json.loads(line).get("revision", self._revision)
        # The decoder holds back a character that a chunk boundary cuts in two.
        decoder = codecs.getincrementaldecoder("utf-8")("replace")
        for start in range(0, len(line), _CHUNK_BYTES):
            await self._send_event({"data": decoder.decode(line[start : start + _CHUNK_BYTES])})

    async def _send_event(self, fields: dict[str, object]) -> None:
        await self._peer.send(rpc.encode_frame(0, "evt", "tui.terminal", {"channel": self._channel, **fields}))

    async def _request_changed_screens(self) -> None:
        """Ask the capsule for each changed screen on the client's behalf, as fast as the client acknowledges them."""
        clock = asyncio.get_running_loop().time
        while True:
            await self._changed.wait()
            while self._unacknowledged >= UNACKNOWLEDGED_SCREENS:
                self._acknowledged.clear()
                await self._acknowledged.wait()
            self._changed.clear()
            self._typed.clear()
            self._unacknowledged += 1
            request = {"id": PUSHED_SCREEN_ID, "op": "snapshot", "since": self._revision}
            self._writer.write(capsule_protocol.encode_line(request))
            is_typing = clock() - self._typed_at < TYPING_SECS
            await wait_for_event(self._typed, TYPING_PAUSE_SECS if is_typing else WATCHING_PAUSE_SECS)


async def open_terminal(context: OpContext, request: OpRequest) -> OpReply:
    """Open a channel to an agent's terminal. If it is not running, return the reason and its last screen instead."""
    peer = request.peer
    row = request.get_string("row")
    channel = _require_whole_number_field(request, "channel")
    refusal = await window_ops.refuse_unless_peer_is_user(context, peer)
    if refusal:
        context.client.log_refused_caller(
            "opening a terminal", window_ops.identify_command_sender(peer), str(refusal.payload["error"])
        )
        return refusal
    viewer = await context.client.open_viewer(row)
    if isinstance(viewer, TerminalUnavailable):
        return await _describe_stopped_terminal(context, peer, viewer)
    await viewer.close()  # the relay passes lines on unparsed, so it needs a connection of its own
    streams = await _connect_to_terminal(context, row)
    if streams is None:
        return await _describe_stopped_terminal(context, peer, TerminalUnavailable("it has just stopped"))
    reader, writer = streams
    if channel in peer.terminals or len(peer.terminals) >= CHANNELS_LIMIT:
        writer.close()
        return build_error_reply("too_many_terminals", f"no more than {CHANNELS_LIMIT} terminals can be open")
    relay = TerminalRelay(peer, channel, reader, writer)
    peer.terminals[channel] = relay
    relay.forward_input(request.get_string("data", ""))
    if not peer.start_task(f"terminal-{channel}", relay.forward_output):
        relay.close()
    return OpReply({"ok": True})


def handle_terminal_event(request: OpRequest) -> None:
    """Handle a client's event for an open terminal: input, a screen acknowledgement or a request to close.

    Raises InvalidRequestPayload.
    """
    relay = request.peer.terminals.get(_require_whole_number_field(request, "channel"))
    if relay is None:
        return
    data = request.get_string("data", "")
    if data:
        relay.forward_input(data)
    if "shown" in request.as_dict():
        relay.acknowledge_screen_updates(_require_whole_number_field(request, "shown"))
    if request.get_bool("closed"):
        relay.close()


async def _connect_to_terminal(
    context: OpContext, row: str
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter] | None:
    if not names.is_file_safe_handle(row):
        return None
    path = paths.capsule_socket_path(paths.row_folder(context.environ, row))
    try:
        reader, writer = await asyncio.open_unix_connection(path, limit=capsule_protocol.LINE_LIMIT + 1)
    except OSError, ValueError:
        return None
    try:
        peers.require_peer_is_same_user(writer.get_extra_info("socket"))
    except OSError:
        writer.close()
        return None
    return reader, writer


async def _describe_stopped_terminal(context: OpContext, peer: PeerConnection, stopped: TerminalUnavailable) -> OpReply:
    screen = await context.in_thread(last_screen.serialize_screen, stopped.screen) if stopped.screen else ""
    return OpReply(
        {
            "reason": stopped.message,
            "ended": stopped.ended,
            **window_ops.split_reply_and_return_first_part(peer, screen),
        }
    )


def _require_whole_number_field(request: OpRequest, key: str) -> int:
    value = request.as_dict().get(key)
    if not isinstance(value, int) or value < 0:
        raise InvalidRequestPayload(f"`{key}` is not a whole number")
    return value
