"""Finds an agent's input box on a screen and reads its contents. `agents/input_boxes.py` has the patterns.

The box is always located from the cursor, so a drawing of one in the conversation is not mistaken for it. Typing is
refused unless the box is clearly empty.
"""

from __future__ import annotations

import re
import unicodedata
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents import input_boxes
from sot_tui.agents.input_boxes import ANY_SHAPE, BARRED, BORDERED, OPEN, SHELL_MODE, InputBoxStyle
from sot_tui.wake import dialog
from sot_tui.wake.screen_lines import is_horizontal_rule, read_screen_lines

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.wake.cells import Cell
    from sot_tui.wake.terminal import ScreenSnapshot

DIALOG = "it is waiting for an answer"
NO_BOX = "its input box is not on the screen"
DRAFT = "there is a draft in its input box"
STARTING = "it is still starting"
WORKING = "it is working"

_BORDER = re.compile(r"─+(?: \S.* ─+)?|[╻╹]?(?:▄+|▀+)")
"""The top or bottom edge of an input box, such as `────`, `── title ──` or `╹▀▀▀`."""
_DIALOG_KEYS = re.compile(r"(?i)\benter (?:to )?(?:submit|confirm|select)|\besc\S* (?:to )?(?:cancel|go back)")
"""A key hint that belongs to a dialog, such as `Enter to select` or `Esc to cancel`."""
_BAR = "┃"
_BAR_END = "╹"
_STATUS_LINES = 6
"""How many lines above the box may show that the agent is working."""
_QUOTED_WORDS = 30
_PADDING = 2
"""Maximum spaces between an empty box's prompt symbol and the cursor."""


class InputBox(NamedTuple):
    """The position of the text area of an agent's input box on the screen."""

    first: int
    """The row of the first line of text."""
    last: int
    left: int
    """The column after the prompt symbol on its first line."""
    right: int
    """The column after its last column."""
    in_shell_mode: bool = False
    is_loading: bool = False
    """Whether the box shows no model name yet. It then accepts text but ignores Enter."""
    may_go_on: bool = False
    """Whether the lines below may belong to it, since nothing marks its end."""


def find_input_box(screen: ScreenSnapshot, style: InputBoxStyle) -> InputBox | None:
    """Return the input box that contains the cursor, or None."""
    if style.shape == BARRED:
        return _find_box_with_left_bar(screen)
    if style.shape == ANY_SHAPE:
        return _find_bordered_box(screen, style) or _find_plain_line(screen, style)
    return _find_bordered_box(screen, style) if style.shape == BORDERED else _find_borderless_box(screen, style)


def why_not_ready_for_prompt(screen: ScreenSnapshot, style: InputBoxStyle) -> str:
    """Return why a prompt must not be typed on this screen, or "" if it shows an idle agent's empty input box."""
    box = find_input_box(screen, style)
    if box is None:
        if dialog.detect_dialog(screen):
            return DIALOG
        text = "\n".join(read_screen_lines(screen))
        return next((reason for reason, pattern in style.other_screens if re.search(pattern, text)), NO_BOX)
    mode = _detect_non_prompt_mode(screen, style, box)
    if mode:
        return mode
    if is_agent_working(screen, style, box):
        return WORKING
    if not _is_input_box_empty(screen, style, box):
        return DRAFT
    return STARTING if box.is_loading else ""


def quote_screen(screen: ScreenSnapshot) -> str:
    """Return the last words on a screen as one line, without borders and logos."""
    words = re.findall(r"\S*\w\S*", " ".join(read_screen_lines(screen)))
    return " ".join(words[-_QUOTED_WORDS:])


def is_agent_working(screen: ScreenSnapshot, style: InputBoxStyle, box: InputBox) -> bool:
    """Return whether the lines around the input box show that the agent is working."""
    lines = read_screen_lines(screen)
    above = lines[: box.first][-_STATUS_LINES:]
    below = lines[box.last + 1 :]
    return bool(
        re.search(style.busy, "\n".join((*above[-1:], *below))) or re.search(style.busy_above, "\n".join(above))
    )


