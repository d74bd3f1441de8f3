"""Decides which part of a terminal each line of its widget shows. No I/O.

A row is shown as its program drew it. A widget that is smaller than its terminal crops it. Rows are numbered from the
top of the terminal's screen, so those of the scrollback are negative.
"""

from collections.abc import Sequence
from itertools import groupby
from typing import NamedTuple

from sot_tui.base.records import Record
from sot_tui.wake.cells import Cell
lazy from sot_tui.engine.client import ScrollbackPage
lazy from sot_tui.wake.terminal import ScreenSnapshot

CellRow = tuple[Cell, ...]
BEYOND_ROW = 1 << 16
"""More columns than any row has."""
_MIN_GAP_ROWS = 3
"""Fewer blank rows than this are part of the text, as between two functions."""


class TerminalRow(NamedTuple):
    """A row of a terminal, and how many of its cells hold text that the terminal wrapped onto the next row."""

    cells: CellRow
    wrapped: int = 0


class CellPosition(NamedTuple):
    """The position of a character cell in the terminal widget: its line and column."""

    line: int
    column: int


class ShownLine(Record):
    """The cells that one line of the widget shows, and the number of their row."""

    cells: CellRow
    row: int


class Viewport(Record):
    """The part of a terminal that is in view."""

    lines: Sequence[ShownLine] = ()
    top: int = 0
    """The first row that is not cropped."""
    left: int = 0
    """The first column that is not cropped."""

    @property
    def whole_rows(self) -> range:
        """The rows that are cropped neither above nor below."""
        return range(self.top, self.lines[-1].row + 1) if self.lines else range(0)

    def get_line(self, line: int) -> ShownLine | None:
        return self.lines[line] if 0 <= line < len(self.lines) else None

    def locate_cell(self, row: int, column: int) -> CellPosition | None:
        """Return where a cell of the terminal is shown, or None if its row is out of view."""
        line = next((number for number, shown in enumerate(self.lines) if shown.row == row), None)
        return None if line is None else CellPosition(line, column - self.left)

    def pan_to_column(self, column: int, width: int) -> Viewport:
        """Return the same rows, moved to the left just enough to show a column in a widget of this width."""
        left = column + 1 - width
        if left <= 0:
            return self
        return Viewport([ShownLine(line.cells[left:], line.row) for line in self.lines], self.top, left)


def get_screen_row(screen: ScreenSnapshot, row: int) -> TerminalRow:
    if row >= len(screen.rows):
        return TerminalRow(())
    return TerminalRow(screen.rows[row], screen.wrapped[row] if row < len(screen.wrapped) else 0)


def list_history_rows(page: ScrollbackPage) -> list[TerminalRow]:
    return list(map(TerminalRow, page.rows, page.wrapped, strict=True))


def is_row_blank(cells: CellRow) -> bool:
    """Return whether a row has neither text nor a background colour."""
    # `groupby` yields a run of equal cells only once, so a blank row is checked quickly.
    return not any(cell.data.strip() or cell.bg != "default" for cell, _ in groupby(cells))


def view_screen(screen: ScreenSnapshot, height: int, end_row: int | None, *, follows_cursor: bool) -> Viewport:
    """Show the screen's rows before `end_row`. If they do not fit, show the last ones, where agents write."""
    lines = [ShownLine(cells, row) for row, cells in enumerate(screen.rows[:end_row])]
    if len(lines) <= height:
        return Viewport(lines)
    if end_row is None:
        lines = lines[: max(height, _find_last_used_row(screen) + 1)]
    if follows_cursor:
        top = min(len(lines) - height, screen.cursor_y)
        return Viewport(lines[top : top + height], top)
    lines = _shorten_widest_gap(lines, len(lines) - height)
    hidden = len(lines) - height
    return Viewport(lines[hidden:], top=lines[hidden - 1].row + 1 if hidden else 0)


def _shorten_widest_gap(lines: list[ShownLine], count: int) -> list[ShownLine]:
    """Leave out up to `count` lines of the longest run of blank ones.

    A full-screen agent has its text at the top and its input box at the bottom, and both should stay in sight.
    """
    runs = groupby(lines, lambda line: is_row_blank(line.cells))
    gap = max((list(run) for is_blank, run in runs if is_blank), key=len, default=[])
    if len(gap) < _MIN_GAP_ROWS:
        return lines
    start = gap[0].row
    return lines[:start] + lines[start + min(count, len(gap) - 1) :]


def _find_last_used_row(screen: ScreenSnapshot) -> int:
    """Return the lowest row that has text, a background colour or the visible cursor; 0 for an empty screen."""
    last_row = next((row for row in reversed(range(screen.lines)) if not is_row_blank(screen.rows[row])), 0)
    return max(last_row, screen.cursor_y) if screen.cursor_visible else last_row
