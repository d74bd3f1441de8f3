"""The terminal emulator that turns an agent's output into a screen, fed from a bounded queue.

It runs in the process that hosts the agent's terminal. Output is fed in small batches, so that emulation never blocks
reading or serving clients. No output is skipped: when the queue is full, reading pauses until the emulator catches up,
as with any slow terminal. An exception in the emulator loses only the screen contents, and the agent is then asked to
redraw.
"""

from collections import deque
from collections.abc import Callable
from functools import partial

from sot_tui.engine.terminals.terminal_values import TerminalInputModes
from sot_tui.wake.default_colours import DARK
from sot_tui.wake.terminal import ScreenSnapshot, TerminalEmulator
lazy from sot_tui.engine.terminals.capsule.capsule_protocol import CellRow
lazy from sot_tui.wake.buffer.grid import ScreenGrid

LAG_LIMIT = 1 << 18
"""Queued bytes at which reading pauses: about 0.2 s of emulation."""
BATCH_BYTES = 1 << 13
"""Bytes fed per loop iteration. This takes a few milliseconds, during which nothing else is served."""
HISTORY_LINES = 2000

_MOUSE_MODES = (1003, 1002, 1000, 9)
_MOUSE_FORMATS = (1006, 1015, 1005)


def extract_input_modes(screen: ScreenSnapshot) -> TerminalInputModes:
    """Extract the terminal modes that decide which bytes a key press, mouse event or paste produces."""
    enabled = screen.modes
    return TerminalInputModes(
        application_cursor=1 in enabled,
        newline=-20 in enabled,
        bracketed_paste=2004 in enabled,
        mouse=next((mode for mode in _MOUSE_MODES if mode in enabled), 0),
        mouse_format=next((mode for mode in _MOUSE_FORMATS if mode in enabled), 0),
        alternate=screen.alternate,
    )


