"""The cursor of an emulated screen: how it moves, its margins and tab stops, and what is saved with it.

Nothing here changes a cell. Where terminals differ, tmux is followed. Every method takes any number: what lies outside
the screen is clamped, nothing raises.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from pyte.screens import Screen

if TYPE_CHECKING:
    from sot_tui.wake.cells import Palette, Style
    from sot_tui.wake.screen_rows import Row

ORIGIN = 6
"""DEC private mode: rows count from the top margin."""
WRAP = 7
"""DEC private mode: text goes on in the next row."""
CURSOR = 25
"""DEC private mode: the cursor is shown."""
INSERT = -4
"""ANSI mode: text moves what stands to the right."""
NEWLINE = -20
"""ANSI mode: a line feed returns the carriage too."""


class Saved(NamedTuple):
    """What is saved with a cursor."""

    x: int
    y: int
    style: Style
    charsets: tuple[bool, bool]
    shifted: bool
    is_origin: bool


class Movements(Screen):
    """pyte's screen with movements of our own."""

    palette: Palette
    style: Style
    rows: list[Row]
    modes: set[int]
    _saved: Saved | None
    _shifted: bool
    _line_drawing: list[bool]

    def set_margins(self, top: int | None = None, bottom: int | None = None) -> None:
        """Choose the rows that scroll (DECSTBM); the cursor goes home. A region of less than two rows is none."""
        first = min(max(1, top or 1), self.lines) - 1
        last = min(bottom or self.lines, self.lines) - 1
        if first < last:
            self._top, self._bottom = first, last
            self.cursor.x = self.cursor.y = 0

    def cursor_up(self, count: int | None = None) -> None:
        """Move up, no further than the region's top if inside or below it."""
        cursor = self.cursor
        stop = self._top if cursor.y >= self._top else 0
        cursor.y = max(stop, cursor.y - (count or 1))
        self._come_back()

    def cursor_down(self, count: int | None = None) -> None:
        """Move down, no further than the region's bottom if inside or above it."""
        cursor = self.cursor
        stop = self._bottom if cursor.y <= self._bottom else self.lines - 1
        cursor.y = min(stop, cursor.y + (count or 1))
        self._come_back()

    def _come_back(self) -> None:
        """Put a cursor that waits behind the last column onto it."""
        self.cursor.x = min(self.cursor.x, self.columns - 1)

    def cursor_forward(self, count: int | None = None) -> None:
        """Move right, to the last column at most."""
        self.cursor.x = min(self.cursor.x + (count or 1), self.columns - 1)

    def cursor_back(self, count: int | None = None) -> None:
        """Move left. One that waits behind the last column counts from there."""
        self.cursor.x = max(0, self.cursor.x - (count or 1))

    def backspace(self) -> None:
        """Move left one column, and from the first one back to the end of a row that was too long."""
        cursor = self.cursor
        if cursor.x:
            cursor.x -= 1
        elif cursor.y and self.rows[cursor.y - 1].wrapped:
            cursor.y -= 1
            cursor.x = self.columns - 1

    def cursor_position(self, line: int | None = None, column: int | None = None) -> None:
        """Move to a place (CUP), counted from 1."""
        self.cursor.x = min(max(1, column or 1), self.columns) - 1
        self.cursor_to_line(line)

    def cursor_to_column(self, column: int | None = None) -> None:
        """Move to a column (CHA, HPA), counted from 1."""
        self.cursor.x = min(max(1, column or 1), self.columns) - 1

    def cursor_to_line(self, line: int | None = None) -> None:
        """Move to a row (VPA), counted from 1; from the region's top where that mode is set."""
        y = max(1, line or 1) - 1
        if ORIGIN in self.modes:
            self.cursor.y = min(self._top + y, self._bottom)
        else:
            self.cursor.y = min(y, self.lines - 1)

    def tab(self) -> None:
        """Move to the next tab stop, or the last column. One that waits behind it goes on waiting."""
        cursor = self.cursor
        if cursor.x < self.columns - 1:
            following = [stop for stop in self.tabstops if cursor.x < stop < self.columns]
            cursor.x = min(following, default=self.columns - 1)

    def tab_back(self, count: int) -> None:
        """Move back over tab stops (CBT)."""
        cursor = self.cursor
        stops = sorted(stop for stop in self.tabstops if stop < min(cursor.x, self.columns - 1))
        cursor.x = stops[-count] if count <= len(stops) else 0

    def set_tab_stop(self) -> None:
        """Put a tab stop at the cursor (HTS)."""
        if self.cursor.x < self.columns:
            self.tabstops.add(self.cursor.x)

    def save_cursor(self) -> None:
        """Keep the cursor, its style and its character sets (DECSC)."""
        self._saved = self._cursor_now()

    def _cursor_now(self) -> Saved:
        first, second = self._line_drawing
        return Saved(self.cursor.x, self.cursor.y, self.style, (first, second), self._shifted, ORIGIN in self.modes)

    def restore_cursor(self) -> None:
        """Put the cursor back as it was kept (DECRC): home and plain where it never was."""
        self._restore(self._saved or Saved(0, 0, self.palette.plain, (False, False), False, False))

    def _restore(self, saved: Saved) -> None:
        self.cursor.x = min(saved.x, self.columns - 1)
        self.cursor.y = min(saved.y, self.lines - 1)
        self.style = saved.style
        self._line_drawing = list(saved.charsets)
        self._shifted = saved.shifted
        self.modes.discard(ORIGIN)
        if saved.is_origin:
            self.modes.add(ORIGIN)

    def choose_set(self, place: str, name: str) -> None:
        """Choose the character set in G0 or G1: line drawing, or plain as all others are taken for."""
        self._line_drawing[place == ")"] = name == "0"

    def shift_out(self) -> None:
        """Use G1."""
        self._shifted = True

    def shift_in(self) -> None:
        """Use G0."""
        self._shifted = False

    def _forget(self) -> None:
        """Forget the saved cursor and the chosen character sets."""
        self._line_drawing = [False, False]
        self._shifted = False
        self._saved = None
