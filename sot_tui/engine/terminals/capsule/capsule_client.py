"""The asyncio client for the socket of a capsule, the process that owns an agent's terminal.

The protocol is private and versioned (see `capsule_protocol`), and the capsule must run as the same user. A timeout or
a malformed response closes the connection; the capsule's state is then unknown, and the caller may reconnect. Screens
are transferred as the lines changed since the last snapshot. A missing response is never treated as success.
"""

import asyncio
import base64
import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Self

from msgspec.structs import asdict

from sot_tui.agents import terminal_status
from sot_tui.base import peers, processes
from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.engine.terminals import last_screen
from sot_tui.engine.terminals.capsule import capsule_protocol
from sot_tui.engine.terminals.capsule.write_results import WriteRefused, Written
from sot_tui.engine.terminals.terminal_values import KeyPress, MouseInput, ScrollbackPage, TerminalSnapshot
from sot_tui.wake import passthrough
from sot_tui.wake.intake import InputIntake
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.wake.default_colours import DefaultColours
lazy from sot_tui.wake.terminal import ScreenSnapshot

RESPONSE_TIMEOUT_SECS = 2.0
"""Default response timeout. It can be short because a capsule never blocks."""
BUSY_TIMEOUT_SECS = 60.0
"""How much longer a capsule gets while it waits for the processor."""

PASTE_CHARS = 1 << 13
"""Characters per part of a long paste. At four bytes each, that is half of the agent's input buffer."""
PASTE_WAIT_SECS = 5.0
"""A paste is abandoned if the agent reads none of it for this long. Shorter than the capsule's own timeout."""
PASTE_PAUSE_SECS = 0.01

OUTDATED = "an older release of sot-tui started this terminal. Its agent works on; to see it, end it and run it again"

_OUTGOING_LIMIT = 1 << 22
STILL_SECS = 0.3
"""How long the screen must be unchanged before Enter is sent after typed text (docs/reference/socket.md)."""
STILL_LIMIT_SECS = 3.0
"""Maximum wait for the screen to stop changing."""


class CapsuleUnreachable(SotError):
    """The capsule did not respond on this connection. Reconnect, or check whether it is alive."""


class CapsuleVersionMismatch(SotError):
    """The capsule uses another protocol version, and must be left alone."""

    def __init__(self, message: str, version: int) -> None:
        super().__init__(message)
        self.version = version

    def __reduce__(self) -> tuple[type[CapsuleVersionMismatch], tuple[str, int]]:
        return CapsuleVersionMismatch, (self.message, self.version)


class CapsuleStatus(Record):
    """The fields that we use of a capsule's response to a status request."""

    pid: int
    """The capsule's pid."""
    row: str
    """The row's folder."""
    run: str
    phase: str
    """`starting`, `ready`, `ending` or `ended`."""
    revision: int
    cols: int
    lines: int
    sized_by: str
    fault: str
    """The capsule's last error; empty if there was none."""


@dataclass(slots=True)
class _PendingCapsuleRequest:
    future: asyncio.Future[list[dict[str, Any]]]
    parts: list[dict[str, Any]]


