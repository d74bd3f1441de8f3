"""A window's client of a daemon, over its socket or over ssh: requests, commands, and the fleet that the daemon pushes.

A request that fails either was never sent (`RequestNotSent`) or may have run, so nothing here retries one (RES-05).
"""

import asyncio
import json
import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, cast

from sot_tui.base import json_values
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import rpc
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.engine.service_supervisor import wait_for_any_event
from sot_tui.fleet.reading import fleet_deltas
from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.engine.client import Command

_CHUNK = 1 << 16
_MIN_PART_CHARS = 1 << 16
"""Each part of a reply or change counts as at least this long, which bounds the number of parts."""


class RequestNotSent(MachineUnreachable):
    """A request never left this process, so it certainly did not run."""


class CollectedReply(Record):
    """A daemon's response. `text` is the JSON text that came with it, joined if it was sent in parts."""

    response: rpc.DaemonResponse
    text: str


class DaemonRefusal(Exception):
    """The daemon answered a request with an error. The error's text is untrusted."""


def raise_if_refused(response: rpc.DaemonResponse) -> None:
    if response.error_message:
        raise DaemonRefusal(response.error_message)


class WindowClient(ABC):
    """One connection to a daemon. Once `lost` is set, every request fails.

    A subclass opens the streams, runs `_read_frames`, says hello, and decides when silence means a dead connection.

    The client matches responses to its pending requests by id. The daemon pushes the fleet as changes (deltas), which
    are applied to the last fleet received.
    """

    _max_reply_chars: float = math.inf
    _too_large_message = "the request has {size} bytes, and the limit is {limit}"

    def __init__(self) -> None:
        self.lost = asyncio.Event()
        self.error = MachineUnreachable("the connection was closed")
        """Why the connection ended."""
        self._pending: dict[int, asyncio.Future[dict[str, Any]]] = {}
        self._last_id = 0
        self._has_answered = False
        self._received = Fleet()
        """The fleet as the daemon last sent it."""
        self._has_fleet = asyncio.Event()
        self._delta_parts: list[str] = []
        """The parts received so far of a change that did not fit into one frame."""
        self._awaited_revisions: dict[asyncio.Event, int] = {}
        """For each command that waits for its effect, the revision of the fleet that shows it."""

    # -- the fleet -----------------------------------------------------------------------------------------------------

    def follow_fleet(self) -> asyncio.Future[dict[str, Any]]:
        """Ask the daemon to push its fleet. Pass the result to `wait_for_fleet`; other replies may be read first."""
        return self.send_request("tui.follow", {})

    async def wait_for_fleet(self, following: asyncio.Future[dict[str, Any]]) -> None:
        """Wait for the first pushed fleet. Raises DaemonRefusal or MachineUnreachable."""
        raise_if_refused(rpc.DaemonResponse(await following))
        await wait_for_any_event(self._has_fleet, self.lost)
        if self.lost.is_set():
            raise self.error

    async def _receive_delta_part(self, payload: dict[str, Any]) -> None:
        text = payload.get("json")
        if not isinstance(text, str) or not text:
            raise ValueError("a change holds no text")
        self._delta_parts.append(text)
        if sum(max(len(part), _MIN_PART_CHARS) for part in self._delta_parts) > self._max_reply_chars:
            raise ValueError("a change is too long")
        # Only the last part of a change carries the time.
        if payload.get("now") is not None:
            text = "".join(self._delta_parts)
            self._delta_parts = []
            await self._receive_delta(text)

    async def _receive_delta(self, text: str) -> None:
        self._received = await self._decode(text, self._apply_delta)
        self._has_fleet.set()
        if not self.lost.is_set():
            self._on_fleet()
        for has_arrived, revision in self._awaited_revisions.items():
            if self._received.revision >= revision:
                has_arrived.set()

    def _apply_delta(self, delta: Any) -> Fleet:
        return fleet_deltas.apply_fleet_delta(self._received, delta)

    @abstractmethod
    def _on_fleet(self) -> None:
        """React to a new `_received`. One also arrives every few seconds while nothing changes."""

    # -- commands ------------------------------------------------------------------------------------------------------

    async def send_command(self, command: Command[Any], once: str = "") -> CollectedReply:
        """Send a command. With the id `once`, the daemon remembers whether it ran. Raises MachineUnreachable."""
        fields = json.dumps(json_values.encode_command(command), separators=(",", ":"))
        request = {"command": command.spec.name, "json": fields}
        return await self.request_and_collect_reply("tui.do", {**request, "once": once} if once else request)

    async def receive_result[T](self, command: Command[T], reply: CollectedReply) -> T:
        """Return a command's result once the fleet shows its effect, which travels separately and may come later.

        Raises DaemonRefusal, or ValueError if the reply is malformed.
        """
        raise_if_refused(reply.response)
        convert = partial(json_values.decode_value, command.spec.result, lenient=True)
        result = cast("T", await self._decode(reply.text, convert))
        revision = reply.response.payload.get("revision")  # `tui.fate`, which repeats a lost result, has none
        if command.needs_write_access() and isinstance(revision, int):
            await self._wait_for_revision(revision)
        return result

    async def _wait_for_revision(self, revision: int) -> None:
        if self.lost.is_set() or self._received.revision >= revision:
            return
        has_arrived = asyncio.Event()
        self._awaited_revisions[has_arrived] = revision
        try:
            await has_arrived.wait()
        finally:
            del self._awaited_revisions[has_arrived]

    async def _decode[T](self, text: str, convert: Callable[[Any], T]) -> T:
        return convert(json.loads(text))

    # -- frames --------------------------------------------------------------------------------------------------------

    def send_request(self, op: str, payload: Mapping[str, Any]) -> asyncio.Future[dict[str, Any]]:
        """Send a request at once and return the future of its response. Raises RequestNotSent."""
        self._last_id += 1
        self._write_frame(self._last_id, "req", op, payload)
        response: asyncio.Future[dict[str, Any]] = asyncio.get_running_loop().create_future()
        self._pending[self._last_id] = response
        return response

    def send_event(self, op: str, payload: Mapping[str, Any]) -> None:
        """Send a frame that gets no response. Raises RequestNotSent."""
        self._write_frame(0, "evt", op, payload)

    async def request(self, op: str, payload: Mapping[str, Any]) -> dict[str, Any]:
        """Send a request and wait for its response."""
        return await self.send_request(op, payload)

    async def request_and_collect_reply(self, op: str, payload: Mapping[str, Any]) -> CollectedReply:
        """Send a request and collect all parts of its reply. Raises MachineUnreachable or RequestNotSent.

        A reply that does not fit into one frame has a ticket in `more`, with which the next part is requested.
        """
        first = await self.request(op, payload)
        part = first
        texts: list[str] = []
        length = 0
        while isinstance(text := part.get("json"), str):
            texts.append(text)
            length += max(len(text), _MIN_PART_CHARS)
            if length > self._max_reply_chars:
                raise self.abort("it sent a reply that is too long")
            if not isinstance(part.get("more"), int):
                break
            try:
                part = await self.request("tui.more", {"ticket": part["more"]})
            except RequestNotSent:
                raise self.error from None  # the request itself was sent
            error = rpc.DaemonResponse(part).error_message
            if error:
                first = {**first, "error": error}
        return CollectedReply(rpc.DaemonResponse(first), "".join(texts))

    def abort(self, reason: str | MachineUnreachable) -> MachineUnreachable:
        """End the connection, fail every pending request, and return the error that they get."""
        if not self.lost.is_set():
            self.error = MachineUnreachable(sanitize_line(reason, 200)) if isinstance(reason, str) else reason
            self.lost.set()
            self.stop_waiting(self.error)
        return self.error

    def stop_waiting(self, error: MachineUnreachable) -> None:
        """Fail every request that has no response yet. The daemon may still carry them out."""
        for response in self._pending.values():
            if not response.done():
                response.set_exception(error)
                response.exception()  # mark it as retrieved: nobody waits for a ping
        self._pending.clear()
        for has_arrived in self._awaited_revisions:
            has_arrived.set()

    async def _read_frames(self, reader: asyncio.StreamReader) -> None:
        """Handle the daemon's frames in order until its stream ends. Raises ValueError or OSError."""
        buffer = bytearray()
        while chunk := await reader.read(_CHUNK):
            self._on_bytes()
            buffer += chunk
            # The last piece is an incomplete line. A buffer that gained no line break is not searched again.
            *lines, buffer = buffer.split(b"\n") if b"\n" in chunk else [buffer]
            if len(buffer) > rpc.FRAME_LIMIT:
                raise ValueError("a line is too long")
            for line in lines:
                frame = rpc.decode_frame(bytes(line))
                if frame is None or not isinstance(frame.payload, dict):
                    self._on_stray_line(len(line) + 1)
                elif frame.kind == "res":
                    self._has_answered = True
                    self._resolve_request(frame.number, frame.payload)
                elif frame.kind == "evt" and not self.lost.is_set():
                    self._on_event(frame.op, frame.payload)
                    if frame.op == "tui.delta":
                        await self._receive_delta_part(frame.payload)
                await asyncio.sleep(0)  # a flood of frames must not keep the caller's loop from its other work

    def _on_bytes(self) -> None:  # noqa: B027  (optional)
        """React to any sign of life."""

    @abstractmethod
    def _on_stray_line(self, size: int) -> None:
        """React to a line that is not a frame."""

    def _on_event(self, op: str, payload: dict[str, Any]) -> None:  # noqa: B027  (optional)
        """React to an event. Raises ValueError if it is malformed."""

    def _resolve_request(self, number: int, payload: dict[str, Any]) -> None:
        response = self._pending.pop(number, None)
        if response is not None and not response.done():
            response.set_result(payload)

    def _write_frame(self, number: int, kind: str, op: str, payload: Mapping[str, Any]) -> None:
        if self.lost.is_set():
            raise RequestNotSent(self.error.message)
        data = rpc.encode_frame(number, kind, op, payload)
        if len(data) - 1 > rpc.FRAME_LIMIT:
            raise RequestNotSent(self._too_large_message.format(size=len(data) - 1, limit=rpc.FRAME_LIMIT))
        self._write(data)

    @abstractmethod
    def _write(self, data: bytes) -> None:
        """Send one frame without waiting. Raises RequestNotSent."""
