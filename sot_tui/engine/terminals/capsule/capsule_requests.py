"""The capsule's request handlers, one per operation of the capsule protocol.

The protocol is private and versioned (see `capsule_protocol`). A client of another version gets an error, but can still
request `status`, which every version supports. Requests are validated here, and a client that sends a malformed line is
disconnected.
"""

import binascii
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any

from msgspec.structs import asdict

from sot_tui.agents.terminal_status import NO_TERMINAL_STATUS
from sot_tui.base import processes
from sot_tui.base.records import Record
from sot_tui.engine.terminals.capsule import capsule_protocol, keys
from sot_tui.engine.terminals.capsule.emulation import extract_input_modes
from sot_tui.engine.terminals.capsule.windows import TerminalWindows, WindowUse
from sot_tui.engine.terminals.last_screen import encode_screen_metadata
from sot_tui.wake.default_colours import THEME_UPDATES, DefaultColours
lazy from sot_tui.engine.terminals.capsule.agent_run import AgentRun
lazy from sot_tui.engine.terminals.capsule.capsule_server import CapsuleClientConnection

type Op = Callable[[CapsuleClientConnection, dict[str, Any]], Iterable[dict[str, object]]]

PASTE_TIMEOUT_SECS = 10.0
"""A multi-part paste is abandoned if its next part does not arrive within this time."""

_READ_ONLY_OPS = frozenset({"hello", "status", "watch", "follow", "snapshot", "history"})
"""Operations allowed to processes inside a row.

For others they must use the control socket, which protects dialogs and records the author.
"""
_REASON_LIMIT = 500
"""Maximum length of a stop reason."""


class CapsuleIdentity(Record):
    """Identifies a capsule and its terminal to clients."""

    row: str
    """The row's folder."""
    pid: int
    start: str
    """The process start time, in the format of `process_proof`."""


class CapsuleRequestRefused(Exception):
    """A valid request was refused, and nothing was changed."""

    def __init__(self, code: str, message: str, **more: object) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.extra_fields = more


class _PasteInProgress(Record):
    """A large paste that a client is sending in several requests. No other input may get into it."""

    viewer: CapsuleClientConnection
    end: bytes
    """The end marker to send, even if the program changes its paste mode in the meantime."""
    until: float
    """The monotonic time at which the paste is abandoned."""
    by_user: bool
    """If not, it is the typist's, and the user's next key ends it."""


