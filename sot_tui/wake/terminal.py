"""The terminal emulator for a row's agent: bytes in, immutable screen snapshots out.

The prompt check, the dialog check and the dashboard's pane read these snapshots, so they show what the user would see:
dim cells, the alternate screen, joined characters, and never half of a synchronized frame (mode 2026). The emulator
never raises and never loses the text after an unknown sequence. Its title, status and history are bounded. The process
that owns the row's pseudo-terminal feeds it and passes in the time; it does no I/O itself.
"""

from __future__ import annotations

from typing import NamedTuple

from sot_tui.wake.cells import Cell, Palette
from sot_tui.wake.grid import Grid
from sot_tui.wake.movements import CURSOR
from sot_tui.wake.screen_rows import fit, from_history
from sot_tui.wake.sequences import LOUD, Sequences
from sot_tui.wake.tokens import Tokens

__all__ = ["Cell", "Screen", "Terminal"]

_SYNCHRONIZED_S = 1.0
"""How long to wait for an unfinished synchronized frame, as tmux and other terminals do."""


class Screen(NamedTuple):
    """An immutable snapshot of a terminal's last complete screen."""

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
    """Changes whenever any other field does."""


class Terminal(Sequences):
    """A terminal emulator for one program."""

    def __init__(self, columns: int, lines: int, history: int = 2000) -> None:
        super().__init__(Grid(columns, lines, history))
        self._tokens = Tokens(self)
        self._is_touched = self._ends_whole = False
        self._shown = Screen(0, 0, (), 0, 0, True, 0, "", "", "", False, frozenset(), (), 0)
        self._show()

    # -- called by the owner of the pseudo-terminal --------------------------------------------------------------------

    def feed(self, data: bytes, now: float) -> None:
        """Process a chunk of the program's output, which may end in the middle of a character or sequence."""
        self._now = now
        self._give_up(now)
        self._is_touched = True
        self._ends_whole = data.endswith(b"\x1b[?2026l")
        self._tokens.feed(data)

    def only_draws(self, data: bytes) -> bool:
        """Return whether feeding `data` next would only draw: no queries, no reports, and no unfinished sequence."""
        return not self._tokens.is_inside and not LOUD.search(data)

    def resize(self, columns: int, lines: int) -> None:
        """Resize the terminal. An unfinished synchronized frame is shown as it is, since the program will redraw."""
        self._grid.resize(lines, columns)
        self._held_since = None
        self._is_touched = True

    # -- called by readers of the screen -------------------------------------------------------------------------------

    @property
    def revision(self) -> int:
        """A number that increases whenever the visible screen changes."""
        if self._is_touched and self._held_since is None:
            self._show()
        return self._shown.revision

    def synchronizing(self, now: float) -> bool:
        """Return whether a synchronized frame is in progress and has not timed out."""
        return self._held_since is not None and now - self._held_since < _SYNCHRONIZED_S

    def snapshot(self, now: float) -> Screen:
        """Return the last complete screen."""
        self._give_up(now)
        if self._is_touched and self._held_since is None:
            self._show()
        return self._shown

    @property
    def history_length(self) -> int:
        """The number of rows stored in the scrollback history."""
        return len(self._grid.history)

    @property
    def history_total(self) -> int:
        """The total number of rows ever scrolled off.

        It gives rows positions that stay fixed as older ones are dropped.
        """
        return self._grid.history_total

    def history_rows(self, start: int, stop: int) -> list[tuple[Cell, ...]]:
        """Return a range of history rows (0 is the oldest), fitted to the screen's width."""
        grid = self._grid
        palette = Palette()  # creating cells in the grid's own palette would evict history rows
        rows = []
        for index in range(max(0, start), min(stop, len(grid.history))):
            row = from_history(grid.history[index], palette)
            fit(row, grid.columns)
            rows.append(tuple(row.cells))
        return rows

    def history_wrapped(self, start: int, stop: int) -> list[int]:
        """For a range of history rows, return how many cells of each belong to a line that wraps onto the next row."""
        history, columns = self._grid.history, self._grid.columns
        joined = [history[index][2] for index in range(max(0, start), min(stop, len(history)))]
        return [count if count <= columns else 0 for count in joined]

    def _give_up(self, now: float) -> None:
        if self._held_since is not None and now - self._held_since >= _SYNCHRONIZED_S:
            self._held_since = None

    def _show(self) -> None:
        """Update the screen snapshot from the grid."""
        self._is_touched = False
        grid, previous = self._grid, self._shown
        fields = (
            grid.columns,
            grid.lines,
            grid.frozen(previous.rows),
            min(grid.cursor.x, grid.columns - 1),
            grid.cursor.y,
            CURSOR in grid.modes,
            grid.cursor_shape,
            self._title,
            self._icon,
            self._status,
            grid.parked is not None,
            previous.modes if previous.modes == grid.modes else frozenset(grid.modes),
            tuple([row.joined for row in grid.rows]),
        )
        if fields != previous[:-1]:
            self._shown = Screen(*fields, previous.revision + 1)

    def _frame_begins(self) -> None:
        if not self._ends_whole:  # otherwise the frame completes before anyone can read the screen
            self._show()
            self._is_touched = True  # the rest of the chunk will change it