def input_box_contains_only(screen: ScreenSnapshot, style: InputBoxStyle, text: str) -> bool:
    """Return whether the visible part of the input box contains only `text`, with the cursor at its end.

    Long text also matches if it has scrolled so that only its end is visible, or if the agent shows a placeholder
    instead of the pasted text.
    """
    box = find_input_box(screen, style)
    if box is None or _detect_non_prompt_mode(screen, style, box, with_hint=False):
        return False
    shown = "".join("".join(_read_input_box_lines(screen, style, box, to_cursor=True)).split())
    if not shown:
        return False
    expected = _normalize_text_to_match_screen(text)
    parts = [_normalize_text_to_match_screen(part) for part in re.split(style.collapsed, shown)]
    may_scroll = "\n" in text or 2 * len(text) > box.right - box.left
    if len(parts) == 1:
        return expected == parts[0] or (may_scroll and bool(parts[0]) and expected.endswith(parts[0]))
    # A placeholder stands for any text, so the visible parts need only appear in order.
    offset = 0
    for part in parts[:-1]:
        position = expected.find(part, offset)
        if position < 0:
            return False
        offset = position + len(part)
    return expected[offset:].endswith(parts[-1])


def holds_exactly(screen: ScreenSnapshot, style: InputBoxStyle, box: InputBox, line: str) -> bool:
    """Return whether the whole box shows one line of text and nothing else, with the cursor right behind it."""
    shown = "".join(_read_input_box_lines(screen, style, box))
    before_cursor = _read_input_box_lines(screen, style, box, to_cursor=True)
    if screen.cursor_y != box.last or not before_cursor[-1].endswith(line[-1]):
        return False
    texts = {re.sub(r"[\s\u200b]", "", text) for text in (line, shown, "".join(before_cursor))}
    return len(texts) == 1


def read_image_before_cursor(screen: ScreenSnapshot, style: InputBoxStyle) -> str:
    """Return the label of the attached image with which the input box ends, or ""."""
    box = find_input_box(screen, style)
    shown = "".join("".join(_read_input_box_lines(screen, style, box, to_cursor=True)).split()) if box else ""
    image = re.search(rf"{style.pasted_image}\Z", shown)
    return image[0] if image else ""


def is_text_gone_from_input_box(screen: ScreenSnapshot, style: InputBoxStyle, text: str) -> bool:
    """Return whether `text` has left the agent's input box, even if the box now holds something else."""
    box = find_input_box(screen, style)
    if box is None or _is_input_box_empty(screen, style, box):
        return True
    shown = "".join("".join(_read_input_box_lines(screen, style, box)).split())
    expected = _normalize_text_to_match_screen(text)
    start = _normalize_text_to_match_screen(shown)[:20]
    is_ours = len(start) >= min(20, len(expected)) and start in expected
    return not (is_ours or input_box_contains_only(screen, style, text) or re.search(style.collapsed, shown))


def read_selected_menu_entry(screen: ScreenSnapshot, style: InputBoxStyle, before: ScreenSnapshot) -> str:
    """Return the command that Enter would select in a newly opened menu, or "" if there is none.

    `before` is an earlier snapshot of the screen. Lines that it already showed do not count as menu entries.
    """
    box = find_input_box(screen, style)
    old = set(read_screen_lines(before))
    if box is None:
        return ""
    new = (
        line
        for row, line in enumerate(read_screen_lines(screen))
        if line not in old and not box.first <= row <= box.last
    )
    entries = (re.match(style.menu_entry, line) for line in new)
    return next((entry[1] for entry in entries if entry), "")


def detect_why_turn_stopped(screen: ScreenSnapshot, agent: str) -> str:
    """Return "esc" or "error" if the screen shows that the last turn was interrupted or failed, otherwise ""."""
    style = input_boxes.STYLES.get(agent)
    box = find_input_box(screen, style) if style else None
    if style is None or box is None or is_agent_working(screen, style, box):
        return ""
    box_top = box.first if style.shape == OPEN else box.first - 1  # a box with a frame starts one row above its text
    lines = (_cells_to_text(row[: box.right]).rstrip() for row in screen.rows[: max(box_top, 0)])
    above = "\n".join(line for line in lines if line)
    return next((cause for cause, pattern in style.stops if re.search(pattern, above)), "")


