"""The terminal emulator's screen buffer: writing, scrolling and erasing, on top of pyte's screen.

It corrects how pyte handles alternate screens, margins, inserting and deleting, wrapping at the right edge, the
background of erased cells, shrinking, and wide, zero-width and joined characters. Where terminals differ, we follow
tmux. Positions outside the screen are clamped, so no method raises.

pyte stores a row as a sparse dict. Here a row is a list of cells, so writing a run of text is one slice assignment.
Each row also caches an immutable copy of itself, so readers can detect an unchanged row with `is`. Any change to
`row.cells` must therefore set `row.frozen = None`. A cell with empty `data` is the right half of a wide character.
"""

from collections.abc import Iterable
from typing import Any

from pyte.screens import Cursor

from sot_tui.base.text import ZERO_WIDTH_JOINER, is_spelling_joiner
from sot_tui.wake.buffer.movements import (
    CURSOR,
    CURSOR_KEYS,
    INSERT,
    KEYPAD,
    NEWLINE,
    ORIGIN,
    WRAP,
    CursorMovements,
    SavedCursor,
)
from sot_tui.wake.buffer.resizing import ScreenContents, ScreenResizer
from sot_tui.wake.buffer.screen_rows import GridRow, LazyGridRow, erase_split_wide_char, snapshot_row
from sot_tui.wake.buffer.scrollback import Scrollback
from sot_tui.wake.cells import BLANK, WIDTHS, Cell, CellPalette

_LINE_DRAWING = dict(zip(range(0x5F, 0x7F), "\u00a0◆▒␉␌␍␊°±␤␋┘┐┌└┼⎺⎻─⎼⎽├┤┴┬│≤≥π≠£·", strict=True))
"""The VT100 line drawing character set."""
_MAX_CELL_CODE_POINTS = 32
"""Maximum code points in one cell. The longest emoji in use has ten; anything longer is stacked accents."""
_LINE_CHARS = 4
"""Maximum characters per column of a line that is stored as text. A longer line takes less memory as cells."""

_TAB_WIDTH = 8

_NARROW = {1}
"""The set of character widths in a run of text that can be written in one step."""


def _joins_emoji(cell_text: str, char: str) -> bool:
    """Return whether `char` continues a cell's emoji. A letter that follows a joiner has a column of its own."""
    return cell_text[-1] == ZERO_WIDTH_JOINER and not is_spelling_joiner(cell_text + char, len(cell_text) - 1)


