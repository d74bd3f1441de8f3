"""Checks whether an agent's input box is empty, or holds only the notice of mail that sot-tui types.

Under WAK-02, the box is free (empty) if the cursor is at the start of the input line and there is no draft. The input
line starts with the prompt symbol and a no-break space, and lies between two horizontal rules. Any text that is not dim
is a draft, wherever the cursor is. If in doubt, the box is reported as not free, with a reason
(docs/internals/terminals.md lists the ambiguous cases).

The box can look empty for seconds while the agent streams a reply, so `policy` makes further checks before anything is
typed. No I/O.

Claude Code's hint and a user's draft can differ only in style. In both of these, the cursor is on the first letter:

    ────────────────────────────
    ❯ Try "fix lint errors"         dim: FREE
    ────────────────────────────

    ────────────────────────────
    ❯ a half typed thought          not dim: REFUSED, "draft in its input box"
    ────────────────────────────
"""

import re
from collections.abc import Sequence
from enum import Enum
from itertools import pairwise

from sot_tui.agents.input_boxes import BORDERED, SHELL_MODE, InputBoxStyle, get_input_box_style
from sot_tui.base.records import Record
from sot_tui.wake import input_box
from sot_tui.wake.box_position import MORE_LINES, InputBox, find_input_box
from sot_tui.wake.screen_lines import is_horizontal_rule, read_screen_lines
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.wake.cells import Cell
lazy from sot_tui.wake.terminal import ScreenSnapshot

WAKE_LINE = "[sot-comm] you have mail: run comm-poll.sh"
"""The only line that a wake ever types (WAK-04)."""
GLYPH = "❯"
"""The symbol that starts Claude Code's input line, U+276F."""
NO_BREAK = "\u00a0"
"""The character after the glyph on the input line. In a menu, the glyph is followed by a plain space."""
SHELL_GLYPH = "!"
"""Replaces the glyph while Claude Code is in shell mode."""
WAKE_BOX = InputBoxStyle(BORDERED, mark=f" *{GLYPH}{NO_BREAK}", strict=True)
"""The input box as WAK-02 defines it. It stays fixed when an agent's style for prompts changes."""
MAX_ROWS = 3
"""Maximum rows that the wake line may take. In a narrower box it may scroll, and could not be read back in full."""
_WRAP_SLACK = 6
"""Columns that word wrapping may leave unused: the margin, the cursor, and a few to spare."""

_PANEL_MARKS = ("●", "◯")
_PANEL_MAIN = "  ● main"
_VIM = re.compile(r"-- (?:INSERT|NORMAL|VISUAL|REPLACE)\b")
"""The mode indicator of an agent's vim mode, such as `-- INSERT --`."""
_PLACEHOLDER = re.compile(r"\[(?:Pasted text|Image|Attachment|File|\.\.\.Truncated text)[^\]]*\]")
"""Claude Code's placeholder for pasted content. It counts as a draft even if it is dim."""
_OTHER_AGENT = re.compile(r"Message @\S")
"""The start of the hint in another agent's input box."""


class InputBoxAvailability(Enum):
    """Whether an agent's input box is empty, holds the new-mail notice that sot-tui types, or neither.

    The value is what `sot-tui screen` prints.
    """

    FREE = "free"
    HOLDS = "holds-wake-line"
    REFUSED = "refused"


class InputBoxState(Record):
    """What one screen shows about an agent's input box, including whether it is free to type into."""

    verdict: InputBoxAvailability
    reason: str = ""
    """Why the prompt is not free. Empty if it is."""
    box: InputBox | None = None
    """The main input box, if there is one."""
    vim: bool = False
    """Whether the screen shows a vim mode indicator."""


NO_BOX = "no input box under the cursor"
DRAFT = "draft in its input box"
PASTED = "something pasted is in its input box"
CURSOR_ELSEWHERE = "the cursor is not at the start of its input box"
NOT_AT_THE_END = "the wake line is in the box, its cursor is not behind it"
ANOTHER_AGENT = "another agent's view may be open"
TOO_NARROW = "pane too narrow"
SCROLLED = "its input box is scrolled"
VIM_MODE = "vim mode is on"
NO_GLYPH = "no prompt glyph under the cursor"
DRAFT_REASONS = frozenset({input_box.DRAFT, DRAFT, PASTED, SCROLLED, CURSOR_ELSEWHERE})
"""The reasons that stand for text in the input box."""


def read_claude_input_box_state(screen: ScreenSnapshot, wake_line: str = WAKE_LINE) -> InputBoxState:
    """Return the state of the input box on a Claude Code screen."""
    lines = read_screen_lines(screen)
    box = find_input_box(screen, WAKE_BOX)
    if box is None:
        return InputBoxState(InputBoxAvailability.REFUSED, _explain_missing_input_box(screen, lines))
    vim = any(_VIM.search(line) for line in lines[box.last + 2 :])
    refused = _find_layout_reason_not_to_type(screen, lines, box) or (VIM_MODE if vim else "")
    if refused:
        return InputBoxState(InputBoxAvailability.REFUSED, refused, box, vim)
    content = _read_input_box_text(screen, box)
    if content == wake_line:
        if not _is_cursor_at_end(screen, box):
            return InputBoxState(InputBoxAvailability.REFUSED, NOT_AT_THE_END, box)
        return InputBoxState(InputBoxAvailability.HOLDS, f"it holds {wake_line}", box)
    shown = "".join(cell.data for cell in screen.rows[box.first])
    if _PLACEHOLDER.search(shown):
        return InputBoxState(InputBoxAvailability.REFUSED, PASTED, box)
    if _OTHER_AGENT.search(shown):
        return InputBoxState(InputBoxAvailability.REFUSED, ANOTHER_AGENT, box)
    if content:  # a multi-row box never reads as empty, so an empty first row is not a free prompt
        return InputBoxState(InputBoxAvailability.REFUSED, DRAFT, box)
    if not box.left - 1 <= screen.cursor_x <= box.left:
        return InputBoxState(InputBoxAvailability.REFUSED, CURSOR_ELSEWHERE, box)
    return InputBoxState(InputBoxAvailability.FREE, "", box)


