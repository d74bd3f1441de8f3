"""Recognises text of ours that has stayed in an agent's input box. No I/O."""

from sot_tui.wake.box_contents import BoxContents
from sot_tui.wake.input_box import find_input_box, input_box_contains_only
from sot_tui.wake.prompt import WAKE_LINE
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.agents.input_boxes import InputBoxStyle
lazy from sot_tui.wake.terminal import ScreenSnapshot


def shows_notice(screen: ScreenSnapshot, style: InputBoxStyle) -> bool:
    """Return whether the input box has the mail notice in it, alone or not."""
    box = find_input_box(screen, style)
    if box is None:
        return False
    shown = "".join(read_screen_lines(screen)[box.first : box.last + 1])
    return _keep_letters(WAKE_LINE) in _keep_letters(shown)


def holds_text_and_line_break(screen: ScreenSnapshot, style: InputBoxStyle, text: str) -> bool:
    """Return whether the input box holds only `text`, with the cursor on an empty line below it.

    A busy Gemini CLI leaves it so, when it takes Enter for a part of the paste.
    """
    box = find_input_box(screen, style)
    # A plain line of input looks the same after it was sent. A box that is still open has something drawn below it.
    if box is None or not any(read_screen_lines(screen)[screen.cursor_y + 1 :]):
        return False
    lines = BoxContents(screen, style, box).read_lines()
    filled = [row for row, line in enumerate(lines, box.first) if line.replace("\u200b", "").strip()]
    if not filled or filled[-1] >= screen.cursor_y:
        return False
    return input_box_contains_only(_undo_line_breaks(screen, filled[-1], box.right), style, text)


def _undo_line_breaks(screen: ScreenSnapshot, last_row: int, right: int) -> ScreenSnapshot:
    """Return the screen without the rows from below `last_row` to the cursor, which then follows that row's text."""
    rows = screen.rows[: last_row + 1] + screen.rows[screen.cursor_y + 1 :]
    wrapped = screen.wrapped[: last_row + 1] + screen.wrapped[screen.cursor_y + 1 :]
    end = max(column for column, cell in enumerate(rows[last_row][:right], 1) if cell.data != " ")
    cursor_x = min(end, screen.columns - 1)
    return screen._replace(rows=rows, wrapped=wrapped, lines=len(rows), cursor_x=cursor_x, cursor_y=last_row)


def _keep_letters(text: str) -> str:
    return "".join(filter(str.isalnum, text))
