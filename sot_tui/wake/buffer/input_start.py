"""Remembers where a line editor began its input, while the screen scrolls or is reflowed."""

from itertools import islice

from sot_tui.base.records import Record
from sot_tui.wake.buffer.reflow import group_rows_by_line, join_rows, measure_text
lazy from sot_tui.wake.buffer.grid import ScreenGrid
lazy from sot_tui.wake.cells import Cell


class LineBeforeInput(Record):
    """The line above a line editor's prompt."""

    number: int
    """Counts lines, not rows, from the start of the output."""
    cells: list[Cell]
    """The part of it that was on the screen."""
    was_at_top: bool

    @classmethod
    def read_above_cursor(cls, grid: ScreenGrid) -> LineBeforeInput:
        *earlier, indexes = group_rows_by_line(grid.rows[: grid.cursor.y])
        return cls(grid.history.ended_lines + len(earlier), _read_line(grid, indexes), was_at_top=not earlier)

    def find_row_below(self, grid: ScreenGrid) -> int:
        """Return the screen row on which the input begins, or 0 if this line is no longer in its place."""
        position = self.number - grid.history.ended_lines
        if position < 0:
            return 0
        indexes = next(islice(group_rows_by_line(grid.rows), position, None), None)
        if indexes is None:
            return 0
        # Once the screen was cleared and redrawn, a draft may stand there.
        cells = _read_line(grid, indexes)
        if self.was_at_top or position == 0:  # it may begin in the scrollback, so only the ends can be compared
            length = max(1, min(len(cells), len(self.cells)))
            return indexes.stop if cells[-length:] == self.cells[-length:] else 0
        return indexes.stop if cells == self.cells else 0


def _read_line(grid: ScreenGrid, indexes: range) -> list[Cell]:
    cells = join_rows(grid.rows[indexes.start : indexes.stop])
    return cells[: measure_text(cells)]
