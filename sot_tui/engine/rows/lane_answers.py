"""The capsule's request handlers, one per operation of the capsule protocol.

The protocol is private and versioned (see `capsule_protocol`). A client of another version gets an error, but can still
request `status`, which every version supports. Requests are validated here, and a client that sends a malformed line is
disconnected.
"""

from __future__ import annotations

import binascii
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from sot_tui.agents.terminal_signs import NO_SIGNS
from sot_tui.base import processes
from sot_tui.engine.rows import keys, lane_wire
from sot_tui.engine.rows.emulation import modes_of
from sot_tui.engine.rows.lane_wire import Malformed
from sot_tui.engine.rows.last_screen import said_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from sot_tui.engine.rows.capsule_loop import Run
    from sot_tui.engine.rows.lane_server import Viewer

    Op = Callable[[Viewer, dict[str, Any]], Iterable[dict[str, object]]]

PASTE_SECS = 10.0
"""A multi-part paste is abandoned if its next part does not arrive within this time."""

_LOOKING = frozenset({"hello", "status", "watch", "follow", "snapshot", "history"})
"""Operations allowed to processes inside a row.

For others they must use the control socket, which protects dialogs and records the author.
"""
_REASON_LIMIT = 500
"""Maximum length of a stop reason."""


class Place(NamedTuple):
    """The row and process of a capsule, as reported to its clients."""

    row: str
    """The row's folder."""
    pid: int
    start: str
    """The process start time, in the format of `process_proof`."""


class NotDone(Exception):
    """A valid request was refused, and nothing was changed."""

    def __init__(self, code: str, message: str, **more: object) -> None:
        super().__init__(message)
        self.code, self.sentence, self.more = code, message, more


class _Pasting(NamedTuple):
    """A multi-part paste in progress. All other input is refused until it completes."""

    viewer: Viewer
    end: bytes
    """The end marker to send, even if the program changes its paste mode in the meantime."""
    until: float
    """The monotonic time at which the paste is abandoned."""