class QueuedEmulator:
    """A terminal emulator with an input queue. The emulator is replaced with a new one if it raises."""

    def __init__(
        self, columns: int, lines: int, make: Callable[[int, int, int], TerminalEmulator] = TerminalEmulator
    ) -> None:
        self._make = make
        self._size = (columns, lines)
        self._model = make(columns, lines, HISTORY_LINES)
        self._queue: deque[bytes | tuple[int, int] | Callable[[ScreenGrid], None]] = deque()
        self._deferred: list[tuple[bytes, float]] = []
        self.colours = DARK
        self.lag = 0
        """Bytes read from the agent but not yet fed to the emulator."""
        self.error_count = 0
        self.last_error = ""
        self._revision_offset = 0
        """Added to the emulator's revision, so that revisions keep increasing after the emulator is replaced."""
        self._last_revision = 0
        """The emulator's revision at the last query."""
        self._rows: tuple[CellRow, ...] = ()
        self._row_revisions: list[int] = []
        """For each screen row, the revision at which its current contents first appeared."""

    @property
    def has_queue_space(self) -> bool:
        return self.lag < LAG_LIMIT

    def enqueue_output(self, data: bytes) -> None:
        self._queue.append(data)
        self.lag += len(data)

    def enqueue_change(self, change: Callable[[ScreenGrid], None]) -> None:
        """Queue a change of the screen, so that it applies at the right position in the output."""
        self._queue.append(change)

    def try_to_defer_output(self, data: bytes, now: float) -> bool:
        """Hold back output until `feed_deferred_output` is called, and return whether it was held back.

        Only output that does nothing but draw on the screen is held back, and at most `BATCH_BYTES` of it.
        """
        if self._queue or self.lag + len(data) > BATCH_BYTES or not self._model.has_only_drawing_sequences(data):
            return False
        self._deferred.append((data, now))
        self.lag += len(data)
        return True

    def feed_deferred_output(self) -> None:
        """Pass the held-back output to the emulator, with its original timestamps.

        Call this before any other use of the emulator.
        """
        for data, received_at in self._deferred:
            self.lag -= len(data)
            self._call_emulator_resetting_on_error(partial(self._model.feed, data, received_at), None)
        self._deferred.clear()

    def resize(self, columns: int, lines: int) -> None:
        """Queue a resize, so that it applies at the right position in the output."""
        self._queue.append((columns, lines))

    @property
    def has_queued_output(self) -> bool:
        return bool(self._queue)

    def process_queued_output_batch(self, now: float) -> bytes:
        """Pass one batch of queued output to the emulator, and return its replies to terminal queries."""
        remaining = BATCH_BYTES
        replies = b""
        while self._queue and remaining > 0:
            item = self._queue.popleft()
            if isinstance(item, tuple):  # a resize
                self._size = item
                self._call_emulator_resetting_on_error(partial(self._model.resize, *item), None)
                continue
            if not isinstance(item, bytes):
                self._call_emulator_resetting_on_error(partial(self._model.change_grid, item), None)
                continue
            if len(item) > remaining:
                self._queue.appendleft(item[remaining:])
                item = item[:remaining]
            remaining -= len(item)
            self.lag -= len(item)
            replies += self._call_emulator_resetting_on_error(partial(self._feed_chunk, item, now), b"")
        return replies

    def _feed_chunk(self, data: bytes, now: float) -> bytes:
        self._model.colours = self.colours
        self._model.feed(data, now)
        return self._model.take_replies()

    def take_title_and_status_reports(self) -> list[tuple[str, str]]:
        """Return and clear the titles and status reports that the agent has emitted."""
        return self._model.take_title_and_status_reports()

    def take_clipboard_copy(self) -> str:
        """Return and clear the base64 payload of the agent's latest clipboard copy."""
        return self._model.take_clipboard_write()

    def is_mid_frame(self, now: float) -> bool:
        """Return whether the agent is in the middle of a synchronized screen update."""
        return self._call_emulator_resetting_on_error(lambda: self._model.is_in_synchronized_update(now), False)

    def get_screen_snapshot(self, now: float) -> ScreenSnapshot:
        """Return a snapshot of the last fully drawn screen.

        Its revision number never goes back, even if the emulator has been replaced after an error.
        """
        screen = self._call_emulator_resetting_on_error(lambda: self._model.snapshot(now), None)
        if screen is None:  # the emulator was just replaced, so this call cannot fail
            screen = self._model.snapshot(now)
        self._last_revision = screen.revision
        screen = screen._replace(revision=self._revision_offset + screen.revision)
        rows = self._rows
        if rows is not screen.rows:
            known = len(rows)
            # The emulator keeps the same object for an unchanged row, so `is` finds the changed ones.
            self._row_revisions = [
                self._row_revisions[index] if index < known and row is rows[index] else screen.revision
                for index, row in enumerate(screen.rows)
            ]
            self._rows = screen.rows
        return screen

    def list_rows_changed_since(self, screen: ScreenSnapshot, since: int) -> list[tuple[int, CellRow]]:
        """Return the index and cells of each screen row that has changed after revision `since`."""
        # A revision that we never gave out gets the whole screen.
        if not 0 <= since <= screen.revision:
            since = -1
        return [(index, row) for index, row in enumerate(screen.rows) if self._row_revisions[index] > since]

    def read_scrollback_page(self, start: int, count: int) -> tuple[int, int, list[CellRow], list[int]]:
        """Return a page of scrollback as (oldest stored index, total row count, rows, wrap widths).

        Rows are numbered from the start of the agent run, so indexes stay valid when old rows are discarded.
        """
        empty: tuple[int, int, list[CellRow], list[int]] = (0, 0, [], [])
        return self._call_emulator_resetting_on_error(partial(self._read_scrollback, start, count), empty)

    def _read_scrollback(self, start: int, count: int) -> tuple[int, int, list[CellRow], list[int]]:
        model = self._model
        total = model.total_rows_scrolled_off
        first = total - model.history_length
        begin = max(0, start - first)
        end = min(begin + count, model.history_length)
        return first, total, model.get_history_rows(begin, end), model.list_history_row_wrap_widths(begin, end)

    def _call_emulator_resetting_on_error[T](self, work: Callable[[], T], fallback: T) -> T:
        try:
            return work()
        except Exception as error:  # noqa: BLE001  (an emulator bug must not stop the agent)
            self.error_count += 1
            self.last_error = f"{type(error).__name__}: {error}"[:200]
            self._revision_offset += self._last_revision + 1
            self._model = self._make(*self._size, HISTORY_LINES)
            return fallback