class CapsuleClient:
    """A connection to one capsule. Create it with `open`. Once `closed` is set, all requests fail."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, timeout_s: float) -> None:
        self._reader = reader
        self._writer = writer
        self._timeout_s = timeout_s
        self._pid = 0
        """The capsule's process; 0 if it is unknown, or on another machine."""
        self._last_request_id = 0
        self._pending: dict[int, _PendingCapsuleRequest] = {}
        self._on_changed: list[Callable[[], None]] = []
        self._on_status: Callable[[terminal_status.TerminalStatus], None] = lambda _: None
        self._on_copied: Callable[[str], None] = lambda _: None
        self._on_closed: list[Callable[[], None]] = []
        self._rows: tuple[capsule_protocol.CellRow, ...] = ()
        self._revision = -1
        self.closed = asyncio.Event()
        """Set when the connection has ended."""
        self.close_reason = ""
        self.has_ended = False
        """Whether the capsule has reported that its run is over and recorded on disk."""
        self._listening = asyncio.create_task(self._read_messages(), name="lane")

    @classmethod
    async def open(cls, path: str, timeout_s: float = RESPONSE_TIMEOUT_SECS) -> Self:
        """Connect to a capsule's socket. Raises CapsuleUnreachable or CapsuleVersionMismatch."""
        try:
            async with asyncio.timeout(timeout_s):
                reader, writer = await asyncio.open_unix_connection(path, limit=capsule_protocol.LINE_LIMIT + 1)
        except (OSError, TimeoutError, ValueError) as error:
            raise CapsuleUnreachable(f"no capsule answers at {path}: {str(error) or 'it does not accept'}") from error
        try:
            peers.require_peer_is_same_user(writer.get_extra_info("socket"))
            pid = peers.get_peer_pid(writer.get_extra_info("socket"))
        except OSError as error:
            writer.close()
            raise CapsuleUnreachable(f"{path}: {error.strerror}") from error
        client = cls(reader, writer, timeout_s)
        client._pid = 0 if pid == os.getpid() else pid  # whoever looks is runnable
        try:
            await client._handshake()
        except BaseException:
            await client.close()
            raise
        return client

    async def _handshake(self) -> None:
        response = (await self._send_request("hello", lane=capsule_protocol.PROTOCOL_VERSION))[0]
        if "error" in response:
            version = response.get("lane")
            raise CapsuleVersionMismatch(str(response["error"]), version if isinstance(version, int) else 0)

    # -- status and screen ---------------------------------------------------------------------------------------------

    async def fetch_terminal_status(self) -> CapsuleStatus:
        response = (await self._request_or_disconnect("status"))[0]
        try:
            return CapsuleStatus(**{name: response[name] for name in CapsuleStatus.__struct_fields__})
        except LookupError as error:
            raise self._abort_connection(f"a status without {error}") from error

    async def fetch_screen_snapshot(self) -> TerminalSnapshot:
        return self._decode_snapshot(await self._request_or_disconnect("snapshot", since=self._revision))

    def _decode_snapshot(self, parts: list[dict[str, Any]]) -> TerminalSnapshot:
        first = parts[0]
        if "has_focus" not in first:
            # The connection stays open, so that the agent still counts as running and can be stopped.
            raise CapsuleUnreachable(OUTDATED)
        try:
            user_idle_s = first["person_s"]
            return TerminalSnapshot(
                screen=self._merge_changed_screen_rows(first, parts),
                phase=str(first["phase"]),
                lag=int(first["lag"]),
                synchronizing=bool(first["synchronizing"]),
                queued=int(first["queued"]),
                inputs=int(first["inputs"]),
                person_s=None if user_idle_s is None else float(user_idle_s),
                signs=terminal_status.terminal_status_from_json(first["signs"]),
                intake=InputIntake(*(first["intake"][name] for name in InputIntake.__struct_fields__)),
                quiet_s=float(first["quiet_s"]),
                has_focus=bool(first["has_focus"]),
            )
        except (LookupError, TypeError, ValueError, capsule_protocol.MalformedCapsuleMessage) as error:
            raise self._abort_connection(f"a screen that cannot be read: {error}") from error

    async def read_scrollback(self, start: int, count: int) -> ScrollbackPage:
        """Return scrollback lines from index `start`: those that are still stored and fit in one response."""
        parts = await self._request_or_disconnect(
            "history", start=start, count=min(count, capsule_protocol.HISTORY_ROWS)
        )
        try:
            columns, first, total = (int(parts[0][name]) for name in ("cols", "first", "total"))
            rows: dict[int, capsule_protocol.CellRow] = {}
            for part in parts:
                rows |= capsule_protocol.decode_rows(part, columns)
            indexes = sorted(rows)
            wrapped = capsule_protocol.decode_line_wraps(parts[0], indexes, columns)
            begin = min(indexes, default=max(start, first))
            return ScrollbackPage(first, total, begin, tuple(rows[index] for index in indexes), wrapped)
        except (LookupError, TypeError, ValueError, capsule_protocol.MalformedCapsuleMessage) as error:
            raise self._abort_connection(f"history that cannot be read: {error}") from error

    def on_changed(self, callback: Callable[[], None]) -> None:
        """Register a callback for screen changes. After firing, it waits for the next `fetch_screen_snapshot`."""
        self._on_changed.append(callback)
        if len(self._on_changed) == 1:
            self._write_request("watch")

    def on_copied(self, callback: Callable[[str], None]) -> None:
        """Register a callback for text that the program copies to the clipboard."""
        self._on_copied = callback
        with suppress(CapsuleUnreachable):
            self._write_request("copies")

    def report_focus(self, *, has_focus: bool) -> None:
        """Tell the capsule whether the user is in its terminal in this window."""
        with suppress(CapsuleUnreachable):
            self._write_request("focus", has_focus=has_focus)

    async def subscribe_to_status(self, callback: Callable[[terminal_status.TerminalStatus], None]) -> None:
        """Call `callback` with the foreground program's status, now and on each change."""
        self._on_status = callback
        await self._send_command("follow")

    async def mark_status_viewed(self) -> None:
        """Tell the capsule that the user has seen the agent's latest status report."""
        await self._send_command("viewed")

    def on_closed(self, callback: Callable[[], None]) -> None:
        if self.closed.is_set():
            callback()
        else:
            self._on_closed.append(callback)

    # -- input and control ---------------------------------------------------------------------------------------------

    async def send_keys(self, pressed: Iterable[KeyPress]) -> str:
        """Send key presses. Return an error message, or "" on success."""
        return await self._send_command("keys", keys=[capsule_protocol.encode_key(key) for key in pressed])

    async def send_mouse_event(self, mouse: MouseInput) -> str:
        """Send a mouse event. Return an error message, or "" on success."""
        return await self._send_command("mouse", **capsule_protocol.encode_mouse(mouse))

    async def paste(self, text: str, *, by_user: bool = True) -> str:
        """Paste text of any length as fast as the agent reads it. Return an error message, or "" on success."""
        if len(text) <= PASTE_CHARS:
            return await self._send_command("paste", text=text, by_user=by_user)
        part = "first"
        offset = 0
        while offset < len(text):
            end = min(offset + PASTE_CHARS, len(text))
            if text[end - 1 : end + 1] == "\r\n":  # do not split CRLF into two line breaks
                end += 1
            error = await self._send_paste_part("last" if end == len(text) else part, text[offset:end], by_user=by_user)
            if error:
                if offset:  # the paste was begun, so the capsule must close it
                    await self._send_command("paste", part="drop", text="")
                    error = f"{offset} of {len(text)} characters were pasted, and then: {error}"
                return error
            part = "next"
            offset = end
        return ""

    async def _send_paste_part(self, part: str, text: str, *, by_user: bool) -> str:
        """Send one part of a paste, retrying while the input buffer is full. Return an error message or ""."""
        clock = asyncio.get_running_loop().time
        deadline = clock() + PASTE_WAIT_SECS
        while True:
            response = (await self._send_request("paste", part=part, text=text, by_user=by_user))[0]
            if response.get("code") != "input_refused" or clock() > deadline:
                return str(response.get("error", ""))
            await asyncio.sleep(PASTE_PAUSE_SECS)

    async def send_raw_input(self, data: bytes) -> str:
        """Send raw bytes. Return an error message, or "" on success."""
        error = _check_input_size(len(data))
        if error:
            return error
        return await self._send_command("type", data_b64=base64.b64encode(data).decode())

    async def type_if_screen_unchanged(
        self, data: bytes, snapshot: TerminalSnapshot, *, is_revocable: bool = False
    ) -> Written | WriteRefused:
        """Send bytes only if the screen and input are unchanged since a snapshot.

        The capsule checks this immediately before writing, which avoids a race between reading the screen
        and typing. Revocable bytes are taken back if they are still unread when the user types.
        """
        encoded = base64.b64encode(data).decode()
        error = await self._send_command(
            "type", data_b64=encoded, revision=snapshot.screen.revision, inputs=snapshot.inputs, revocable=is_revocable
        )
        return WriteRefused(error) if error else Written()

    async def take_back_text(self) -> None:
        """Remove the last revocable bytes if they are unread. The next snapshot tells whether they were."""
        await self._send_command("take_back")

    async def resize(self, columns: int, lines: int, who: str = "") -> str:
        """Resize the terminal. Return an error message, or "" on success."""
        return await self._send_command("resize", cols=columns, lines=lines, who=who)

    async def resize_if_last_used(self, columns: int, lines: int, who: str, idle_secs: float | None) -> None:
        """Resize a watched terminal, unless another window has had a key since or types in it.

        `idle_secs` is the time since this window's last key, if it has had one.
        """
        idle_ms = None if idle_secs is None else round(idle_secs * 1000)
        await self._send_command("resize", cols=columns, lines=lines, who=who, watching=True, idle_ms=idle_ms)

    async def set_colours(self, colours: DefaultColours) -> None:
        """Set the colours that the terminal reports."""
        await self._send_command("colours", **asdict(colours))

    async def request_agent_stop(self, reason: str) -> str:
        """Request that the agent stop, and return an error message or "".

        The agent has exited once the connection closes with `has_ended` set.
        """
        return await self._send_command("end", reason=reason)

    async def close(self) -> None:
        """Close the connection. The capsule keeps running."""
        self._listening.cancel()
        with suppress(asyncio.CancelledError):
            await self._listening
        self._mark_closed("it was closed here")
        with suppress(OSError):
            await self._writer.wait_closed()

    # -- requests and responses ----------------------------------------------------------------------------------------

    async def _send_command(self, op: str, **fields: object) -> str:
        return str((await self._send_request(op, **fields))[0].get("error", ""))

    async def _request_or_disconnect(self, op: str, **fields: object) -> list[dict[str, Any]]:
        """Send a request and return the parts of its response. On an error response, disconnect and raise."""
        parts = await self._send_request(op, **fields)
        if "error" in parts[0]:
            raise self._abort_connection(str(parts[0]["error"]))
        return parts

    async def _send_request(self, op: str, **fields: object) -> list[dict[str, Any]]:
        pending = _PendingCapsuleRequest(asyncio.get_running_loop().create_future(), [])
        number = self._write_request(op, **fields)
        self._pending[number] = pending
        try:
            return await self._wait_for_response(pending.future)
        except TimeoutError as error:
            raise self._abort_connection(
                f"no answer to {op} within {self._timeout_s:g} s; what was sent may still arrive"
            ) from error
        finally:
            self._pending.pop(number, None)

    async def _wait_for_response(self, response: asyncio.Future[list[dict[str, Any]]]) -> list[dict[str, Any]]:
        """Raises TimeoutError if the capsule stays silent, although nothing keeps it from running."""
        now = asyncio.get_running_loop().time
        deadline = now() + self._timeout_s
        last_deadline = deadline + BUSY_TIMEOUT_SECS
        try:
            while not response.done():
                if now() >= min(deadline, last_deadline):
                    raise TimeoutError
                await asyncio.wait([response], timeout=self._timeout_s / 4)
                if not response.done() and self._pid and processes.is_runnable(self._pid):
                    deadline = now() + self._timeout_s
            return response.result()
        finally:
            response.cancel()

    def _write_request(self, op: str, **fields: object) -> int:
        if self.closed.is_set():
            raise CapsuleUnreachable(f"its terminal process cannot be asked: {self.close_reason}")
        self._last_request_id += 1
        line = capsule_protocol.encode_line({"id": self._last_request_id, "op": op, **fields})
        if len(line) > capsule_protocol.LINE_LIMIT or self._writer.transport.get_write_buffer_size() > _OUTGOING_LIMIT:
            raise CapsuleUnreachable("more than a lane takes at once; nothing was asked")
        self._writer.write(line)
        return self._last_request_id

    def _abort_connection(self, reason: str) -> CapsuleUnreachable:
        """Close the connection and return the exception for the caller to raise."""
        self._listening.cancel()
        self._mark_closed(reason)
        return CapsuleUnreachable(f"its terminal process cannot be asked: {reason}")

    def _merge_changed_screen_rows(self, first: dict[str, Any], parts: list[dict[str, Any]]) -> ScreenSnapshot:
        columns, lines = last_screen.decode_screen_size(first)
        # Start from the previous screen's rows, cut or padded to the new height.
        rows: list[capsule_protocol.CellRow | None] = list(self._rows[:lines])
        rows += [None] * (lines - len(rows))
        for part in parts:
            for index, row in capsule_protocol.decode_rows(part, columns).items():
                rows[index] = row
        # A missing row, or one of an old width, is left out, so `decode_screen` rejects the screen.
        complete_rows = tuple(row for row in rows if row is not None and len(row) == columns)
        screen = last_screen.decode_screen(first, complete_rows)
        self._rows = complete_rows
        self._revision = screen.revision
        return screen

    # -- incoming messages ---------------------------------------------------------------------------------------------

    async def _read_messages(self) -> None:
        reason = "it has closed the lane"
        try:
            while line := await self._reader.readline():
                if not line.endswith(b"\n"):  # the connection closed in the middle of a message
                    break
                self._sanitize_and_handle_message(capsule_protocol.decode_line(line[:-1]))
        except (OSError, LookupError, TypeError, ValueError, capsule_protocol.MalformedCapsuleMessage) as error:
            reason = f"what came over the lane cannot be read: {error}"
        self._mark_closed(reason)

    def _sanitize_and_handle_message(self, message: dict[str, Any]) -> None:
        match message.get("event"):  # unknown events come from a newer build, and are ignored
            case "changed":
                for changed in tuple(self._on_changed):
                    changed()
            case "signs":
                self._on_status(terminal_status.terminal_status_from_json(message.get("signs")))
            case "copied":
                text = passthrough.decode_clipboard_text(capsule_protocol.get_string(message, "data_b64"))
                if text:
                    self._on_copied(text)
            case "ended":
                self.has_ended = True
            case None:  # a response
                pending = self._pending.get(capsule_protocol.get_request_id(message))
                if pending is not None and not pending.future.done():
                    pending.parts.append(message)
                    if message.get("more") is not True:
                        pending.future.set_result(pending.parts)

    def _mark_closed(self, reason: str) -> None:
        if self.closed.is_set():
            return
        self.close_reason = reason
        self.closed.set()
        self._writer.close()
        for pending in self._pending.values():
            if not pending.future.done():
                pending.future.set_exception(CapsuleUnreachable(f"its terminal process cannot be asked: {reason}"))
                pending.future.exception()  # mark it as retrieved: the caller may be gone
        for closed in self._on_closed:
            closed()


def _check_input_size(length: int) -> str:
    limit = capsule_protocol.QUEUE_LIMIT
    return f"more than {limit} bytes at once; nothing was typed" if length > limit else ""


async def wait_for_stable_screen(client: CapsuleClient, clock: Clock) -> None:
    """Wait until the screen has been unchanged for `STILL_SECS`. Give up after `STILL_LIMIT_SECS`."""
    deadline = clock.monotonic() + STILL_LIMIT_SECS
    revision = (await client.fetch_terminal_status()).revision
    since = clock.monotonic()
    while clock.monotonic() - since < STILL_SECS and clock.monotonic() < deadline:
        await asyncio.sleep(STILL_SECS / 6)
        current = (await client.fetch_terminal_status()).revision
        if current != revision:
            revision = current
            since = clock.monotonic()
