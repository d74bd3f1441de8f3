"""The asyncio client for a capsule's socket.

The protocol is private and versioned (see `capsule_protocol`), and the capsule must run as the same user. A timeout or
a malformed response closes the connection; the capsule's state is then unknown, and the caller may reconnect. Screens
are transferred as the rows changed since the last snapshot. A missing response is never treated as success.
"""

from __future__ import annotations

import asyncio
import base64
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Self

from sot_tui.agents import terminal_signs
from sot_tui.base import peers
from sot_tui.base.errors import SotError
from sot_tui.engine.rows import lane_wire, last_screen
from sot_tui.engine.rows.lane_wire import LANE, Malformed
from sot_tui.engine.rows.terminal_values import History, Snapshot
from sot_tui.wake import passthrough

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from sot_tui.base.clock import Clock
    from sot_tui.engine.rows.terminal_values import Key, Mouse
    from sot_tui.wake.terminal import Screen

ANSWER_SECS = 2.0
"""Default response timeout. It can be short because a capsule never blocks."""

PASTE_CHARS = 1 << 13
"""Characters per part of a long paste. At four bytes each, that is half of the agent's input buffer."""
PASTE_WAIT_SECS = 5.0
"""A paste is abandoned if the agent reads none of it for this long. Shorter than the capsule's own timeout."""
PASTE_PAUSE_SECS = 0.01

_OUTGOING_LIMIT = 1 << 22
STILL_SECS = 0.3
"""How long the screen must be unchanged before Enter is sent after typed text (docs/reference/socket.md)."""
STILL_LIMIT_SECS = 3.0
"""Maximum wait for the screen to stop changing."""


class LaneGone(SotError):
    """The capsule did not respond on this connection. Reconnect, or check whether its process is alive."""


class LaneForeign(SotError):
    """The capsule uses another protocol version, and must be left alone."""

    def __init__(self, message: str, version: int) -> None:
        super().__init__(message)
        self.version = version

    def __reduce__(self) -> tuple[type[LaneForeign], tuple[str, int]]:
        return LaneForeign, (self.sentence, self.version)


@dataclass(frozen=True, slots=True)
class LaneStatus:
    """A capsule's response to a status request. Strings that come from the agent are untrusted."""

    pid: int
    """The capsule's pid."""
    start: str
    """The capsule's start time, in the format of `process_proof`."""
    row: str
    """The row's folder."""
    run: str
    phase: str
    """`starting`, `ready`, `ending` or `ended`."""
    agent: int
    """The agent's pid."""
    exit: int | None
    signal: int | None
    reason: str
    """Why the agent was asked to stop."""
    revision: int
    lag: int
    synchronizing: bool
    queued: int
    """Bytes of input not yet written to the agent's terminal."""
    title: str
    status: str
    began: float
    cols: int
    lines: int
    sized_by: str
    lost: int
    """Characters that could not be recorded since the last successful write."""
    faults: int
    """The number of exceptions in the terminal emulator."""
    fault: str
    """The capsule's last error; empty if there was none."""


@dataclass(slots=True)
class _Asked:
    answered: asyncio.Future[list[dict[str, Any]]]
    parts: list[dict[str, Any]]


