"""Finds a menu of an unknown design at the bottom of the screen, and rewrites it in the form `› 1. Yes`. No I/O.

Its pointer may also be an input box's mark, so something else must show that it is a menu: key hints below it, or
numbered options that end the screen and do not have the cursor. The mark `›` has it answered with arrows and Enter,
since nothing tells what a digit would do.

For example, with the cursor below it:

    Update                Update
    > 1) Now       ->     › 1. Now
      2) Later              2. Later

With the cursor after "Later", the same lines could be a list that the user is typing, and are no menu.
"""

import re
from collections.abc import Sequence

from sot_tui.wake import dialog
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.wake.terminal import ScreenSnapshot

_POINTER = re.compile(r"^( *)[>❯›▶▸►→➜] (?=\S)")
"""The marks with which other programs point at the selected option."""
_BRACKETED_NUMBER = re.compile(r"^([ ›]*[1-9])\) ")
_MENU_KEYS = re.compile(r"(?i)(?:\benter|⏎|↵)\S* +(?:to )?(?:confirm|continue|select|choose)")
_BUTTON = re.compile(r"(?<= )[1-9]\.(?: [^\s│]+)+")
_BOTTOM_OF_FRAME = re.compile(r" *[╰└]─+[╯┘]")


def find_menu(screen: ScreenSnapshot) -> dialog.DialogLines | None:
    lines = dialog.strip_trailing_blank_lines([line.strip("▁") for line in read_screen_lines(screen)])
    if not lines or dialog.has_input_box(lines, screen.columns):
        return None
    if _BOTTOM_OF_FRAME.fullmatch(lines[-1]):
        return _find_framed_menu(screen, lines)
    has_cursor = screen.cursor_visible and screen.cursor_y < len(lines)
    menu = _find_options_with_pointer(lines, needs_key_hints=has_cursor)
    # A menu that fills the screen may have lost its beginning.
    return menu.replace(partial=len(lines) >= screen.lines - 1) if menu else None


def _find_framed_menu(screen: ScreenSnapshot, lines: Sequence[str]) -> dialog.DialogLines | None:
    top = len(lines) - 1
    while top > 0 and lines[top - 1].lstrip().startswith("│"):
        top -= 1
    inside = dialog.strip_trailing_blank_lines([line.strip()[1:-1].rstrip() for line in lines[top:-1]])
    menu = _find_options_with_pointer(inside, needs_key_hints=True) or _find_numbered_buttons(screen, inside, top)
    return menu.replace(partial=top == 0) if menu else None


def _find_options_with_pointer(shown: Sequence[str], *, needs_key_hints: bool) -> dialog.DialogLines | None:
    lines = list(shown)
    marked = max((row for row, line in enumerate(lines) if _POINTER.match(line)), default=None)
    if marked is None:
        return None
    lines[marked] = _POINTER.sub(r"\1› ", lines[marked])
    first, end = _find_aligned_options(lines, marked)
    lines[first:end] = [_BRACKETED_NUMBER.sub(r"\1. ", line) for line in lines[first:end]]
    below = [line for line in lines[end:] if line]
    if below:
        # A menu that the user has opened offers to go back.
        is_menu = len(below) == 1 and bool(_MENU_KEYS.search(below[0])) and "go back" not in below[0]
    else:
        is_menu = not needs_key_hints and all(map(dialog.OPTION.match, lines[first:]))
    if not is_menu or end - first < 2:
        return None
    # The empty line keeps the key hints from being read as an option.
    return dialog.DialogLines((*lines[:end], "", *below), first, has_menu=True)


def _find_aligned_options(lines: Sequence[str], marked: int) -> tuple[int, int]:
    """Return the range of rows around the selected option whose text starts in the same column as its own."""
    indent = lines[marked].index("›") + 2
    number = r"[1-9][.)] "
    start = number if re.match(number, lines[marked][indent:]) else r"\S"

    def is_option(line: str) -> bool:
        is_aligned = re.match(" " * indent + start, line) is not None
        return is_aligned and not line.endswith(("?", ":")) and not _MENU_KEYS.search(line)

    first = marked
    while first > 0 and is_option(lines[first - 1]):
        first -= 1
    end = marked + 1
    while end < len(lines) and is_option(lines[end]):
        end += 1
    return first, end


def _find_numbered_buttons(screen: ScreenSnapshot, inside: Sequence[str], top: int) -> dialog.DialogLines | None:
    """Find options that stand side by side, with one highlighted. `inside` begins at the screen's row `top`."""
    row = max((row for row, line in enumerate(inside) if len(_BUTTON.findall(line)) > 1), default=None)
    if row is None or not any(map(_MENU_KEYS.search, inside[row + 1 :])):
        return None
    buttons = list(_BUTTON.finditer(read_screen_lines(screen)[top + row]))
    cells = [cell for cell in screen.rows[top + row] for _ in cell.data]
    background = next(cell.bg for cell in cells if cell.data == "│")
    chosen = [button for button in buttons if cells[button.start()].reverse or cells[button.start()].bg != background]
    if len(chosen) != 1:
        return None
    options = [f"{'›' if button in chosen else ' '} {button[0]}" for button in buttons]
    text = [line.strip(" ─") for line in inside]
    return dialog.DialogLines((*text[:row], *options, *text[row + 1 :]), row, has_menu=True, is_horizontal=True)
