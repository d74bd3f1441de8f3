"""Recognises text of ours that has stayed in an agent's input box. No I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.wake.input_box import find_input_box, input_box_contains_only
from sot_tui.wake.prompt import WAKE_LINE
from sot_tui.wake.screen_lines import read_screen_lines

if TYPE_CHECKING:
    from sot_tui.agents.input_boxes import InputBoxStyle
    from sot_tui.wake.terminal import ScreenSnapshot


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
    lines = read_screen_lines(screen)
    if box is None or screen.cursor_y == box.first:
        return False
    # A plain line of input looks like this after it was sent, too. A box has something drawn below it.
    is_still_open = any(lines[screen.cursor_y + 1 :])
    is_line_empty = not any(cell.data.strip() for cell in screen.rows[screen.cursor_y][box.left : screen.cursor_x])
    return is_still_open and is_line_empty and input_box_contains_only(screen, style, text)


def _keep_letters(text: str) -> str:
    return "".join(filter(str.isalnum, text))