class Lane:
    """A connection to one capsule. Create it with `open`. Once `closed` is set, all requests fail."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, timeout_s: float) -> None:
        self._reader, self._writer = reader, writer
        self._timeout_s = timeout_s
        self._number = 0
        self._asked: dict[int, _Asked] = {}
        self._changed: list[Callable[[], None]] = []
        self._on_signs: Callable[[terminal_signs.Signs], None] = lambda _: None
        self._on_copied: Callable[[str], None] = lambda _: None
        self._on_closed: list[Callable[[], None]] = []
        self._rows: tuple[lane_wire.Row, ...] = ()
        self._revision = -1
        self.closed = asyncio.Event()
        """Set when the connection has ended."""
        self.why_closed = ""
        self.has_ended = False
        """Whether the capsule has reported that its run is over and recorded on disk."""
        self._listening = asyncio.create_task(self._listen(), name="lane")

    @classmethod
    async def open(cls, path: str, timeout_s: float = ANSWER_SECS) -> Self:
        """Connect to a capsule's socket. Raises CapsuleUnreachable or CapsuleVersionMismatch."""
        try:
            async with asyncio.timeout(timeout_s):
                reader, writer = await asyncio.open_unix_connection(path, limit=lane_wire.LINE_LIMIT + 1)
        except (OSError, TimeoutError, ValueError) as error:
            raise LaneGone(f"no capsule answers at {path}: {str(error) or 'it does not accept'}") from error
        try:
            peers.require_own(writer.get_extra_info("socket"))
        except OSError as error:
            writer.close()
            raise LaneGone(f"{path}: {error.strerror}") from error
        client = cls(reader, writer, timeout_s)
        try:
            await client._greet()
        except BaseException:
            await client.close()
            raise
        return client

    async def _greet(self) -> None:
        response = (await self._ask("hello", lane=LANE))[0]
        if "error" in response:
            version = response.get("lane")
            raise LaneForeign(str(response["error"]), version if isinstance(version, int) else 0)

    # -- status and screen ---------------------------------------------------------------------------------------------

    async def status(self) -> LaneStatus:
        response = (await self._parts("status"))[0]
        try:
            return LaneStatus(**{name: response[name] for name in LaneStatus.__slots__})
        except LookupError as error:
            raise self._broken(f"a status without {error}") from error

    async def snapshot(self) -> Snapshot:
        parts = await self._parts("snapshot", since=self._revision)
        first = parts[0]
        try:
            screen = self._merged(first, parts)
            user_idle_s = first.get("person_s")
            return Snapshot(
                screen,
                str(first["phase"]),
                int(first["lag"]),
                bool(first["synchronizing"]),
                queued=int(first.get("queued", 0)),
                inputs=int(first.get("inputs", 0)),
                person_s=None if user_idle_s is None else float(user_idle_s),
                signs=terminal_signs.from_json(first["signs"])
                if "signs" in first
                else terminal_signs.of_status(screen.status, screen.title),
            )
        except (LookupError, TypeError, ValueError, Malformed) as error:
            raise self._broken(f"a screen that cannot be read: {error}") from error

    async def history(self, start: int, count: int) -> History:
        """Return scrollback rows from index `start`, limited to those still stored and to one response."""
        parts = await self._parts("history", start=start, count=min(count, lane_wire.HISTORY_ROWS))
        try:
            columns, first, total = (int(parts[0][name]) for name in ("cols", "first", "total"))
            rows: dict[int, lane_wire.Row] = {}
            for part in parts:
                rows |= lane_wire.rows_of(part, columns)
            indexes = sorted(rows)
            wrapped = lane_wire.wrapped_of(parts[0], indexes, columns)
            begin = min(indexes, default=max(start, first))
            return History(first, total, begin, tuple(rows[index] for index in indexes), wrapped)
        except (LookupError, TypeError, ValueError, Malformed) as error:
            raise self._broken(f"history that cannot be read: {error}") from error

    def on_changed(self, callback: Callable[[], None]) -> None:
        """Register a callback for screen changes. It fires once, and is re-armed by the next `snapshot`."""
        self._changed.append(callback)
        if len(self._changed) == 1:
            self._post("watch")

    def on_copied(self, callback: Callable[[str], None]) -> None:
        """Register a callback for text that the program copies to the clipboard. Older capsules report none."""
        self._on_copied = callback
        with suppress(LaneGone):
            self._post("copies")

    async def follow(self, callback: Callable[[terminal_signs.Signs], None]) -> bool:
        """Call `callback` with the foreground program's status, now and on each change. False for older capsules."""
        self._on_signs = callback
        return not await self._told("follow")

    async def viewed(self) -> None:
        """Tell the capsule that the user has seen the agent's latest status report."""
        await self._told("viewed")

    def on_closed(self, callback: Callable[[], None]) -> None:
        if self.closed.is_set():
            callback()
        else:
            self._on_closed.append(callback)

    # -- input and control ---------------------------------------------------------------------------------------------

    async def keys(self, pressed: Iterable[Key]) -> str:
        """Send key presses. Return an error message, or "" on success."""
        return await self._told("keys", keys=[lane_wire.of_key(key) for key in pressed])

    async def mouse(self, mouse: Mouse) -> str:
        """Send a mouse event. Return an error message, or "" on success."""
        return await self._told("mouse", **lane_wire.of_mouse(mouse))

    async def paste(self, text: str) -> str:
        """Paste text of any length as fast as the agent reads it. Return an error message, or "" on success."""
        if len(text) <= PASTE_CHARS:
            return await self._told("paste", text=text)
        part, offset = "first", 0
        while offset < len(text):
            end = min(offset + PASTE_CHARS, len(text))
            end += text[end - 1 : end + 1] == "\r\n"  # do not split CRLF into two line breaks
            error = await self._pasted("last" if end == len(text) else part, text[offset:end])
            if error:
                if offset:
                    await self._told("paste", part="drop", text="")
                    error = f"{offset} of {len(text)} characters were pasted, and then: {error}"
                return error
            part, offset = "next", end
        return ""

    async def _pasted(self, part: str, text: str) -> str:
        """Send one part of a paste, retrying while the input buffer is full. Return an error message or ""."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + PASTE_WAIT_SECS
        while True:
            response = (await self._ask("paste", part=part, text=text))[0]
            if response.get("code") != "input_refused" or clock() > deadline:
                return str(response.get("error", ""))
            await asyncio.sleep(PASTE_PAUSE_SECS)

    async def type(self, data: bytes) -> str:
        """Send raw bytes. Return an error message, or "" on success."""
        return _too_much(len(data)) or await self._told("type", data_b64=base64.b64encode(data).decode())

    async def type_on(self, data: bytes, snapshot: Snapshot) -> str:
        """Send bytes only if the screen and input are unchanged since a snapshot. Return an error message or "".

        The capsule checks this immediately before writing, which avoids a race between reading the screen and typing.
        """
        encoded = base64.b64encode(data).decode()
        return await self._told("type", data_b64=encoded, revision=snapshot.screen.revision, inputs=snapshot.inputs)

    async def resize(self, columns: int, lines: int, who: str = "") -> str:
        """Resize the terminal. Return an error message, or "" on success."""
        return await self._told("resize", cols=columns, lines=lines, who=who)

    async def end(self, reason: str) -> str:
        """Request that the agent stop, and return an error message or "".

        The agent has exited once the connection closes with `has_ended` set.
        """
        return await self._told("end", reason=reason)

    async def close(self) -> None:
        """Close the connection. The capsule keeps running."""
        self._listening.cancel()
        with suppress(asyncio.CancelledError):
            await self._listening
        self._end("it was closed here")
        with suppress(OSError):
            await self._writer.wait_closed()

    # -- requests and responses ----------------------------------------------------------------------------------------

    async def _told(self, op: str, **fields: object) -> str:
        return str((await self._ask(op, **fields))[0].get("error", ""))

    async def _parts(self, op: str, **fields: object) -> list[dict[str, Any]]:
        """Send a request that must succeed, and return the parts of the response. An error closes the connection."""
        parts = await self._ask(op, **fields)
        if "error" in parts[0]:
            raise self._broken(str(parts[0]["error"]))
        return parts

    async def _ask(self, op: str, **fields: object) -> list[dict[str, Any]]:
        pending = _Asked(asyncio.get_running_loop().create_future(), [])
        number = self._post(op, **fields)
        self._asked[number] = pending
        try:
            async with asyncio.timeout(self._timeout_s):
                return await pending.answered
        except TimeoutError as error:
            raise self._broken(
                f"no answer to {op} within {self._timeout_s:g} s; what was sent may still arrive"
            ) from error
        finally:
            self._asked.pop(number, None)

    def _post(self, op: str, **fields: object) -> int:
        if self.closed.is_set():
            raise LaneGone(f"the capsule cannot be asked: {self.why_closed}")
        self._number += 1
        line = lane_wire.line({"id": self._number, "op": op, **fields})
        if len(line) > lane_wire.LINE_LIMIT or self._writer.transport.get_write_buffer_size() > _OUTGOING_LIMIT:
            raise LaneGone("more than a lane takes at once; nothing was asked")
        self._writer.write(line)
        return self._number

    def _broken(self, reason: str) -> LaneGone:
        """Close the connection and return the exception for the caller to raise."""
        self._listening.cancel()
        self._end(reason)
        return LaneGone(f"the capsule cannot be asked: {reason}")

    def _merged(self, first: dict[str, Any], parts: list[dict[str, Any]]) -> Screen:
        columns, lines = last_screen.size_of(first)
        rows: list[lane_wire.Row | None] = [*self._rows[:lines], *[None] * (lines - len(self._rows))]
        for part in parts:
            for index, row in lane_wire.rows_of(part, columns).items():
                rows[index] = row
        complete_rows = tuple(row for row in rows if row is not None and len(row) == columns)
        screen = last_screen.screen_of(first, complete_rows)
        self._rows, self._revision = complete_rows, screen.revision
        return screen

    # -- incoming messages ---------------------------------------------------------------------------------------------

    async def _listen(self) -> None:
        reason = "it has closed the lane"
        try:
            while line := await self._reader.readline():
                if not line.endswith(b"\n"):
                    break
                self._take(lane_wire.parsed(line[:-1]))
        except (OSError, LookupError, TypeError, ValueError, Malformed) as error:
            reason = f"what came over the lane cannot be read: {error}"
        self._end(reason)

    def _take(self, message: dict[str, Any]) -> None:
        match message.get("event"):  # unknown events come from a newer build, and are ignored
            case "changed":
                for changed in tuple(self._changed):
                    changed()
            case "signs":
                self._on_signs(terminal_signs.from_json(message.get("signs")))
            case "copied":
                if text := passthrough.copied_text(lane_wire.text(message, "data_b64")):
                    self._on_copied(text)
            case "ended":
                self.has_ended = True
            case None:
                pending = self._asked.get(lane_wire.number_of(message))
                if pending is not None and not pending.answered.done():
                    pending.parts.append(message)
                    if message.get("more") is not True:
                        pending.answered.set_result(pending.parts)

    def _end(self, reason: str) -> None:
        if self.closed.is_set():
            return
        self.why_closed = reason
        self.closed.set()
        self._writer.close()
        for pending in self._asked.values():
            if not pending.answered.done():
                pending.answered.set_exception(LaneGone(f"the capsule cannot be asked: {reason}"))
                pending.answered.exception()  # mark it as retrieved: the caller may be gone
        for closed in self._on_closed:
            closed()


def _too_much(length: int) -> str:
    limit = lane_wire.QUEUE_LIMIT
    return f"more than {limit} bytes at once; nothing was typed" if length > limit else ""


async def until_still(client: Lane, clock: Clock) -> None:
    """Wait until the screen has been unchanged for `STILL_SECS`, but no longer than `STILL_LIMIT_SECS`."""
    deadline = clock.monotonic() + STILL_LIMIT_SECS
    revision, since = (await client.status()).revision, clock.monotonic()
    while clock.monotonic() - since < STILL_SECS and clock.monotonic() < deadline:
        await asyncio.sleep(STILL_SECS / 6)
        current = (await client.status()).revision
        if current != revision:
            revision, since = current, clock.monotonic()