class ScreenGrid(CursorMovements):
    """The terminal emulator's screen buffer: a pyte screen with its own line storage and cursor movement."""

    def __init__(self, columns: int, lines: int, history: int) -> None:
        self.palette = CellPalette()
        self.history = Scrollback(max(0, history), max(1, columns), self.palette)
        self.resizer = ScreenResizer(self.history)
        super().__init__(max(1, columns), max(1, lines))

    # -- the whole screen ---------------------------------------------------------------------------------------------

    def reset(self) -> None:
        """Reset the terminal (RIS), keeping the history."""
        self.cursor = Cursor(0, 0)
        self.cursor_shape = 0
        """The last DECSCUSR value, 0 to 6."""
        self.style = self.palette.plain
        self.zero_width_marks: frozenset[str] = frozenset()
        """The spacing marks for which the current program counts no column."""
        self.rows = self._create_blank_rows(self.lines, BLANK)
        self.main_rows: list[GridRow] | None = None
        """The main screen's rows while the alternate screen is active. They keep their size until they are back."""
        self._main_cursor: SavedCursor | None = None
        """The main screen's cursor, as saved by mode 1049."""
        self._main_position = (0, 0)
        """The cursor's column and row when the main screen was left."""
        self.modes = {WRAP, CURSOR}
        """The modes that are set: DEC private modes by their number, ANSI modes by their negated number."""
        self.tabstops = set(range(_TAB_WIDTH, self.columns, _TAB_WIDTH))
        self.title = ""
        self.icon_name = ""
        self._top = 0
        self._bottom = self.lines - 1
        self._reset_cursor_state()

    def soft_reset(self) -> None:
        """Reset the style, modes and margins without erasing any text (DECSTR)."""
        self.style = self.palette.plain
        self.modes -= {ORIGIN, INSERT, NEWLINE, CURSOR_KEYS, KEYPAD}
        self.modes |= {WRAP, CURSOR}
        self._top = 0
        self._bottom = self.lines - 1
        self._reset_cursor_state()

    def _create_blank_rows(self, count: int, fill: Cell) -> list[GridRow]:
        return [GridRow([fill] * self.columns) for _ in range(count)]

    def snapshot_rows(self, earlier: tuple[tuple[Cell, ...], ...]) -> tuple[tuple[Cell, ...], ...]:
        """Return the screen's rows as immutable tuples.

        `earlier` is what the previous call returned. Rows that have not changed reuse their tuples from it.
        """
        return tuple([row.frozen or snapshot_row(row, earlier, y) for y, row in enumerate(self.rows)])

    @property
    def display(self) -> list[str]:
        """The text of each row."""
        return ["".join([cell.data for cell in row.cells]) for row in self.rows]

    def resize(self, lines: int | None = None, columns: int | None = None) -> None:
        """Resize the active screen, and reset the scroll region."""
        lines = max(1, lines or self.lines)
        columns = max(1, columns or self.columns)
        if (lines, columns) == (self.lines, self.columns):
            return
        self.tabstops |= {stop for stop in range(_TAB_WIDTH, columns, _TAB_WIDTH) if stop >= self.columns}
        self.columns = columns
        self.lines = lines
        self.history.set_width(columns)
        cursor = self.cursor
        fit = self.resizer.fit_main if self.main_rows is None else self.resizer.fit_alternate
        self.rows, cursor.x, cursor.y = fit(ScreenContents(self.rows, cursor.x, cursor.y), columns, lines)
        self._top = 0
        self._bottom = lines - 1

    # -- text ---------------------------------------------------------------------------------------------------------

    def draw(self, data: str) -> None:
        """Write text at the cursor. A run of single-width characters takes one slice assignment per row."""
        if self._line_drawing[self._shifted]:  # `_shifted` selects the character set, G0 or G1
            data = data.translate(_LINE_DRAWING)
        modes = self.modes
        is_narrow = data.isascii() or (self._is_narrow(data) and not self._follows_zero_width_joiner())
        if INSERT in modes or not is_narrow:
            self._draw_each_char(data)
            return
        cursor = self.cursor
        columns = self.columns
        cell_of = self.style.__getitem__
        offset = 0
        length = len(data)
        while offset < length:
            x = cursor.x
            if x >= columns:
                if WRAP in modes:
                    self._wrap_line()
                    x = 0
                else:
                    x = columns - 1
            columns_left = columns - x
            if length - offset <= columns_left:
                chunk_end = length
            elif WRAP in modes:
                chunk_end = offset + columns_left
            else:
                # Without wrapping, the excess overwrites the last column, so only the final character remains.
                data = data[offset : offset + columns_left - 1] + data[-1]
                offset = 0
                chunk_end = columns_left
                length = columns_left
            row = self.rows[cursor.y]
            cells = row.cells
            row.frozen = None
            end_column = x + chunk_end - offset
            # An empty cell is the right half of a wide character, whose other half must be erased too.
            if not cells[x].data:
                cells[x - 1] = BLANK
            if end_column < columns and not cells[end_column].data:
                cells[end_column] = BLANK
            cells[x:end_column] = map(cell_of, data[offset:chunk_end])
            cursor.x = end_column if end_column < columns or WRAP in modes else columns - 1
            offset = chunk_end

    def _is_narrow(self, text: str) -> bool:
        """Return whether every character takes exactly one column."""
        if set(map(WIDTHS.__getitem__, text)) != _NARROW:
            return False
        return not self.zero_width_marks or self.zero_width_marks.isdisjoint(text)

    def _follows_zero_width_joiner(self) -> bool:
        """Return whether the cell before the cursor ends in a zero-width joiner, so the next character joins it."""
        x = self.cursor.x
        if x <= 0:
            return False
        cells = self.rows[self.cursor.y].cells
        previous = cells[x - 1].data or cells[x - 2].data  # skips the right half of a wide character
        return previous[-1] == ZERO_WIDTH_JOINER

    def _draw_each_char(self, data: str) -> None:
        """Write text one character at a time, as insert mode and mixed widths require."""
        for char in data:
            width = 0 if char in self.zero_width_marks else WIDTHS[char]
            if width < 0:
                continue
            is_zero_width = width == 0
            may_join = is_zero_width or not char.isascii()
            if may_join and self._append_to_previous_cell(char, is_zero_width=is_zero_width):
                continue
            self._put_char(char, width)

    def _append_to_previous_cell(self, char: str, *, is_zero_width: bool) -> bool:
        """Append a zero-width character, or the next part of a joined emoji, to the cell before the cursor.

        Returns whether the character was consumed. A zero-width character with no cell before it is dropped.
        """
        x = self.cursor.x - 1
        row = self.rows[self.cursor.y]
        if x > 0 and not row.cells[x].data:
            x -= 1
        if x < 0:
            return is_zero_width
        last = row.cells[x]
        if not is_zero_width and not _joins_emoji(last.data, char):
            return False
        if len(last.data) >= _MAX_CELL_CODE_POINTS:
            return is_zero_width
        self.palette.track_cache_size_and_evict(self.style)
        row.cells[x] = last._replace(data=last.data + char)
        row.frozen = None
        return True

    def _put_char(self, char: str, width: int) -> None:
        """Write one character that is one or two columns wide."""
        cursor = self.cursor
        columns = self.columns
        # A character that does not fit on the rest of the row wraps. Without wrapping, a narrow one overwrites the last
        # column, and a wide one is dropped.
        if width > columns:
            return
        if WRAP in self.modes:
            if cursor.x > columns - width:
                self._wrap_line()
        elif cursor.x > columns - width:
            if width > 1:
                return
            cursor.x = columns - 1
        x = cursor.x
        row = self.rows[cursor.y]
        cells = row.cells
        row.frozen = None
        if INSERT in self.modes:
            self._shift_cells_right(cells, x, width, BLANK)
        erase_split_wide_char(cells, x)
        erase_split_wide_char(cells, x + width)
        cells[x] = self.style[char]
        if width > 1:
            cells[x + 1] = self.style[""]
        cursor.x = x + width
        if cursor.x >= columns and WRAP not in self.modes:
            cursor.x = columns - 1

    def _wrap_line(self) -> None:
        """Wrap the cursor to the start of the next row."""
        row = self.rows[self.cursor.y]
        row.wrapped = True
        row.joined = min(self.cursor.x, self.columns)
        self._advance_cursor_row(BLANK)
        self.cursor.x = 0

    def repeat_character(self, char: str, count: int) -> None:
        """Repeat a character (REP), at most to the end of the row."""
        self.draw(char * min(max(1, count), self.columns - self.cursor.x))

    # -- scrolling ----------------------------------------------------------------------------------------------------

    def index(self) -> None:
        """Move the cursor down a row (IND), scrolling at the bottom of the scroll region."""
        self.rows[self.cursor.y].clear_wrap_flag()
        self._advance_cursor_row(self.style.erased)

    def linefeed(self) -> None:
        """Move the cursor down a row, and to the first column in newline mode."""
        self.rows[self.cursor.y].clear_wrap_flag()
        self._advance_cursor_row(self.style.erased)
        if NEWLINE in self.modes:
            self.cursor.x = 0

    def move_to_start_of_next_line(self) -> None:
        """Move the cursor to the start of the next row (NEL)."""
        self.index()
        self.cursor.x = 0

    def try_append_line_fast(self, line: str, text: str) -> bool:
        """Fast path for log output: scroll up, and store `line` as the bottom row without creating its cells.

        `line` includes its SGR sequences, and `text` is only its visible characters. Returns False and changes nothing
        if normal drawing is needed. The caller updates the cursor's column and style.
        """
        rows = self.rows
        style = self.style
        if len(text) > self.columns or len(line) > _LINE_CHARS * self.columns:
            return False  # it would wrap, or take less memory as cells
        last_row = self.lines - 1
        if self._top or self._bottom != last_row or self.cursor.y != last_row:
            return False  # a line feed here would not scroll the whole screen
        if style.erased is not BLANK or self._line_drawing[self._shifted]:
            return False  # a stored line has neither a background for its blanks nor a character set
        is_narrow = text.isascii() or self._is_narrow(text)
        if not is_narrow:
            return False
        rows[-1].clear_wrap_flag()
        rows.append(LazyGridRow(line, style.attributes, self.palette, self.columns))
        if self.main_rows is None:
            self.history.append(rows[0])
        del rows[0]
        return True

    def _advance_cursor_row(self, fill: Cell) -> None:
        cursor = self.cursor
        if cursor.y == self._bottom:
            self._scroll_region_up(self._top, self._bottom, 1, fill)
        elif cursor.y < self.lines - 1:
            cursor.y += 1

    def reverse_index(self) -> None:
        """Move the cursor up a row (RI), scrolling down at the top of the scroll region."""
        cursor = self.cursor
        if cursor.y == self._top:
            self._scroll_region_down(self._top, self._bottom, 1)
        elif cursor.y > 0:
            cursor.y -= 1

    def scroll_up(self, count: int) -> None:
        """Scroll the rows of the scroll region up (SU)."""
        self._scroll_region_up(self._top, self._bottom, count, self.style.erased)

    def scroll_down(self, count: int) -> None:
        """Scroll the rows of the scroll region down (SD)."""
        self._scroll_region_down(self._top, self._bottom, count)

    def insert_lines(self, count: int | None = None) -> None:
        """Insert blank rows at the cursor (IL), if it is inside the scroll region."""
        if self._top <= self.cursor.y <= self._bottom:
            self._scroll_region_down(self.cursor.y, self._bottom, count or 1)

    def delete_lines(self, count: int | None = None) -> None:
        """Delete rows starting at the cursor (DL), if it is inside the scroll region."""
        if self._top <= self.cursor.y <= self._bottom:
            self._clear_wrap_on_row_above(self.cursor.y)
            self._delete_rows(self.cursor.y, self._bottom, count or 1, self.style.erased)

    def _scroll_region_up(self, top: int, bottom: int, count: int, fill: Cell) -> None:
        count = min(count, bottom - top + 1)
        # Only rows that leave the top of the main screen go into the history.
        if top == 0 and self.main_rows is None:
            for row in self.rows[:count]:
                self.history.append(row)
        self._delete_rows(top, bottom, count, fill)

    def _delete_rows(self, top: int, bottom: int, count: int, fill: Cell) -> None:
        count = min(count, bottom - top + 1)
        rows = self.rows
        if top:
            rows[top - 1].joined = 0
        del rows[top : top + count]
        rows[bottom + 1 - count : bottom + 1 - count] = self._create_blank_rows(count, fill)

    def _scroll_region_down(self, top: int, bottom: int, count: int) -> None:
        count = min(count, bottom - top + 1)
        self._clear_wrap_on_row_above(top)
        rows = self.rows
        del rows[bottom + 1 - count : bottom + 1]
        rows[top:top] = self._create_blank_rows(count, self.style.erased)
        rows[bottom].joined = 0

    def _clear_wrap_on_row_above(self, y: int) -> None:
        """Mark the row above `y` as not wrapped, because its continuation was erased or moved."""
        if y:
            self.rows[y - 1].clear_wrap_flag()
        elif self.main_rows is None:
            self.history.end_last_line()

    # -- editing ------------------------------------------------------------------------------------------------------

    def insert_characters(self, count: int | None = None) -> None:
        """Insert spaces at the cursor (ICH). Characters pushed past the right edge are lost."""
        row = self.rows[self.cursor.y]
        if self.cursor.x < self.columns:
            row.frozen = None
            self._shift_cells_right(row.cells, self.cursor.x, count or 1, self.style.erased)

    def _shift_cells_right(self, cells: list[Cell], x: int, count: int, fill: Cell) -> None:
        count = min(count, self.columns - x)
        erase_split_wide_char(cells, x)
        erase_split_wide_char(cells, self.columns - count)
        del cells[self.columns - count :]
        cells[x:x] = [fill] * count

    def delete_characters(self, count: int | None = None) -> None:
        """Delete characters at the cursor (DCH), shifting the rest of the row left."""
        x = self.cursor.x
        if x >= self.columns:
            return
        row = self.rows[self.cursor.y]
        row.frozen = None
        cells = row.cells
        count = min(count or 1, self.columns - x)
        erase_split_wide_char(cells, x)
        erase_split_wide_char(cells, x + count)
        del cells[x : x + count]
        cells += [self.style.erased] * count

    def erase_characters(self, count: int | None = None) -> None:
        """Erase characters starting at the cursor (ECH)."""
        x = self.cursor.x
        self._erase_column_range(self.cursor.y, x, min(x + (count or 1), self.columns))

    def erase_in_line(self, how: int = 0, private: bool = False) -> None:  # noqa: ARG002  (pyte's signature)
        """Erase the row from the cursor (0), up to the cursor (1), or entirely (2)."""
        cursor = self.cursor
        if how == 0:
            self._erase_column_range(cursor.y, cursor.x, self.columns)
        elif how == 1:
            self._erase_column_range(cursor.y, 0, min(cursor.x + 1, self.columns))
        elif how == 2:
            self._erase_column_range(cursor.y, 0, self.columns)

    def erase_in_display(self, how: int = 0, *args: Any, **kwargs: Any) -> None:  # noqa: ARG002  (pyte's signature)
        """Erase the screen from the cursor (0), up to the cursor (1) or entirely (2), or clear the history (3)."""
        y = self.cursor.y
        if how == 0:
            self.erase_in_line(0)
            self._erase_rows(range(y + 1, self.lines))
        elif how == 1:
            self._erase_rows(range(y))
            self.erase_in_line(1)
        elif how == 2:
            self._erase_rows(range(self.lines))
        elif how == 3:
            self.history.clear()

    def _erase_column_range(self, y: int, start: int, stop: int) -> None:
        if start >= stop:
            return
        row = self.rows[y]
        row.frozen = None
        cells = row.cells
        erase_split_wide_char(cells, start)
        erase_split_wide_char(cells, stop)
        cells[start:stop] = [self.style.erased] * (stop - start)
        if stop == self.columns:
            row.joined = 0  # a program that redraws a row erases the rest of it
        if stop - start == self.columns:
            row.clear_wrap_flag()
            self._clear_wrap_on_row_above(y)

    def _erase_rows(self, indexes: Iterable[int]) -> None:
        for y in indexes:
            self._erase_column_range(y, 0, self.columns)

    def alignment_display(self) -> None:
        """Fill the screen with E (DECALN)."""
        for row in self.rows:
            row.cells[:] = [self.palette.plain["E"]] * self.columns
            row.frozen = None
            row.joined = 0
        self._top = 0
        self._bottom = self.lines - 1
        self.cursor.x = self.cursor.y = 0

    # -- main and alternate screens ------------------------------------------------------------------------------------

    def switch_alternate_screen(self, *, to_alternate: bool, with_cursor: bool) -> None:
        """Switch to a blank alternate screen, or back to the main screen as it was left (modes 47, 1047, 1049)."""
        if to_alternate and self.main_rows is None:
            if with_cursor:
                self._main_cursor = self.snapshot_cursor_state()
            self.main_rows = self.rows
            self._main_position = (self.cursor.x, self.cursor.y)
            self.rows = self._create_blank_rows(self.lines, BLANK)
        elif not to_alternate:
            if self.main_rows is not None:
                self._restore_main_rows(self.main_rows)
            if with_cursor and self._main_cursor:
                self.apply_saved_cursor(self._main_cursor)

    def return_to_main_screen(self) -> None:
        """Leave the alternate screen with the cursor where it was before, whichever mode entered that screen."""
        x, y = self._main_position
        self._main_cursor = SavedCursor(x, y, self.palette.plain, (False, False), shifted=False, is_origin=False)
        self.switch_alternate_screen(to_alternate=False, with_cursor=True)

    def _restore_main_rows(self, rows: list[GridRow]) -> None:
        if (len(rows), len(rows[0].cells)) != (self.lines, self.columns):
            rows, x, y = self.resizer.fit_main(ScreenContents(rows, *self._main_position), self.columns, self.lines)
            self.resizer.forget_cut_text()
            if self._main_cursor:
                self._main_cursor = self._main_cursor.replace(x=x, y=y)
        self.rows = rows
        self.main_rows = None
        self._cancel_pending_wrap()

    def clear_screen_and_home_cursor(self) -> None:
        """Erase the screen and home the cursor, as DECCOLM does, but without changing the width."""
        self._erase_rows(range(self.lines))
        self.cursor_position()