class Answers:
    """Handles the requests that clients send to one capsule."""

    def __init__(self, run: Run, identity: Place) -> None:
        self._run = run
        self._place = identity
        self._pasting: _Pasting | None = None
        self._owed = b""
        """The end marker of an abandoned paste, sent before any further input."""
        self._ops: dict[str, Op] = {
            "hello": self._hello,
            "status": self._status,
            "watch": self._watch,
            "follow": self._follow,
            "copies": self._copies,
            "viewed": self._viewed,
            "snapshot": self._snapshot,
            "history": self._history,
            "keys": self._keys,
            "mouse": self._mouse,
            "paste": self._paste,
            "type": self._type,
            "resize": self._resize,
            "end": self._end,
        }

    def answer(self, viewer: Viewer, line: bytes) -> Iterable[bytes] | None:
        """Return the response lines for a request line, or None if it is malformed and the client must be dropped."""
        try:
            message = lane_wire.parsed(line)
            request_id = lane_wire.number_of(message)
            op = lane_wire.text(message, "op")
        except Malformed:
            return None
        try:
            handler = self._work(viewer, op)
            return [lane_wire.line({"id": request_id, "ok": True, **part}) for part in handler(viewer, message)]
        except NotDone as refused:
            response = {"id": request_id, "error": refused.sentence, "code": refused.code, **refused.more}
        except Malformed as error:
            response = {"id": request_id, "error": error.sentence, "code": "bad_request"}
        except Exception as error:  # noqa: BLE001  (a bug here fails one request and never stops the agent)
            response = {"id": request_id, "error": f"{type(error).__name__}: {error}", "code": "internal"}
        return [lane_wire.line(response)]

    def _work(self, viewer: Viewer, op: str) -> Op:
        handler = self._ops.get(op)
        if handler is None:
            raise NotDone("unknown_op", "there is no such request")
        if not viewer.greeted and op not in {"hello", "status"}:
            raise NotDone("hello_first", "a hello comes first")
        if op not in _LOOKING and not viewer.may_act:
            if not self._may_act(viewer.pid):
                raise NotDone("not_a_person", "a process of a row only looks here; nothing was done", accepted=False)
            viewer.may_act = True
        return handler

    def _may_act(self, pid: int) -> bool:
        """Return whether a process may send input: it must be the engine, or run outside every row."""
        if sys.platform != "linux" or not pid:  # pid 0 is outside this pid namespace, so in none of its rows
            return True
        with suppress(OSError), open(f"{self._place.row}/../../daemon.lock", "rb") as lock:
            if lock.readline(32) == b"%d\n" % pid:
                return True
        return processes.row_of(pid) == ""

    # -- status --------------------------------------------------------------------------------------------------------

    def _hello(self, viewer: Viewer, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        if message.get("lane") != lane_wire.LANE:
            raise NotDone(
                "lane_version", f"this capsule speaks version {lane_wire.LANE} of its lane", lane=lane_wire.LANE
            )
        viewer.greeted = True
        viewer.may_act = self._may_act(viewer.pid)  # check now: later we may be out of file descriptors
        yield self._who()

    def _who(self) -> dict[str, object]:
        columns, lines = self._run.size
        return {
            "lane": lane_wire.LANE,
            "pid": self._place.pid,
            "start": self._place.start,
            "row": self._place.row,
            "run": self._run.record.run,
            "cols": columns,
            "lines": lines,
        }

    def _status(self, _viewer: Viewer, _message: dict[str, Any]) -> Iterator[dict[str, object]]:
        run = self._run
        screen = run.screen()
        ended = run.child.ended
        yield {
            **self._who(),
            "phase": run.phase,
            "agent": run.child.pid,
            "exit": ended.exit if ended else None,
            "signal": ended.signal if ended else None,
            "reason": run.record.reason,
            "revision": screen.revision,
            "lag": run.emulation.lag,
            "synchronizing": run.synchronizing(),
            "queued": len(run.child.waiting),
            "title": screen.title,
            "status": screen.status,
            "began": run.record.began,
            "sized_by": run.sized_by,
            "lost": run.recording.lost,
            "faults": run.emulation.faults,
            "fault": run.unwritten or run.fault or run.emulation.fault,
        }

    def _watch(self, viewer: Viewer, _message: dict[str, Any]) -> Iterator[dict[str, object]]:
        viewer.watches = viewer.waits = True
        yield {}

    def _follow(self, viewer: Viewer, _message: dict[str, Any]) -> Iterator[dict[str, object]]:
        viewer.signs = NO_SIGNS
        yield {}

    def _copies(self, viewer: Viewer, _message: dict[str, Any]) -> Iterator[dict[str, object]]:
        viewer.wants_copies = True
        yield {}

    def _viewed(self, _viewer: Viewer, _message: dict[str, Any]) -> Iterator[dict[str, object]]:
        self._run.foreground.viewed()
        yield {}

    # -- screen --------------------------------------------------------------------------------------------------------

    def _snapshot(self, viewer: Viewer, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        since = lane_wire.integer(message, "since", -1, 1 << 53, -1)
        run = self._run
        screen = run.screen()
        viewer.seen, viewer.waits = screen.revision, viewer.watches
        response: dict[str, object] = {
            **said_of(screen),
            "phase": run.phase,
            "lag": run.emulation.lag,
            "synchronizing": run.synchronizing(),
            "queued": run.child.unread,
            "inputs": run.inputs,
            "person_s": run.person_s,
            "signs": run.foreground.signs,
        }
        yield from _in_parts(response, run.emulation.changed(screen, since))

    def _history(self, _viewer: Viewer, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        start = lane_wire.integer(message, "start", 0, 1 << 53)
        count = lane_wire.integer(message, "count", 0, lane_wire.HISTORY_ROWS)
        first, total, rows, wrapped = self._run.emulation.history(start, count)
        begin = max(start, first)
        response: dict[str, object] = {
            "first": first,
            "total": total,
            "cols": self._run.screen().columns,
            **lane_wire.of_wrapped(enumerate(wrapped, begin)),
        }
        yield from _in_parts(response, list(enumerate(rows, begin)))

    # -- input and control ---------------------------------------------------------------------------------------------

    def _keys(self, _viewer: Viewer, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        pressed = lane_wire.keys_of(message)
        modes = modes_of(self._run.screen())
        data = [keys.key_bytes(key, modes) for key in pressed]
        if None in data:
            raise Malformed("there is no such key")
        yield self._offered(b"".join(part for part in data if part))

    def _mouse(self, _viewer: Viewer, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        mouse = lane_wire.mouse_of(message)
        yield self._offered(keys.mouse_bytes(mouse, modes_of(self._run.screen())), by_person=mouse.what == "press")

    def _paste(self, viewer: Viewer, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        part, text = lane_wire.text(message, "part", "whole"), lane_wire.text(message, "text")
        if part not in lane_wire.PASTE_PARTS:
            raise Malformed("a paste is whole, or the first, the next or the last part of one, or dropped")
        modes = modes_of(self._run.screen())
        if part == "whole":
            yield self._offered(keys.paste_bytes(text, modes))
        elif part == "first":
            begin, end = keys.paste_marks(modes)
            response = self._offered(begin + keys.pasted(text))
            self._pasting = _Pasting(viewer, end, self._run.clock.monotonic() + PASTE_SECS)
            yield response
        else:
            yield self._going_on(viewer, part, text)

    def _going_on(self, viewer: Viewer, part: str, text: str) -> dict[str, object]:
        """Handle the next or last part of a multi-part paste, or its cancellation."""
        pasting = self._pasting
        if pasting is None or pasting.viewer is not viewer:
            raise NotDone("no_paste", "this paste was given up; no more of it was typed")
        self._pasting = None
        if part == "drop":
            self._owed += pasting.end
            return {"accepted": True, "queued": len(self._run.child.waiting)}
        try:
            response = self._offered(keys.pasted(text) + (pasting.end if part == "last" else b""))
        except NotDone:
            self._pasting = pasting
            raise
        if part == "next":
            self._pasting = pasting._replace(until=self._run.clock.monotonic() + PASTE_SECS)
        return response

    def _type(self, _viewer: Viewer, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        try:
            data = binascii.a2b_base64(lane_wire.text(message, "data_b64"), strict_mode=True)
        except (binascii.Error, ValueError) as error:
            raise Malformed("data_b64 is no base64") from error
        if "revision" not in message:
            yield self._offered(data)
            return
        # Conditional input, used to wake an agent: type only if the screen still matches the client's snapshot.
        revision, inputs = (lane_wire.integer(message, name, 0, 1 << 53) for name in ("revision", "inputs"))
        if self._pasting is not None or self._owed or not self._run.is_as_seen(revision, inputs):
            raise NotDone("moved", "its screen is another one now; nothing was typed")
        yield self._offered(data, by_person=False)

    def _offered(self, data: bytes, *, by_person: bool = True) -> dict[str, object]:
        run = self._run
        if run.child.ended is not None:
            raise NotDone("ended", "its agent has ended; nothing was typed", accepted=False, queued=0)
        pasting = self._pasting
        if pasting is not None:
            if pasting.viewer.connection.fileno() >= 0 and run.clock.monotonic() < pasting.until:
                raise NotDone("pasting", "somebody is pasting; nothing was typed", accepted=False)
            self._pasting, self._owed = None, self._owed + pasting.end
        if run.child.offer(self._owed + data):
            self._owed = b""
            run.suspend_guard.see_input(data, run.clock.monotonic())
            if by_person and data:
                run.typed_into()
        else:
            message = "its agent does not read what is typed; nothing was typed"
            if len(data) > lane_wire.QUEUE_LIMIT:
                message = f"more than {lane_wire.QUEUE_LIMIT} bytes at once; nothing was typed"
            raise NotDone("input_refused", message, accepted=False, queued=len(run.child.waiting))
        return {"accepted": True, "queued": len(run.child.waiting)}

    def _resize(self, _viewer: Viewer, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        columns = lane_wire.integer(message, "cols", *lane_wire.COLUMNS)
        lines = lane_wire.integer(message, "lines", *lane_wire.LINES)
        self._run.resize(columns, lines, lane_wire.text(message, "who", "")[:_REASON_LIMIT])
        yield {"cols": columns, "lines": lines}

    def _end(self, _viewer: Viewer, message: dict[str, Any]) -> Iterator[dict[str, object]]:
        self._run.end(lane_wire.text(message, "reason", "")[:_REASON_LIMIT])
        yield {"phase": self._run.phase}


def _in_parts(response: dict[str, object], rows: list[tuple[int, lane_wire.Row]]) -> Iterator[dict[str, object]]:
    """Split a response with screen rows into several messages. All but the last have `more` set."""
    parts = list(lane_wire.parts(rows))
    for index, part in enumerate(parts, 1):
        yield {**(response if index == 1 else {}), **part, "more": index < len(parts)}
