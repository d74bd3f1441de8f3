"""Decides which part of a terminal each line of its widget shows. No I/O.

Rows are numbered from the top of the terminal's screen, so those of the scrollback are negative.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.screens.terminals.wrapping import ShownLine, TerminalRow, drop_blank_lines, is_row_blank, wrap_rows

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.wake.terminal import ScreenSnapshot


class CellPosition(NamedTuple):
    """The position of a character cell in the terminal widget: its line and column."""

    line: int
    column: int


class Viewport(NamedTuple):
    """The lines that are in view, and those for which there is no room."""

    lines: Sequence[ShownLine] = ()
    above: Sequence[ShownLine] = ()
    below: Sequence[ShownLine] = ()

    @property
    def whole_rows(self) -> range:
        """The rows of which nothing is hidden."""
        if not self.lines:
            return range(0)
        start = self.above[-1].terminal_rows.stop if self.above else self.lines[0].terminal_rows.start
        stop = self.below[0].terminal_rows.start if self.below else self.lines[-1].terminal_rows.stop
        return range(start, stop)

    def get_line(self, line: int) -> ShownLine | None:
        return self.lines[line] if 0 <= line < len(self.lines) else None

    def locate_cell(self, row: int, column: int) -> CellPosition | None:
        """Return where a cell of the terminal is shown, or None if it is out of view."""
        for number in reversed(range(len(self.lines))):
            line = self.lines[number]
            if line.base_row <= row and line.find_terminal_cell(0) <= (row, column):
                return CellPosition(number, line.find_column(row, column)) if row in line.terminal_rows else None
        return None


def get_screen_row(screen: ScreenSnapshot, row: int) -> TerminalRow:
    return TerminalRow(screen.rows[row], screen.wrapped[row] if row < len(screen.wrapped) else 0)


def fit_rows(rows: Sequence[TerminalRow], first_row: int, columns: int, width: int) -> list[ShownLine]:
    """Return the lines for rows that have `columns` cells. A width of 0 means that the widget has no size yet."""
    if 0 < width < columns:
        return wrap_rows(rows, first_row, width)
    return _list_unwrapped(rows, first_row)


def _list_unwrapped(rows: Sequence[TerminalRow], first_row: int) -> list[ShownLine]:
    return [ShownLine(row.cells, number) for number, row in enumerate(rows, first_row)]


def view_end_of_screen(screen: ScreenSnapshot, width: int, height: int, end_row: int | None) -> Viewport:
    """Show the screen's rows before `end_row`. If they do not fit, show the last ones, where agents write."""
    if end_row is None:
        if screen.columns <= width and screen.lines <= height:
            return Viewport([ShownLine(cells, row) for row, cells in enumerate(screen.rows)])
        end_row = _find_last_used_row(screen) + 1
    rows = [get_screen_row(screen, row) for row in range(min(end_row, screen.lines))]
    start = _find_first_row_in_reach(rows, height)
    lines = _list_unwrapped(rows[:start], 0) + fit_rows(rows[start:], start, screen.columns, width)
    if len(lines) > height:
        lines = drop_blank_lines(lines, len(lines) - height)
    hidden = max(0, len(lines) - height)
    return Viewport(lines[hidden:], above=lines[:hidden])


def _find_first_row_in_reach(rows: Sequence[TerminalRow], height: int) -> int:
    """Return the row from which there is enough text to fill `height` lines. Those above it need not be wrapped."""
    if len(rows) <= height:
        return 0
    filled = 0
    for number in reversed(range(1, len(rows))):
        begins_line = not rows[number - 1].wrapped
        if begins_line and not is_row_blank(rows[number].cells):
            filled += 1
            if filled >= height:
                return number
    return 0


def _find_last_used_row(screen: ScreenSnapshot) -> int:
    """Return the lowest row that has text, a background colour or the visible cursor; 0 for an empty screen."""
    last_row = next((row for row in reversed(range(screen.lines)) if not is_row_blank(screen.rows[row])), 0)
    return max(last_row, screen.cursor_y) if screen.cursor_visible else last_row