class CapsuleRequestHandler:
    """Handles the requests that clients send to one capsule."""

    def __init__(self, run: AgentRun, identity: CapsuleIdentity) -> None:
        self._run = run
        self._identity = identity
        self._pasting: _PasteInProgress | None = None
        self._pending_paste_end = b""
        """The end marker of an abandoned paste, sent before any further input."""
        self._windows = TerminalWindows()
        self._ops: dict[str, Op] = {
            "hello": self._handle_hello,
            "status": self._handle_status,
            "watch": self._subscribe_to_screen,
            "follow": self._subscribe_to_status,
            "copies": self._subscribe_to_clipboard,
            "viewed": self._handle_mark_status_viewed,
            "focus": self._handle_focus,
            "snapshot": self._handle_snapshot,
            "history": self._handle_scrollback_request,
            "keys": self._handle_keys,
            "mouse": self._handle_mouse,
            "paste": self._handle_paste,
            "type": self._handle_raw_input,
            "take_back": self._handle_take_back,
            "resize": self._handle_resize,
            "colours": self._handle_colours,
            "end": self._handle_stop,
        }

    def handle_line(self, viewer: CapsuleClientConnection, line: bytes) -> Iterable[bytes] | None:
        """Return the response lines for a request line, or None if it is malformed and the client must be dropped."""
        try:
            message = capsule_protocol.decode_line(line)
            request_id = capsule_protocol.get_request_id(message)
            op = capsule_protocol.get_string(message, "op")
        except capsule_protocol.MalformedCapsuleMessage:
            return None
        try:
            handler = self._get_handler_if_authorized(viewer, op)
            return [
                capsule_protocol.encode_line({"id": request_id, "ok": True, **part})
                for part in handler(viewer, message)
            ]
        except CapsuleRequestRefused as refused:
            response = {"id": request_id, "error": refused.message, "code": refused.code, **refused.extra_fields}
        except capsule_protocol.MalformedCapsuleMessage as error:
            response = {"id": request_id, "error": error.message, "code": "bad_request"}
        except Exception as error:  # noqa: BLE001  (a bug here fails one request and never stops the agent)
            response = {"id": request_id, "error": f"{type(error).__name__}: {error}", "code": "internal"}
        return [capsule_protocol.encode_line(response)]

    def _get_handler_if_authorized(self, viewer: CapsuleClientConnection, op: str) -> Op:
        handler = self._ops.get(op)
        if handler is None:
            raise CapsuleRequestRefused("unknown_op", "there is no such request")
        if not viewer.greeted and op not in {"hello", "status"}:
            raise CapsuleRequestRefused("hello_first", "a hello comes first")
        if op not in _READ_ONLY_OPS and not viewer.may_act:
            if not self._may_send_input(viewer.pid):
                raise CapsuleRequestRefused(
                    "not_a_person", "a process of a row only looks here; nothing was done", accepted=False
                )
            viewer.may_act = True
        return handler

    def _may_send_input(self, pid: int) -> bool:
        """Return whether a process may type into this terminal.

        The engine may, and so may any process that does not run inside an agent's terminal.
        """
        if not pid and processes.has_procfs():  # pid 0 is outside this pid namespace, so in none of its rows
            return True
        # The daemon's lock file holds the engine's pid.
        with suppress(OSError), open(f"{self._identity.row}/../../daemon.lock", "rb") as lock:
            if lock.readline(32) == b"%d\n" % pid:
                return True
        return processes.find_row_id_of_process(pid) == ""

    # -- status --------------------------------------------------------------------------------------------------------

    def _handle_hello(self, viewer: CapsuleClientConnection, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        if message.get("lane") != capsule_protocol.PROTOCOL_VERSION:
            raise CapsuleRequestRefused(
                "lane_version",
                f"this capsule speaks version {capsule_protocol.PROTOCOL_VERSION} of its lane",
                lane=capsule_protocol.PROTOCOL_VERSION,
            )
        viewer.greeted = True
        viewer.may_act = self._may_send_input(viewer.pid)  # check now: later we may be out of file descriptors
        yield self._build_identity_fields()

    def _build_identity_fields(self) -> dict[str, object]:
        columns, lines = self._run.size
        return {
            "lane": capsule_protocol.PROTOCOL_VERSION,
            "pid": self._identity.pid,
            "start": self._identity.start,
            "row": self._identity.row,
            "run": self._run.record.run,
            "cols": columns,
            "lines": lines,
        }

    def _handle_status(self, _viewer: CapsuleClientConnection, _message: dict[str, Any]) -> Iterator[dict[str, object]]:
        run = self._run
        screen = run.get_screen_snapshot()
        ended = run.child.exit_status
        yield {
            **self._build_identity_fields(),
            "phase": run.lifecycle_phase,
            "agent": run.child.pid,
            "exit": ended.exit if ended else None,
            "signal": ended.signal if ended else None,
            "reason": run.record.reason,
            "revision": screen.revision,
            "lag": run.emulation.lag,
            "synchronizing": run.is_mid_frame(),
            "queued": len(run.child.pending_input),
            "title": screen.title,
            "status": screen.status,
            "began": run.record.began,
            "sized_by": run.sized_by,
            "lost": run.recording.lost,
            "faults": run.emulation.error_count,
            "fault": run.write_error or run.last_error or run.emulation.last_error,
        }

    def _subscribe_to_screen(
        self, viewer: CapsuleClientConnection, _message: dict[str, Any]
    ) -> Iterator[dict[str, object]]:
        viewer.watches = True
        viewer.waits = True
        yield {}

    def _subscribe_to_status(
        self, viewer: CapsuleClientConnection, _message: dict[str, Any]
    ) -> Iterator[dict[str, object]]:
        viewer.signs = NO_TERMINAL_STATUS
        yield {}

    def _subscribe_to_clipboard(
        self, viewer: CapsuleClientConnection, _message: dict[str, Any]
    ) -> Iterator[dict[str, object]]:
        viewer.wants_copies = True
        yield {}

    def _handle_mark_status_viewed(
        self, _viewer: CapsuleClientConnection, _message: dict[str, Any]
    ) -> Iterator[dict[str, object]]:
        self._run.foreground.mark_status_viewed()
        yield {}

    def _handle_focus(self, viewer: CapsuleClientConnection, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        self._windows.record_focus(viewer, has_focus=message.get("has_focus") is True)
        yield {}

    # -- screen --------------------------------------------------------------------------------------------------------

    def _handle_snapshot(self, viewer: CapsuleClientConnection, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        since = capsule_protocol.get_int(message, "since", -1, 1 << 53, -1)
        run = self._run
        screen = run.get_screen_snapshot()
        viewer.seen = screen.revision
        viewer.waits = viewer.watches
        unread_bytes = run.child.unread_input_byte_count
        response: dict[str, object] = {
            **encode_screen_metadata(screen),
            "input_row": screen.input_row,
            "reflows": True,  # unused, but the protocol may only grow
            "phase": run.lifecycle_phase,
            "lag": run.emulation.lag,
            "synchronizing": run.is_mid_frame(),
            "queued": unread_bytes,
            "intake": asdict(run.input_watch.read_intake(screen, unread_bytes)),
            "inputs": run.inputs,
            "person_s": run.seconds_since_user_input,
            "quiet_s": run.seconds_without_output,
            "has_focus": self._windows.has_focus,
            "signs": run.foreground.signs,
        }
        yield from _split_response_into_messages(response, run.emulation.list_rows_changed_since(screen, since))

    def _handle_scrollback_request(
        self, _viewer: CapsuleClientConnection, message: dict[str, Any]
    ) -> Iterator[dict[str, object]]:
        start = capsule_protocol.get_int(message, "start", 0, 1 << 53)
        count = capsule_protocol.get_int(message, "count", 0, capsule_protocol.HISTORY_ROWS)
        first, total, rows, wrapped = self._run.emulation.read_scrollback_page(start, count)
        begin = max(start, first)
        response: dict[str, object] = {
            "first": first,
            "total": total,
            "cols": self._run.get_screen_snapshot().columns,
            **capsule_protocol.encode_line_wraps(enumerate(wrapped, begin)),
        }
        yield from _split_response_into_messages(response, list(enumerate(rows, begin)))

    # -- input and control ---------------------------------------------------------------------------------------------

    def _handle_keys(self, _viewer: CapsuleClientConnection, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        pressed = capsule_protocol.decode_keys(message)
        modes = extract_input_modes(self._run.get_screen_snapshot())
        data = [keys.encode_key(key, modes) for key in pressed]
        if None in data:
            raise capsule_protocol.MalformedCapsuleMessage("there is no such key")
        yield self._queue_agent_input(b"".join(part for part in data if part))

    def _handle_mouse(self, _viewer: CapsuleClientConnection, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        mouse = capsule_protocol.decode_mouse(message)
        data = keys.encode_mouse(mouse, extract_input_modes(self._run.get_screen_snapshot()))
        yield self._queue_agent_input(data) if mouse.what == "press" else self._write_to_agent(data)

    def _handle_paste(self, viewer: CapsuleClientConnection, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        part = capsule_protocol.get_string(message, "part", "whole")
        text = capsule_protocol.get_string(message, "text")
        if part not in capsule_protocol.PASTE_PARTS:
            raise capsule_protocol.MalformedCapsuleMessage(
                "a paste is whole, or the first, the next or the last part of one, or dropped"
            )
        modes = extract_input_modes(self._run.get_screen_snapshot())
        by_user = message.get("by_user") is not False
        if part == "whole":
            yield self._queue_agent_input(keys.encode_paste(text, modes), by_user=by_user)
        elif part == "first":
            begin, end = keys.get_bracketed_paste_markers(modes)
            response = self._queue_agent_input(begin + keys.sanitize_paste(text), by_user=by_user)
            self._pasting = _PasteInProgress(viewer, end, self._run.clock.monotonic() + PASTE_TIMEOUT_SECS, by_user)
            yield response
        else:
            yield self._continue_paste(viewer, part, text)

    def _continue_paste(self, viewer: CapsuleClientConnection, part: str, text: str) -> dict[str, object]:
        """Handle a later request of a long paste that is sent in parts: the next part, the last one, or a cancel."""
        pasting = self._pasting
        if pasting is None or pasting.viewer is not viewer:
            raise CapsuleRequestRefused("no_paste", "this paste was given up; no more of it was typed")
        self._pasting = None
        if part == "drop":
            self._pending_paste_end += pasting.end
            return {"accepted": True, "queued": len(self._run.child.pending_input)}
        data = keys.sanitize_paste(text) + (pasting.end if part == "last" else b"")
        try:
            response = self._queue_agent_input(data, by_user=pasting.by_user)
        except CapsuleRequestRefused:
            # A refused part may be sent again, so the paste stays open.
            self._pasting = pasting
            raise
        if part == "next":
            self._pasting = pasting.replace(until=self._run.clock.monotonic() + PASTE_TIMEOUT_SECS)
        return response

    def _handle_raw_input(
        self, _viewer: CapsuleClientConnection, message: dict[str, Any]
    ) -> Iterator[dict[str, object]]:
        try:
            data = binascii.a2b_base64(capsule_protocol.get_string(message, "data_b64"), strict_mode=True)
        except (binascii.Error, ValueError) as error:
            raise capsule_protocol.MalformedCapsuleMessage("data_b64 is no base64") from error
        if "revision" not in message:
            yield self._queue_agent_input(data)
            return
        # The typist's input is conditional: type only if the screen still matches the client's snapshot.
        revision, inputs = (capsule_protocol.get_int(message, name, 0, 1 << 53) for name in ("revision", "inputs"))
        if (
            self._pasting is not None
            or self._pending_paste_end
            or not self._run.is_unchanged_since_snapshot(revision, inputs)
        ):
            raise CapsuleRequestRefused("moved", "its screen is another one now; nothing was typed")
        is_revocable = message.get("revocable") is True
        if is_revocable:  # it begins a text, and the agent can have left its terminal without a change on the screen
            intake = self._run.input_watch.read_intake(self._run.get_screen_snapshot(), unread_bytes=0)
            if intake.obstacle:
                raise CapsuleRequestRefused("moved", intake.obstacle)
        yield self._queue_agent_input(data, by_user=False, is_revocable=is_revocable)

    def _handle_take_back(
        self, _viewer: CapsuleClientConnection, _message: dict[str, Any]
    ) -> Iterator[dict[str, object]]:
        self._run.input_watch.take_back()
        yield {}

    def _queue_agent_input(self, data: bytes, *, by_user: bool = True, is_revocable: bool = False) -> dict[str, object]:
        """Write input that may change the agent's input box, and keep track of it."""
        run = self._run
        if not data:
            return self._write_to_agent(data)
        if by_user:
            self._make_way_for_user()
        response = self._write_to_agent(data)
        run.input_watch.record_input(data, run.get_screen_snapshot(), by_user=by_user, is_revocable=is_revocable)
        if by_user:
            run.record_user_input()
        return response

    def _make_way_for_user(self) -> None:
        """Take back the typist's unread text, and end its long paste."""
        self._run.input_watch.take_back()
        if self._pasting is not None and not self._pasting.by_user:
            self._pending_paste_end += self._pasting.end
            self._pasting = None

    def _write_to_agent(self, data: bytes) -> dict[str, object]:
        run = self._run
        if run.child.exit_status is not None:
            raise CapsuleRequestRefused("ended", "its agent has ended; nothing was typed", accepted=False, queued=0)
        pasting = self._pasting
        if pasting is not None:
            # A paste is abandoned once its sender has disconnected or is overdue.
            if pasting.viewer.connection.fileno() >= 0 and run.clock.monotonic() < pasting.until:
                raise CapsuleRequestRefused("pasting", "somebody is pasting; nothing was typed", accepted=False)
            self._pasting = None
            self._pending_paste_end += pasting.end
        if run.child.queue_input(self._pending_paste_end + data):
            self._pending_paste_end = b""
            run.suspend_guard.schedule_sigcont_on_ctrl_z(data, run.clock.monotonic())
        else:
            message = "its agent does not read what is typed; nothing was typed"
            if len(data) > capsule_protocol.QUEUE_LIMIT:
                message = f"more than {capsule_protocol.QUEUE_LIMIT} bytes at once; nothing was typed"
            raise CapsuleRequestRefused("input_refused", message, accepted=False, queued=len(run.child.pending_input))
        return {"accepted": True, "queued": len(run.child.pending_input)}

    def _handle_resize(self, viewer: CapsuleClientConnection, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        columns = capsule_protocol.get_int(message, "cols", *capsule_protocol.COLUMNS)
        lines = capsule_protocol.get_int(message, "lines", *capsule_protocol.LINES)
        name = capsule_protocol.get_string(message, "who", "")[:_REASON_LIMIT]
        use = WindowUse(viewer, name, key_at=self._run.clock.monotonic())
        if message.get("watching") is True:
            use = use.replace(key_at=self._read_time_of_last_key(message))
            if not self._windows.may_watcher_resize(use):
                raise CapsuleRequestRefused("in_use", "another window has it")
        self._windows.record_use(use)
        self._run.resize(columns, lines, name)
        yield {"cols": columns, "lines": lines}

    def _read_time_of_last_key(self, message: dict[str, Any]) -> float | None:
        """A window sends the age of its last key, because it may have another machine's clock."""
        if message.get("idle_ms") is None:
            return None
        return self._run.clock.monotonic() - capsule_protocol.get_int(message, "idle_ms", 0, 1 << 53) / 1000

    def _handle_colours(self, _viewer: CapsuleClientConnection, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        colours = DefaultColours(
            *(capsule_protocol.get_string(message, name) for name in DefaultColours.__struct_fields__)
        )
        if not colours.is_valid:
            raise capsule_protocol.MalformedCapsuleMessage("a colour is six hexadecimal digits")
        run = self._run
        if colours != run.emulation.colours:
            run.emulation.colours = colours
            # An editor that the agent has opened would take the report for keys.
            if THEME_UPDATES in run.get_screen_snapshot().modes and run.child.is_reading_terminal():
                self._write_to_agent(colours.format_theme_report().encode())
        yield {}

    def _handle_stop(self, _viewer: CapsuleClientConnection, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        self._run.request_stop(capsule_protocol.get_string(message, "reason", "")[:_REASON_LIMIT])
        yield {"phase": self._run.lifecycle_phase}


def _split_response_into_messages(
    response: dict[str, object], rows: list[tuple[int, capsule_protocol.CellRow]]
) -> Iterator[dict[str, object]]:
    """Split a response with screen rows into several messages. All but the last have `more` set."""
    parts = list(capsule_protocol.encode_rows(rows))
    for number, part in enumerate(parts, 1):
        header = response if number == 1 else {}
        yield {**header, **part, "more": number < len(parts)}
