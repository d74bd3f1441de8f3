"""A window's requests to a daemon, over its socket or over ssh.

A request that fails either was never sent (`RequestNotSent`) or may have run, so nothing here retries one (RES-05).
"""

from __future__ import annotations

import asyncio
import json
import math
from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Any, NamedTuple

from sot_tui.base import json_values
from sot_tui.base.text import sanitize_line
from sot_tui.wire import client as wire
from sot_tui.wire.machines.status import MachineUnreachable

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.engine.client import Command

_MIN_PART_CHARS = 1 << 16
"""Each part of a reply counts as at least this long, which bounds the number of parts."""


class RequestNotSent(MachineUnreachable):
    """A request never left this process, so it certainly did not run."""


class CollectedReply(NamedTuple):
    """A daemon's response. `text` is the JSON text that came with it, joined if it was sent in parts."""

    response: wire.DaemonResponse
    text: str


def build_command_request(command: Command[Any]) -> dict[str, str]:
    """Return the payload of `tui.do`."""
    return {
        "command": command.spec.name,
        "json": json.dumps(json_values.encode_command(command), separators=(",", ":")),
    }


class DaemonChannel(ABC):
    """Matches responses to requests and joins long replies. Once `lost` is set, every request fails.

    A subclass moves the bytes: it implements `_write`, and passes each response to `_resolve_request`.
    """

    _max_reply_chars: float = math.inf
    _too_large_message = "the request has {size} bytes, and the limit is {limit}"

    def __init__(self) -> None:
        self.lost = asyncio.Event()
        self.error = MachineUnreachable("the connection was closed")
        """Why the connection ended."""
        self._pending: dict[int, asyncio.Future[dict[str, Any]]] = {}
        self._last_id = 0

    def send_request(self, op: str, payload: Mapping[str, Any]) -> asyncio.Future[dict[str, Any]]:
        """Send a request at once and return the future of its response. Raises RequestNotSent."""
        self._last_id += 1
        self._write_frame(self._last_id, "req", op, payload)
        response = self._pending[self._last_id] = asyncio.get_running_loop().create_future()
        return response

    def send_event(self, op: str, payload: Mapping[str, Any]) -> None:
        """Send a frame that gets no response. Raises RequestNotSent."""
        self._write_frame(0, "evt", op, payload)

    async def request(self, op: str, payload: Mapping[str, Any]) -> dict[str, Any]:
        """Send a request and wait for its response. A subclass may add a timeout."""
        return await self.send_request(op, payload)

    async def request_and_collect_reply(self, op: str, payload: Mapping[str, Any]) -> CollectedReply:
        """Send a request and collect all parts of its reply. Raises MachineUnreachable or RequestNotSent."""
        first = part = await self.request(op, payload)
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
            if error := wire.DaemonResponse(part).error_message:
                first = {**first, "error": error}
        return CollectedReply(wire.DaemonResponse(first), "".join(texts))

    def abort(self, reason: str | MachineUnreachable) -> MachineUnreachable:
        """End the connection, fail every pending request, and return the error that they get."""
        if not self.lost.is_set():
            self.error = MachineUnreachable(sanitize_line(reason, 200)) if isinstance(reason, str) else reason
            self.lost.set()
            for response in self._pending.values():
                if not response.done():
                    response.set_exception(self.error)
                    response.exception()  # mark it as retrieved: nobody waits for a ping
            self._pending.clear()
        return self.error

    def _resolve_request(self, number: int, payload: dict[str, Any]) -> None:
        response = self._pending.pop(number, None)
        if response is not None and not response.done():
            response.set_result(payload)

    def _write_frame(self, number: int, kind: str, op: str, payload: Mapping[str, Any]) -> None:
        if self.lost.is_set():
            raise RequestNotSent(self.error.message)
        data = wire.encode_frame(number, kind, op, payload)
        if len(data) - 1 > wire.FRAME_LIMIT:
            raise RequestNotSent(self._too_large_message.format(size=len(data) - 1, limit=wire.FRAME_LIMIT))
        self._write(data)

    @abstractmethod
    def _write(self, data: bytes) -> None:
        """Send one frame without waiting. Raises RequestNotSent."""