def _find_bordered_box(screen: ScreenSnapshot, style: InputBoxStyle) -> InputBox | None:
    """Find an input box between the nearest borders above and below the cursor."""
    lines = read_screen_lines(screen)
    cursor = screen.cursor_y

    def is_border(row: int) -> bool:
        if style.strict:
            return is_horizontal_rule(lines[row], screen.columns)
        return screen.rows[row][-1].data.strip() != "" and _BORDER.fullmatch(lines[row]) is not None

    top = next(filter(is_border, reversed(range(cursor))), None)
    bottom = next(filter(is_border, range(cursor + 1, len(lines))), None)
    if top is None or bottom is None or is_border(cursor):
        return None
    line = lines[top + 1]
    shell = re.match(style.shell_mark, line)
    if shell:
        return InputBox(top + 1, bottom - 1, shell.end(), screen.columns, in_shell_mode=True)
    mark = re.match(style.mark, line)
    if mark:
        return InputBox(top + 1, bottom - 1, mark.end(), screen.columns)
    # A scrolled box shows no prompt symbol. Its margin, and the cursor after the text, distinguish it from a dialog.
    is_scrolled = (
        bottom - top > 2 and cursor == bottom - 1 and all(not row[:2].strip() for row in lines[top + 1 : bottom])
    )
    return InputBox(top + 1, bottom - 1, 0, screen.columns) if is_scrolled and not style.strict else None


def _find_borderless_box(screen: ScreenSnapshot, style: InputBoxStyle) -> InputBox | None:
    """Find an input box without a frame by going up from the cursor to the line with the prompt symbol.

    Every line on the way must start with the box's margin, as the continuation lines of a prompt do.
    """
    lines = read_screen_lines(screen)
    if not screen.cursor_visible:
        return None
    for row in range(screen.cursor_y, -1, -1):
        shell = re.match(style.shell_mark, lines[row])
        mark = shell or re.match(style.mark, lines[row])
        if mark:
            return InputBox(row, screen.cursor_y, mark.end(), screen.columns, in_shell_mode=bool(shell), may_go_on=True)
        if not re.match(style.margin, lines[row]):
            break
    return None


def _find_plain_line(screen: ScreenSnapshot, style: InputBoxStyle) -> InputBox | None:
    """Find a line of input as a shell has it, which begins at the last prompt symbol above the cursor."""
    lines = read_screen_lines(screen)
    cursor = screen.cursor_y
    if not screen.cursor_visible:
        return None
    for row in range(cursor, -1, -1):
        if mark := re.match(style.mark, lines[row]):
            return InputBox(row, cursor, mark.end(), screen.columns, may_go_on=any(lines[cursor + 1 :]))
    is_scrolled = 0 < cursor == screen.lines - 1
    return InputBox(0, cursor, 0, screen.columns) if is_scrolled else None


def _find_box_with_left_bar(screen: ScreenSnapshot) -> InputBox | None:
    """Find an input box with a bar on its left, laid out as: empty line, text, empty line, model name."""
    rows = screen.rows
    cursor = screen.cursor_y
    bar = read_screen_lines(screen)[cursor].find(_BAR)
    if not screen.cursor_visible or not 0 <= bar < screen.cursor_x or _cells_to_text(rows[cursor][:bar]).strip():
        return None
    top = cursor
    end = cursor
    while end < screen.lines and rows[end][bar].data == _BAR:
        end += 1
    if end < screen.lines and rows[end][bar].data != _BAR_END:
        return None
    edge = re.match(f"{_BAR_END}▀+", _cells_to_text(rows[end][bar:])) if end < screen.lines else None
    right = bar + edge.end() if edge else screen.columns  # a wide screen has a sidebar
    # A row that also has a bar on its right belongs to a menu.
    while top > 0 and rows[top - 1][bar].data == _BAR and rows[top - 1][right - 1].data != _BAR:
        top -= 1
    filled = [row for row in range(cursor + 1, end) if _cells_to_text(rows[row][bar + 1 : right]).strip()]
    # The model's name is on the last row that follows an empty one.
    name_row = max((row for row in filled if row - 1 not in {cursor, *filled}), default=0)
    is_padded = top < cursor and not _cells_to_text(rows[top][bar + 1 : right]).strip()
    first = top + 1 if is_padded else top
    return InputBox(first=first, last=max(cursor, name_row - 2), left=bar + 1, right=right, is_loading=not name_row)


