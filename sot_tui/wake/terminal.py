"""The terminal that a row's agent writes to: bytes in, an immutable screen out.

The free-prompt rule, the dialog check and the pane read this screen, so it shows what a person would see: dim cells,
the alternate screen, joined characters, and never half of a frame that the agent has marked as one (mode 2026). It
never raises and never loses what follows a sequence it does not know; title, status and history are bounded.

It is fed by the process that owns the row's pseudo-terminal; it opens nothing, knows no clock, and is told the time.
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
"""Seconds an unfinished frame is waited for, as tmux and the terminals wait."""


class Screen(NamedTuple):
    """What a reader sees: the last complete screen."""

    columns: int
    lines: int
    rows: tuple[tuple[Cell, ...], ...]
    """A row that is unchanged since the last snapshot is the same object."""
    cursor_x: int
    """Always inside: a cursor that waits behind the last column is on it."""
    cursor_y: int
    cursor_visible: bool
    cursor_shape: int
    """The last DECSCUSR, 0 to 6: 0 and 1 blinking block, 2 block, 3 and 4 underline, 5 and 6 bar."""
    title: str
    icon: str
    status: str
    """The last program status report (OSC 7501) of the program itself; empty where it sent none."""
    alternate: bool
    modes: frozenset[int]
    """DEC private modes by their number, ANSI ones by their negative number."""
    wrapped: tuple[int, ...]
    """For each row how many of its cells are of a line that goes on in the next row, because the terminal wrapped it;
    0 where none does. What stands behind them was never written."""
    revision: int
    """Differs where anything else here does."""


class Terminal(Sequences):
    """An emulated terminal of one program."""

    def __init__(self, columns: int, lines: int, history: int = 2000) -> None:
        super().__init__(Grid(columns, lines, history))
        self._tokens = Tokens(self)
        self._is_touched = self._ends_whole = False
        self._shown = Screen(0, 0, (), 0, 0, True, 0, "", "", "", False, frozenset(), (), 0)
        self._show()

    # -- what the owner of the pseudo-terminal calls ------------------------------------------------------------------

    def feed(self, data: bytes, now: float) -> None:
        """Take what the program wrote, cut anywhere."""
        self._now = now
        self._give_up(now)
        self._is_touched = True
        self._ends_whole = data.endswith(b"\x1b[?2026l")
        self._tokens.feed(data)

    def only_draws(self, data: bytes) -> bool:
        """Tell whether output, if it came next, would neither ask nor tell anything, and end between sequences."""
        return not self._tokens.is_inside and not LOUD.search(data)

    def resize(self, columns: int, lines: int) -> None:
        """Take a new size. A frame that was not complete is shown as it is: the program draws anew."""
        self._grid.resize(lines, columns)
        self._held_since = None
        self._is_touched = True

    # -- what a reader calls ------------------------------------------------------------------------------------------

    @property
    def revision(self) -> int:
        """A number that has grown when anything a reader could see has changed."""
        if self._is_touched and self._held_since is None:
            self._show()
        return self._shown.revision

    def synchronizing(self, now: float) -> bool:
        """Return whether a frame has begun, is not complete, and is still waited for."""
        return self._held_since is not None and now - self._held_since < _SYNCHRONIZED_S

    def snapshot(self, now: float) -> Screen:
        """Return the last complete screen."""
        self._give_up(now)
        if self._is_touched and self._held_since is None:
            self._show()
        return self._shown

    @property
    def history_length(self) -> int:
        """How many rows that were scrolled off are kept."""
        return len(self._grid.history)

    @property
    def history_total(self) -> int:
        """How many rows were scrolled off, kept or not: a row's place that does not move when older ones go."""
        return self._grid.history_total

    def history_rows(self, start: int, stop: int) -> list[tuple[Cell, ...]]:
        """Return some of the kept rows, the oldest being 0, in the width of the screen."""
        grid = self._grid
        palette = Palette()  # what the grid's own makes would push rows out of history
        found = []
        for place in range(max(0, start), min(stop, len(grid.history))):
            row = from_history(grid.history[place], palette)
            fit(row, grid.columns)
            found.append(tuple(row.cells))
        return found

    def history_wrapped(self, start: int, stop: int) -> list[int]:
        """Return for each of some kept rows how many of its cells are of a line that goes on in the next row."""
        history, columns = self._grid.history, self._grid.columns
        joined = [history[place][2] for place in range(max(0, start), min(stop, len(history)))]
        return [count if count <= columns else 0 for count in joined]

    def _give_up(self, now: float) -> None:
        if self._held_since is not None and now - self._held_since >= _SYNCHRONIZED_S:
            self._held_since = None

    def _show(self) -> None:
        """Make what a reader sees of what is there now."""
        self._is_touched = False
        grid, shown = self._grid, self._shown
        seen = (
            grid.columns,
            grid.lines,
            grid.frozen(shown.rows),
            min(grid.cursor.x, grid.columns - 1),
            grid.cursor.y,
            CURSOR in grid.modes,
            grid.cursor_shape,
            self._title,
            self._icon,
            self._status,
            grid.parked is not None,
            shown.modes if shown.modes == grid.modes else frozenset(grid.modes),
            tuple([row.joined for row in grid.rows]),
        )
        if seen != shown[:-1]:
            self._shown = Screen(*seen, shown.revision + 1)

    def _frame_begins(self) -> None:
        if not self._ends_whole:  # else no reader comes before the frame is complete
            self._show()
            self._is_touched = True  # by what follows
