"""Reads the text in an input box, and tells what was typed from the agent's own hints. No I/O."""

import re
from collections.abc import Sequence

from sot_tui.base.records import Record
from sot_tui.wake.box_position import InputBox, find_start_of_text
from sot_tui.wake.cells import Cell, join_cell_text
lazy from sot_tui.agents.input_boxes import InputBoxStyle
lazy from sot_tui.wake.terminal import ScreenSnapshot

_PADDING = 2
"""Maximum spaces between an empty box's prompt symbol and the cursor."""
_SCROLLBAR = re.compile("[│┃▀-▐]")


class BoxContents(Record):
    """What one screen shows inside an input box."""

    screen: ScreenSnapshot
    style: InputBoxStyle
    box: InputBox

    def read_lines(self) -> list[str]:
        return [join_cell_text(self._read_row(row)) for row in range(self.box.first, self.box.last + 1)]

    def read_lines_to_cursor(self) -> list[str]:
        cursor = self.screen.cursor_y
        start = find_start_of_text(self.screen, self.style, self.box, cursor)
        above = self.read_lines()[: cursor - self.box.first]
        return [*above, join_cell_text(self.screen.rows[cursor][start : self._find_cursor_column()])]

    def read_text_behind_cursor(self) -> str:
        """Return the text behind and below the cursor, without spaces. A suggestion of the agent's is no text."""
        cursor = self.screen.cursor_y
        rows = [self._read_row(cursor, self._find_cursor_column())]
        rows += map(self._read_row, range(cursor + 1, self.box.last + 1))
        letters = [letter for row in rows for letter in _list_letters(_remove_scrollbar(row))]
        letters += self._list_typed_letters_below_box()
        return "" if self._is_drawn_as_hint(letters) else join_cell_text(tuple(letters))

    def is_empty(self) -> bool:
        """Return whether the cursor is at the start of the box, and the box holds at most the agent's own hint."""
        box = self.box
        if box.is_scrolled or box.has_more_below:
            return False
        if self.screen.cursor_y != box.first or self.screen.cursor_x > box.left + _PADDING:
            return False
        if _list_letters(self.screen.rows[box.first][box.left : self.screen.cursor_x]):
            return False
        lines = self.read_lines()
        shown = " ".join(map(str.strip, lines)).strip()  # a hint may be wrapped
        if not shown:
            # Where nothing marks the box's end, only the hint proves that no text follows an empty first line.
            return not box.may_go_on and (box.first == box.last or self._has_only_spare_rows())
        letters = [letter for row in range(box.first, box.last + 1) for letter in _list_letters(self._read_row(row))]
        if lines[0].strip() and re.match(self.style.hint, shown):
            return not self._has_placeholder(letters)
        letters = [letter for letter in letters if not re.fullmatch(self.style.decoration, letter.data)]
        return bool(letters) and self._is_drawn_as_hint(letters)

    def ends_with_line_break(self) -> bool:
        """Return whether the box has an empty row at or below the cursor that only a typed line break can explain."""
        below = self.read_lines()[self.screen.cursor_y - self.box.first + 1 :]
        if below and not below[-1].strip() and not self.style.may_be_tall:
            return True
        *above, current = self.read_lines_to_cursor()
        if not above or current.strip():
            return False
        row = self._read_row(self.screen.cursor_y - 1)
        return not _list_letters(row[len(row) // 2 :])

    def _read_row(self, row: int, start: int | None = None) -> tuple[Cell, ...]:
        if start is None:
            start = find_start_of_text(self.screen, self.style, self.box, row)
        return self.screen.rows[row][start : self.box.right]

    def _has_only_spare_rows(self) -> bool:
        """Return whether the blank rows below the first are the box's usual height, rather than typed line breaks."""
        if self.style.has_hint:  # it would show that if it were empty
            return False
        second_line = join_cell_text(self.screen.rows[self.box.first + 1])
        is_marked = self.style.may_repeat_mark and re.match(self.style.mark, second_line)
        return self.style.may_be_tall and not is_marked

    def _list_typed_letters_below_box(self) -> list[Cell]:
        """Where nothing marks the box's end, the next row continues it if it is drawn like the text in it."""
        if not self.box.may_go_on or not self.style.may_repeat_mark:
            return []
        looks = {(cell.fg, cell.bg, cell.dim) for cell in _list_letters(self._read_row(self.screen.cursor_y))}
        below = [cell for cell in self.screen.rows[self.box.last + 1] if cell.data.isalnum() and not cell.reverse]
        return [cell for cell in below if (cell.fg, cell.bg, cell.dim) in looks]

    def _has_placeholder(self, letters: Sequence[Cell]) -> bool:
        return re.search(self.style.collapsed, join_cell_text(tuple(letters))) is not None

    def _is_drawn_as_hint(self, letters: Sequence[Cell]) -> bool:
        """Return whether text is dim or grey throughout. The placeholder of a paste is never a hint."""
        if self._has_placeholder(letters):
            return False
        # The agent's own cursor hides the first letter's style.
        if len(letters) > 1 and (letters[0].reverse or letters[0].underline or letters[0].bg != letters[1].bg):
            letters = letters[1:]
        return all(cell.dim or re.fullmatch(self.style.hint_color, cell.fg, re.IGNORECASE) for cell in letters)

    def _find_cursor_column(self) -> int:
        """Return the cursor's column. If the agent hides the terminal's cursor and draws its own, use the drawn one.

        The hidden cursor is unreliable: after an emoji, the agent leaves it in the wrong column.
        """
        screen = self.screen
        row = screen.rows[screen.cursor_y]
        drawn = [column for column, cell in enumerate(row) if cell.reverse and cell.data]
        if drawn and not screen.cursor_visible:
            return drawn[-1]
        # A cursor that has passed the last column is reported on it.
        is_row_full = screen.cursor_x == screen.columns - 1 and row[-1].data != " "
        return screen.columns if is_row_full else screen.cursor_x


def _list_letters(cells: Sequence[Cell]) -> list[Cell]:
    """Return the cells that show something. Qwen Code ends its text with a space of no width."""
    return [cell for cell in cells if cell.data.replace("\u200b", "").strip()]


def _remove_scrollbar(row: Sequence[Cell]) -> Sequence[Cell]:
    return [*row[:-2], *(cell for cell in row[-2:] if not _SCROLLBAR.match(cell.data))]
