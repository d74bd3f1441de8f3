"""Fits a screen's rows to a new size.

As in tmux, the main screen is reflowed and the alternate one is cut, and a lower screen first loses the rows below the
cursor. Unlike in tmux, lines that need more rows use up the empty ones at the bottom before any text scrolls off.
"""

from typing import NamedTuple

from sot_tui.wake.buffer.reflow import rewrap_screen
from sot_tui.wake.buffer.screen_rows import GridRow, resize_row
from sot_tui.wake.cells import BLANK
lazy from sot_tui.wake.buffer.scrollback import Scrollback


class ScreenContents(NamedTuple):
    """A screen's rows, and its cursor's column and row."""

    rows: list[GridRow]
    x: int
    y: int


class ScreenResizer:
    """Resizes the screens of one terminal.

    A program that is slow to notice two resizes may find its old size again, and then redraws nothing. So whatever a
    resize cuts off is kept for the next one, until `forget_cut_text` is called.
    """

    def __init__(self, history: Scrollback) -> None:
        self._history = history
        self._uncut_alternate: ScreenContents | None = None
        self._rows_below_main: list[GridRow] = []

    def forget_cut_text(self) -> None:
        self._uncut_alternate = None
        self._rows_below_main.clear()

    def fit_alternate(self, screen: ScreenContents, columns: int, lines: int) -> ScreenContents:
        if self._uncut_alternate is None:
            self._uncut_alternate = screen
        uncut_rows, x, y = self._uncut_alternate
        top = max(0, y + 1 - lines)
        rows = [row.copy() for row in uncut_rows[top : top + lines]]
        # A cursor that was further right now has a pending wrap.
        return ScreenContents(_fill_screen(rows, columns, lines), min(x, columns), y - top)

    def fit_main(self, screen: ScreenContents, columns: int, lines: int) -> ScreenContents:
        rows, x, y = screen
        needs_rewrap = len(rows[0].cells) != columns or bool(self._rows_below_main)
        rows = rows + self._rows_below_main
        added_lines = max(0, lines - len(rows))
        empty_count = _remove_empty_rows_below(rows, y)

        kept_count = max(lines, y + 1)
        self._rows_below_main = rows[kept_count:]
        del rows[kept_count:]

        if needs_rewrap:
            line_start = self._history.take_unfinished_line()
            rows, x, y = rewrap_screen(line_start + rows, columns, x, y + len(line_start))

        free_count = lines - len(rows)
        if free_count < 0:
            self._history.keep_rows(rows[:-free_count])
            del rows[:-free_count]
            y += free_count
        else:
            # A screen that was full stays full. Any other takes back only as many rows as it has grown by.
            restored = self._history.take_rows(min(free_count, added_lines) if empty_count else free_count)
            rows = restored + rows
            y += len(restored)
        if y < 0:  # the text below the cursor has pushed its row off the screen
            x = y = 0
        return ScreenContents(_fill_screen(rows, columns, lines), x, y)


def _remove_empty_rows_below(rows: list[GridRow], y: int) -> int:
    """Remove the empty rows at the end, as far as they are below row `y`. Return their number."""
    count = len(rows)
    while len(rows) > y + 1 and _is_empty(rows[-1]):
        rows.pop()
    return count - len(rows)


def _is_empty(row: GridRow) -> bool:
    return row.cells.count(BLANK) == len(row.cells)


def _fill_screen(rows: list[GridRow], columns: int, lines: int) -> list[GridRow]:
    """Pad or cut each row to the screen's width, and add empty rows up to its height."""
    rows[-1].clear_wrap_flag()
    rows += [GridRow([]) for _ in range(lines - len(rows))]
    for row in rows:
        resize_row(row, columns)
    return rows