def read_input_box_state(screen: ScreenSnapshot, definition: AgentDefinition) -> InputBoxState:
    """Return the state of any agent's input box. Where the protocol does not define it, it is read as for a prompt."""
    style = get_wake_style(definition)
    if style is WAKE_BOX:
        return read_claude_input_box_state(screen)
    box = find_input_box(screen, style)
    reason = input_box.why_not_ready_for_prompt(screen, style)
    if box and reason == input_box.DRAFT and input_box.holds_exactly(screen, style, box, WAKE_LINE):
        return InputBoxState(InputBoxAvailability.HOLDS, f"it holds {WAKE_LINE}", box)
    if box and count_notice_rows(box.right - box.left - _WRAP_SLACK) > MAX_ROWS:
        reason = TOO_NARROW
    return InputBoxState(InputBoxAvailability.REFUSED if reason else InputBoxAvailability.FREE, reason, box)


def get_wake_style(definition: AgentDefinition) -> InputBoxStyle:
    return WAKE_BOX if definition.has_protocol_screen else get_input_box_style(definition) or WAKE_BOX


def text_without_dim_chars(cells: Sequence[Cell]) -> str:
    """Return the text of `cells`, with dim characters replaced by spaces."""
    return "".join(" " * len(cell.data) if cell.dim else cell.data for cell in cells)


def count_notice_rows(width: int) -> int:
    """Return how many screen rows the new-mail notice takes in an input box of this width.

    It follows Claude Code's word wrapping.
    """
    rows = 1
    used = 0
    for word in WAKE_LINE.split(" "):
        if not used:
            used = len(word)
        elif used + 1 + len(word) > width:
            rows += 1
            used = len(word)
        else:
            used += 1 + len(word)
        if len(word) > width:
            return MAX_ROWS + 1
    return rows


def _explain_missing_input_box(screen: ScreenSnapshot, lines: Sequence[str]) -> str:
    """Return the most specific reason why no main input box was found under the cursor."""
    cursor_row = screen.cursor_y
    columns = screen.columns
    if (
        0 < cursor_row < len(lines) - 1
        and is_horizontal_rule(lines[cursor_row - 1], columns)
        and is_horizontal_rule(lines[cursor_row + 1], columns)
    ):
        return SHELL_MODE if lines[cursor_row].startswith(SHELL_GLYPH + NO_BREAK) else NO_GLYPH
    if cursor_row > 0 and any(is_horizontal_rule(line, columns) and MORE_LINES.search(line) for line in lines):
        return DRAFT  # a scrolled box shows no glyph, and only a draft is that long
    return NO_BOX


def _find_layout_reason_not_to_type(screen: ScreenSnapshot, lines: Sequence[str], box: InputBox) -> str:
    """Return why the input box's size or surroundings forbid typing into it, or ""."""
    if box.is_scrolled or box.has_more_below:
        return SCROLLED
    if count_notice_rows(screen.columns - box.left - 2) > MAX_ROWS:
        return TOO_NARROW
    # The panel of agents below the box has a filled dot on the one being viewed, which must be `main`.
    marked = [line for line in lines[box.last + 2 :] if any(mark in line for mark in _PANEL_MARKS)]
    dotted = [line for line in marked if "●" in line]
    if marked and not (all(line.startswith("  ") for line in marked) and dotted == [_PANEL_MAIN]):
        return ANOTHER_AGENT
    return ""


def _read_input_box_text(screen: ScreenSnapshot, box: InputBox) -> str:
    """Return the text in the input box, with word-wrapped rows joined."""
    parts = []
    for row in range(box.first, box.last + 1):
        cells = list(screen.rows[row])
        start = box.left
        if row == screen.cursor_y:
            cells = _remove_drawn_cursor(cells, screen.cursor_x)
        if row != box.first and text_without_dim_chars(cells[:start]).strip(" "):
            return DRAFT  # a row that is not indented like the first is not a wrapped line
        parts.append(text_without_dim_chars(cells[start:]).rstrip(" "))
    width = screen.columns - box.left - _WRAP_SLACK
    for part, following in pairwise(parts):
        if len(part) + 1 + len(following.partition(" ")[0]) <= width:
            return DRAFT  # the next word would have fitted, so the user typed a newline
    return " ".join(parts)


def _remove_drawn_cursor(cells: list[Cell], column: int) -> list[Cell]:
    """Return a screen row with Claude Code's self-drawn block cursor blanked, if it is on a dim suggestion.

    The character under that cursor is never dim, so it would look like the user's draft. It counts as part of a
    suggestion only if the next cell is dim.
    """
    after = cells[column + 1] if column + 1 < len(cells) else None
    if cells[column].reverse and after is not None and after.dim:
        cells[column] = cells[column]._replace(data=" ", reverse=False)
    return cells


def _is_cursor_at_end(screen: ScreenSnapshot, box: InputBox) -> bool:
    row = screen.rows[box.last]
    last = len("".join(cell.data for cell in row).rstrip(" "))
    return screen.cursor_y == box.last and screen.cursor_x == last