def _detect_non_prompt_mode(
    screen: ScreenSnapshot, style: InputBoxStyle, box: InputBox, *, with_hint: bool = True
) -> str:
    """Return why text in this box would not be a prompt, such as shell mode or a dialog, or "" if it would.

    With `with_hint` false, neither the box's first line nor the key hints of a dialog are checked.
    """
    if box.in_shell_mode:
        return SHELL_MODE
    below = "\n".join(_cells_to_text(row[: box.right]) for row in screen.rows[box.last + 1 :])
    if style.shape == OPEN:  # only the last line has hints; those above quote the user's first prompt
        below = below.rstrip().rpartition("\n")[2]
    if with_hint and _DIALOG_KEYS.search(below):
        return DIALOG
    hint = _cells_to_text(screen.rows[box.first][box.left : box.right]).strip() if with_hint else ""
    return next((reason for reason, pattern in style.modes if re.search(pattern, f"{hint}\n{below}")), "")


def _is_input_box_empty(screen: ScreenSnapshot, style: InputBoxStyle, box: InputBox) -> bool:
    """Return whether the cursor is at the start of the box, and the box holds at most the agent's own hint.

    A hint is recognised by its known wording, or by being dim or grey throughout. A placeholder for a paste is text.
    """
    if screen.cursor_y != box.first or screen.cursor_x > box.left + _PADDING:
        return False
    if _cells_to_text(screen.rows[box.first][box.left : screen.cursor_x]).strip():
        return False
    shown = " ".join(_read_input_box_lines(screen, style, box)).strip()
    if not shown:
        # Without a bottom border, only the hint proves that no text follows an empty first line.
        return box.first == box.last and not box.may_go_on
    if re.search(style.collapsed, "".join(shown.split())):
        return False
    if re.match(style.hint, shown):
        return True
    cells = [cell for row in screen.rows[box.first : box.last + 1] for cell in row[box.left : box.right]]
    letters = [cell for cell in cells if cell.data.strip()]
    # The agent's own cursor hides the first letter's style.
    if len(letters) > 1 and (letters[0].reverse or letters[0].underline or letters[0].bg != letters[1].bg):
        del letters[0]
    return all(cell.dim or re.fullmatch(style.hint_color, cell.fg, re.IGNORECASE) for cell in letters)


def _read_input_box_lines(
    screen: ScreenSnapshot, style: InputBoxStyle, box: InputBox, *, to_cursor: bool = False
) -> list[str]:
    """Return the lines of text in the input box, or only those before the cursor."""
    lines = []
    for row in range(box.first, (screen.cursor_y if to_cursor else box.last) + 1):
        right = _find_cursor_column(screen) if to_cursor and row == screen.cursor_y else box.right
        if row == box.first or style.shape == BARRED:
            lines.append(_cells_to_text(screen.rows[row][box.left : right]))
        else:
            lines.append(re.sub(f"^(?:{style.margin})", "", _cells_to_text(screen.rows[row][:right])))
    return lines


def _find_cursor_column(screen: ScreenSnapshot) -> int:
    """Return the cursor's column. If the agent hides the terminal's cursor and draws its own, use the drawn one.

    The hidden cursor is unreliable: after an emoji, the agent leaves it in the wrong column.
    """
    drawn = [column for column, cell in enumerate(screen.rows[screen.cursor_y]) if cell.reverse]
    return drawn[-1] if drawn and not screen.cursor_visible else screen.cursor_x


def _cells_to_text(cells: Sequence[Cell]) -> str:
    return "".join(cell.data for cell in cells)


def _normalize_text_to_match_screen(text: str) -> str:
    """Reduce text to the characters that every agent displays unchanged, for comparing with the screen.

    Spaces, emoji, accents and right-to-left text are removed.
    """
    return "".join(
        char
        for char in unicodedata.normalize("NFKD", text)
        if "!" <= char <= "~" or (char.isalnum() and unicodedata.bidirectional(char) == "L")
    )
