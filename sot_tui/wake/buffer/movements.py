"""Cursor handling for the terminal emulator: movement, margins, tab stops, and saving and restoring.

Nothing here changes a cell. Where terminals differ, we follow tmux. Positions outside the screen are clamped, so no
method raises. After a write to the last column the cursor is at `x == columns`, with a wrap pending.
"""

from pyte.screens import Screen

from sot_tui.base.records import Record
lazy from sot_tui.wake.buffer.screen_rows import GridRow
lazy from sot_tui.wake.cells import CellPalette, CellStyle

CURSOR_KEYS = 1
"""DEC private mode: the arrow keys send application sequences (DECCKM)."""
KEYPAD = 66
"""DEC private mode: the keypad sends application sequences (DECKPAM)."""
ORIGIN = 6
"""DEC private mode: rows are counted from the top margin."""
WRAP = 7
"""DEC private mode: text wraps to the next row."""
CURSOR = 25
"""DEC private mode: the cursor is visible."""
INSERT = -4
"""ANSI mode: new text shifts existing text to the right."""
NEWLINE = -20
"""ANSI mode: a line feed also does a carriage return."""
MOUSE_MODES = frozenset({9, 1000, 1001, 1002, 1003})
ALTERNATE_MODES = frozenset({47, 1047, 1049})


class SavedCursor(Record):
    """The cursor state that DECSC saves and DECRC restores."""

    x: int
    y: int
    style: CellStyle
    charsets: tuple[bool, bool]
    shifted: bool
    is_origin: bool


