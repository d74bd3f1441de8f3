"""Selects a word or a line of a terminal, and reads the text of a selection."""

from textual import work
from textual.message import Message

from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.screens.terminals.live import AutoConnectingTerminalView
from sot_tui.screens.terminals.picture import BEYOND_HISTORY, HISTORY_BATCH_ROWS
from sot_tui.screens.terminals.viewport import BEYOND_ROW, CellPosition, TerminalRow, get_screen_row, list_history_rows
from sot_tui.screens.terminals.wrapped_lines import (
    RowReader,
    TerminalPosition,
    TextSpan,
    WrappedLine,
    find_broken_address,
)


class _ClickedText(Record):
    """A word or line that was selected by clicks. Its text may go on beyond the part that is in view."""

    selected_range: tuple[CellPosition, CellPosition]
    text: str


def _find_clicked_text(
    get_row: RowReader, position: TerminalPosition, *, whole_line: bool
) -> tuple[str, TextSpan] | None:
    address = None if whole_line else find_broken_address(get_row, position)
    if address:
        return address
    line = WrappedLine(get_row, position.row)
    span = line.span if whole_line else line.find_word(position)
    return (span.read_text(get_row), span) if span else None


class SelectableTerminalView(AutoConnectingTerminalView):
    """A terminal whose text can be copied. `TerminalView` decides which mouse events select."""

    _clicked_text: _ClickedText | None = None

    class Marked(Message):
        """Posted when the user has selected text."""

        def __init__(self, text: str) -> None:
            super().__init__()
            self.text = text

    @work(group="select", exclusive=True, exit_on_error=False)
    async def _select_word_or_line(self, position: TerminalPosition, *, whole_line: bool) -> None:
        clicked_row = self._get_row(position.row)
        try:
            get_row = await self._fetch_rows_around(position.row)
        except SotError:  # a closed terminal is reported elsewhere
            get_row = self._get_row
        if self._get_row(position.row) != clicked_row:
            return  # the text has moved meanwhile
        clicked = _find_clicked_text(get_row, position, whole_line=whole_line)
        if clicked is None:
            return
        text, span = clicked
        first = self._viewport.locate_cell(*span.first) or CellPosition(0, 0)
        last = self._viewport.locate_cell(*span.last) or CellPosition(self.size.height - 1, BEYOND_ROW)
        self._selected_range = (first, last)
        self._clicked_text = _ClickedText(self._selected_range, text)
        self.repaint()
        self.post_message(self.Marked(self.selected_text))

    async def _fetch_rows_around(self, row: int) -> RowReader:
        """Return a reader that also has the scrollback near a row, where its line may begin or end. Raises SotError."""
        viewer = self._viewer
        screen = self._screen
        if viewer is None or screen is None:
            return self._get_row
        is_line_on_screen = row > 0 and WrappedLine(self._get_row, row).rows[0] > 0
        if is_line_on_screen or screen.alternate:
            return self._get_row
        screen_start = self._screen_start
        if self._scroll_top is None:
            screen_start = (await viewer.read_scrollback(BEYOND_HISTORY, 0)).total
        start = max(0, screen_start + min(row, 0) - HISTORY_BATCH_ROWS // 2)
        history = await viewer.read_scrollback(start, HISTORY_BATCH_ROWS)
        rows = dict(enumerate(list_history_rows(history), history.start - screen_start))
        return lambda number: rows.get(number, TerminalRow(())) if number < 0 else get_screen_row(screen, number)

    @property
    def selected_text(self) -> str:
        if self._selected_range is None:
            return ""
        if self._clicked_text and self._clicked_text.selected_range is self._selected_range:
            return self._clicked_text.text
        begin, end = sorted(self._selected_range)
        return self._get_text_between_cells(begin, end)

    @property
    def unwrapped_text(self) -> str:
        """The visible text, with wrapped lines joined as the program wrote them."""
        first = CellPosition(0, -self._viewport.left)
        last = CellPosition(max(0, self.size.height - 1), BEYOND_ROW)
        return self._get_text_between_cells(first, last).rstrip("\n")

    def _get_text_between_cells(self, begin: CellPosition, end: CellPosition) -> str:
        """Return the text between two cells. A line that was wrapped is joined, keeping its spaces."""
        lines = self._viewport.lines
        if begin.line >= len(lines):
            return ""
        end = min(end, CellPosition(len(lines) - 1, BEYOND_ROW))
        first = TerminalPosition(lines[begin.line].row, self._viewport.left + begin.column)
        last = TerminalPosition(lines[end.line].row, self._viewport.left + end.column)
        return TextSpan(first, last).read_text(self._get_row)
