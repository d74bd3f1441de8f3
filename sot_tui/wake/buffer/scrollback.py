"""The rows that have scrolled off the top of the main screen.

After a change of width, they are wrapped anew only when somebody reads them, because the user's next key waits behind a
resize. A resize may leave more rows than the limit allows. Only new output drops them.
"""

from collections import deque
from itertools import islice
from typing import Final

from sot_tui.wake.buffer.reflow import rewrap_line
from sot_tui.wake.buffer.screen_rows import (
    GridRow,
    HistoryEntry,
    fits_in_row,
    history_entry_to_row,
    row_to_history_entry,
)
from sot_tui.wake.cells import CellPalette

_MAX_DISTINCT_CELLS = 8192
"""How many distinct cells the rows may keep alive: about 2 MiB."""
_MAX_GROWTH = 25
"""How many times its limit the scrollback may hold after narrowing: enough for full rows of 500 columns at 20."""
# The fields of a `HistoryEntry`.
_CELLS_CREATED: Final = 0
_JOINED: Final = 2


class Scrollback:
    """A terminal's history, oldest row first."""

    def __init__(self, limit: int, columns: int, palette: CellPalette) -> None:
        self._limit = limit
        self._columns = columns
        self._palette = palette
        self._entries: deque[HistoryEntry] = deque()
        self._needs_rewrap = False
        self.dropped_rows = 0
        self.ended_lines = 0
        """How many lines have ended above the screen, dropped ones included. It does not depend on the width."""

    def count_rows(self) -> int:
        self._rewrap_if_needed()
        return len(self._entries)

    def read_entries(self, start: int, stop: int) -> list[HistoryEntry]:
        self._rewrap_if_needed()
        return list(islice(self._entries, max(0, start), max(0, stop)))

    def append(self, row: GridRow) -> None:
        """Add a row that output has pushed off the screen, and drop the oldest ones that exceed a limit."""
        self._store(row)
        entries = self._entries
        if len(entries) > self._limit:
            self._drop_oldest()
        if len(entries) > self._limit:  # the surplus of a resize goes gradually
            self._drop_oldest()
        while entries and self._palette.cells_created - entries[0][_CELLS_CREATED] > _MAX_DISTINCT_CELLS:
            self._drop_oldest()

    def end_last_line(self) -> None:
        """Record that the newest row no longer continues on the screen."""
        if self._has_unfinished_line:
            cells_created, line, _, attributes = self._entries[-1]
            self._entries[-1] = (cells_created, line, 0, attributes)
            self.ended_lines += 1

    def clear(self) -> None:
        self.dropped_rows += len(self._entries)
        self._entries.clear()
        self._needs_rewrap = False

    # -- resizing ------------------------------------------------------------------------------------------------------

    def set_width(self, columns: int) -> None:
        if columns != self._columns:
            self._columns = columns
            self._needs_rewrap = bool(self._entries)

    def keep_rows(self, rows: list[GridRow]) -> None:
        """Add rows that a resize has pushed off the screen."""
        for row in rows:
            self._store(row)
        self._limit_growth()

    def take_rows(self, count: int) -> list[GridRow]:
        """Remove and return up to `count` of the newest rows, at the current width."""
        rows: list[GridRow] = []
        palette = CellPalette()
        while self._entries and len(rows) < count:
            rows[:0] = rewrap_line(self._take_last_line(palette), self._columns)
        surplus = max(0, len(rows) - count)
        self.keep_rows(rows[:surplus])
        return rows[surplus:]

    def take_unfinished_line(self) -> list[GridRow]:
        """Remove and return the rows of a line that continues on the screen."""
        return self._take_last_line(CellPalette()) if self._has_unfinished_line else []

    def _take_last_line(self, palette: CellPalette) -> list[GridRow]:
        if not self._has_unfinished_line:
            self.ended_lines -= 1
        return [history_entry_to_row(entry, palette) for entry in self._pop_line()]

    def _rewrap_if_needed(self) -> None:
        if not self._needs_rewrap:
            return
        self._needs_rewrap = False
        palette = CellPalette()  # cells made in the screen's own palette would count towards dropping rows
        rewrapped: deque[HistoryEntry] = deque()
        while self._entries:
            line = self._pop_line()
            if not fits_in_row(line[0], self._columns):
                cells_created = line[-1][_CELLS_CREATED]
                rows = rewrap_line([history_entry_to_row(entry, palette) for entry in line], self._columns)
                line = [row_to_history_entry(row, cells_created) for row in rows]
            rewrapped.extendleft(reversed(line))
        self._entries = rewrapped
        self._limit_growth()

    # -- storage -------------------------------------------------------------------------------------------------------

    @property
    def _has_unfinished_line(self) -> bool:
        return bool(self._entries) and self._entries[-1][_JOINED] > 0

    def _pop_line(self) -> list[HistoryEntry]:
        newest_first = [self._entries.pop()]
        while self._has_unfinished_line:
            newest_first.append(self._entries.pop())
        return newest_first[::-1]

    def _store(self, row: GridRow) -> None:
        self._entries.append(row_to_history_entry(row, self._palette.cells_created))
        if not row.joined:
            self.ended_lines += 1

    def _limit_growth(self) -> None:
        while len(self._entries) > self._limit * _MAX_GROWTH:
            self._drop_oldest()

    def _drop_oldest(self) -> None:
        self._entries.popleft()
        self.dropped_rows += 1