class CursorMovements(Screen):
    """A pyte screen that overrides cursor movement, margins and tab stops to behave like tmux."""

    palette: CellPalette
    style: CellStyle
    rows: list[GridRow]
    modes: set[int]
    _saved: SavedCursor | None
    _shifted: bool
    _line_drawing: list[bool]

    @property
    def scroll_region(self) -> tuple[int, int] | None:
        """The top and bottom row, or None for the whole screen. Setting it does not move the cursor."""
        region = (self._top, self._bottom)
        return None if region == (0, self.lines - 1) else region

    @scroll_region.setter
    def scroll_region(self, region: tuple[int, int] | None) -> None:
        self._top, self._bottom = region if region and region[1] < self.lines else (0, self.lines - 1)

    def set_margins(self, top: int | None = None, bottom: int | None = None) -> None:
        """Set the scroll region (DECSTBM) and home the cursor. A region of fewer than two rows is ignored."""
        first = min(max(1, top or 1), self.lines) - 1
        last = min(bottom or self.lines, self.lines) - 1
        if first < last:
            self._top = first
            self._bottom = last
            self.cursor.x = self.cursor.y = 0

    def cursor_up(self, count: int | None = None) -> None:
        """Move the cursor up, stopping at the top of the scroll region unless it is already above it."""
        cursor = self.cursor
        stop = self._top if cursor.y >= self._top else 0
        cursor.y = max(stop, cursor.y - (count or 1))
        self._cancel_pending_wrap()

    def cursor_down(self, count: int | None = None) -> None:
        """Move the cursor down, stopping at the bottom of the scroll region unless it is already below it."""
        cursor = self.cursor
        stop = self._bottom if cursor.y <= self._bottom else self.lines - 1
        cursor.y = min(stop, cursor.y + (count or 1))
        self._cancel_pending_wrap()

    def _cancel_pending_wrap(self) -> None:
        """Move a cursor that is past the last column back onto it."""
        self.cursor.x = min(self.cursor.x, self.columns - 1)

    def cursor_forward(self, count: int | None = None) -> None:
        """Move the cursor right, stopping at the last column."""
        self.cursor.x = min(self.cursor.x + (count or 1), self.columns - 1)

    def cursor_back(self, count: int | None = None) -> None:
        """Move the cursor left by `count` columns, stopping at the first column.

        A cursor that is waiting to wrap counts as being one column past the last.
        """
        self.cursor.x = max(0, self.cursor.x - (count or 1))

    def backspace(self) -> None:
        """Move the cursor left one column, or from the first column to the end of the previous row if that wrapped."""
        cursor = self.cursor
        if cursor.x:
            cursor.x -= 1
        elif cursor.y and self.rows[cursor.y - 1].wrapped:
            cursor.y -= 1
            cursor.x = self.columns - 1

    def cursor_position(self, line: int | None = None, column: int | None = None) -> None:
        """Move the cursor to a 1-based line and column (CUP)."""
        self.cursor.x = min(max(1, column or 1), self.columns) - 1
        self.cursor_to_line(line)

    def cursor_to_column(self, column: int | None = None) -> None:
        """Move the cursor to a 1-based column (CHA, HPA)."""
        self.cursor.x = min(max(1, column or 1), self.columns) - 1

    def cursor_to_line(self, line: int | None = None) -> None:
        """Move the cursor to a 1-based line (VPA), counted from the top of the scroll region in origin mode."""
        y = max(1, line or 1) - 1
        if ORIGIN in self.modes:
            self.cursor.y = min(self._top + y, self._bottom)
        else:
            self.cursor.y = min(y, self.lines - 1)

    def tab(self) -> None:
        """Move the cursor to the next tab stop, or the last column. A cursor that is about to wrap stays put."""
        cursor = self.cursor
        if cursor.x < self.columns - 1:
            following = [stop for stop in self.tabstops if cursor.x < stop < self.columns]
            cursor.x = min(following, default=self.columns - 1)

    def move_to_previous_tab_stop(self, count: int) -> None:
        """Move the cursor back by `count` tab stops (CBT)."""
        cursor = self.cursor
        stops = sorted(stop for stop in self.tabstops if stop < min(cursor.x, self.columns - 1))
        cursor.x = stops[-count] if count <= len(stops) else 0

    def set_tab_stop(self) -> None:
        """Set a tab stop at the cursor's column (HTS)."""
        if self.cursor.x < self.columns:
            self.tabstops.add(self.cursor.x)

    def save_cursor(self) -> None:
        """Save the cursor's position, style and character sets (DECSC)."""
        self._saved = self.snapshot_cursor_state()

    def snapshot_cursor_state(self) -> SavedCursor:
        first, second = self._line_drawing
        return SavedCursor(
            self.cursor.x, self.cursor.y, self.style, (first, second), self._shifted, ORIGIN in self.modes
        )

    def restore_cursor(self) -> None:
        """Restore the saved cursor (DECRC). If none was saved, home the cursor and reset its style."""
        home = SavedCursor(x=0, y=0, style=self.palette.plain, charsets=(False, False), shifted=False, is_origin=False)
        self.apply_saved_cursor(self._saved or home)

    def apply_saved_cursor(self, saved: SavedCursor) -> None:
        self.cursor.x = min(saved.x, self.columns - 1)
        self.cursor.y = min(saved.y, self.lines - 1)
        self.style = saved.style
        self._line_drawing = list(saved.charsets)
        self._shifted = saved.shifted
        self.modes.discard(ORIGIN)
        if saved.is_origin:
            self.modes.add(ORIGIN)

    def select_charset(self, slot: str, name: str) -> None:
        """Select the character set for G0 or G1. Every set other than line drawing is treated as ASCII."""
        index = 1 if slot == ")" else 0  # `(` selects G0, and `)` selects G1
        self._line_drawing[index] = name == "0"

    def shift_out(self) -> None:
        """Switch to the G1 character set."""
        self._shifted = True

    def shift_in(self) -> None:
        """Switch to the G0 character set."""
        self._shifted = False

    def _reset_cursor_state(self) -> None:
        """Discard the saved cursor and reset the character sets."""
        self._line_drawing = [False, False]
        self._shifted = False
        self._saved = None
