"""The terminal emulator that an agent runs in: bytes in, immutable screen snapshots out.

The dashboard draws these snapshots, and the input box and dialog detectors read them. So a snapshot matches what the
user would see, including dim text, the alternate screen and joined characters. It never shows a half-drawn synchronized
update (mode 2026).

The emulator never raises and never loses the text after an unknown sequence. Its title, status and history have size
limits. It does no I/O: the process that owns the agent's pseudo-terminal passes in the output and the time.
"""

from collections.abc import Callable
from typing import NamedTuple

from sot_tui.wake.buffer.grid import ScreenGrid
from sot_tui.wake.buffer.movements import CURSOR
from sot_tui.wake.buffer.screen_rows import history_entry_to_row, resize_row
from sot_tui.wake.cells import Cell, CellPalette
from sot_tui.wake.sequences import NON_DRAWING_SEQUENCE, SequenceInterpreter
from sot_tui.wake.tokens import OutputTokenizer

__all__ = ["Cell", "ScreenSnapshot", "TerminalEmulator"]

_SYNCHRONIZED_S = 1.0
"""How long to wait for an unfinished synchronized frame, as tmux and other terminals do."""


class ScreenSnapshot(NamedTuple):
    """An immutable copy of a terminal's screen. It never shows a half-drawn synchronized update."""

    columns: int
    lines: int
    rows: tuple[tuple[Cell, ...], ...]
    """A row that is unchanged since the last snapshot is the same object."""
    cursor_x: int
    """Always on the screen: a cursor past the last column is reported on it."""
    cursor_y: int
    cursor_visible: bool
    cursor_shape: int
    """The last DECSCUSR value, 0 to 6: 0 and 1 blinking block, 2 block, 3 and 4 underline, 5 and 6 bar."""
    title: str
    icon: str
    status: str
    """The program's own last status report (OSC 7501), or "" if it has sent none."""
    alternate: bool
    modes: frozenset[int]
    """The modes that are set: DEC private modes by their number, ANSI modes by their negated number."""
    wrapped: tuple[int, ...]
    """For each row, how many of its cells belong to a line that the terminal wrapped onto the next row, or 0.

    The cells after them were never written.
    """
    revision: int
    """Changes whenever a field above does."""
    input_row: int = 0
    """The row on which a line editor began its current input, so that all above is no draft. 0 if unknown."""


class TerminalEmulator(SequenceInterpreter):
    """A terminal emulator for one program."""

    def __init__(self, columns: int, lines: int, history: int = 2000) -> None:
        super().__init__(ScreenGrid(columns, lines, history))
        self._tokenizer = OutputTokenizer(self)
        self._is_dirty = False
        self._chunk_ends_frame = False
        self._snapshot = ScreenSnapshot(
            columns=0,
            lines=0,
            rows=(),
            cursor_x=0,
            cursor_y=0,
            cursor_visible=True,
            cursor_shape=0,
            title="",
            icon="",
            status="",
            alternate=False,
            modes=frozenset(),
            wrapped=(),
            revision=0,
        )
        self._update_snapshot()

    # -- called by the owner of the pseudo-terminal --------------------------------------------------------------------

    def feed(self, data: bytes, now: float) -> None:
        """Process a chunk of the program's output, which may end in the middle of a character or sequence."""
        self._now = now
        self._expire_synchronized_frame(now)
        self._is_dirty = True
        self._chunk_ends_frame = data.endswith(b"\x1b[?2026l")
        self._grid.resizer.forget_cut_text()
        self._tokenizer.feed(data)

    def has_only_drawing_sequences(self, data: bytes) -> bool:
        """Return whether the output in `data` would only draw on the screen if it were processed next.

        That excludes terminal queries, title or status reports, and unfinished escape sequences.
        """
        return not self._tokenizer.is_inside_sequence and not NON_DRAWING_SEQUENCE.search(data)

    def resize(self, columns: int, lines: int) -> None:
        """Resize the terminal. An unfinished synchronized frame is shown as it is, since the program will redraw."""
        self._grid.resize(lines, columns)
        self._frame_started_at = None
        self._is_dirty = True

    def change_grid(self, change: Callable[[ScreenGrid], None]) -> None:
        """Apply a change that does not come from the program's output."""
        change(self._grid)
        self._is_dirty = True

    # -- called by readers of the screen -------------------------------------------------------------------------------

    def is_in_synchronized_update(self, now: float) -> bool:
        """Return whether the program is partway through a synchronized update (mode 2026) that has not timed out."""
        return self._frame_started_at is not None and now - self._frame_started_at < _SYNCHRONIZED_S

    def snapshot(self, now: float) -> ScreenSnapshot:
        """Return the current screen, or the previous one while a synchronized update is being drawn."""
        self._expire_synchronized_frame(now)
        if self._is_dirty and self._frame_started_at is None:
            self._update_snapshot()
        return self._snapshot

    @property
    def history_length(self) -> int:
        """The number of rows stored in the scrollback history."""
        return self._grid.history.count_rows()

    @property
    def total_rows_scrolled_off(self) -> int:
        """The total number of rows that have ever scrolled off the screen.

        Callers use it to number history rows, so that a row keeps its number when older ones are dropped. A change of
        width numbers the rows anew.
        """
        return self.history_length + self._grid.history.dropped_rows

    def get_history_rows(self, start: int, stop: int) -> list[tuple[Cell, ...]]:
        """Return a range of history rows (0 is the oldest), fitted to the screen's width."""
        grid = self._grid
        palette = CellPalette()  # creating cells in the grid's own palette would evict history rows
        rows = []
        for entry in grid.history.read_entries(start, stop):
            row = history_entry_to_row(entry, palette)
            resize_row(row, grid.columns)
            rows.append(tuple(row.cells))
        return rows

    def list_history_row_wrap_widths(self, start: int, stop: int) -> list[int]:
        """Return, for each scrollback row from `start` to `stop`, how many cells it filled before wrapping.

        The count is 0 for a row that did not wrap, or that is wider than the screen's current width.
        """
        grid = self._grid
        return [joined if joined <= grid.columns else 0 for _, _, joined, _ in grid.history.read_entries(start, stop)]

    def _expire_synchronized_frame(self, now: float) -> None:
        if self._frame_started_at is not None and now - self._frame_started_at >= _SYNCHRONIZED_S:
            self._frame_started_at = None

    def _update_snapshot(self) -> None:
        """Update the screen snapshot from the grid."""
        self._is_dirty = False
        grid = self._grid
        previous = self._snapshot
        fields = (
            grid.columns,
            grid.lines,
            grid.snapshot_rows(previous.rows),
            min(grid.cursor.x, grid.columns - 1),
            grid.cursor.y,
            CURSOR in grid.modes,
            grid.cursor_shape,
            self._title,
            self._icon,
            self._status,
            grid.main_rows is not None,
            previous.modes if previous.modes == grid.modes else frozenset(grid.modes),
            tuple([row.joined for row in grid.rows]),
        )
        # A redraw that changes nothing keeps the revision.
        if fields != previous[: len(fields)]:
            input_row = self._line_before_input.find_row_below(grid) if self._line_before_input else 0
            self._snapshot = ScreenSnapshot(*fields, previous.revision + 1, input_row)

    def _begin_synchronized_frame(self) -> None:
        if not self._chunk_ends_frame:  # otherwise the frame completes before anyone can read the screen
            self._update_snapshot()
            self._is_dirty = True  # the rest of the chunk will change it
