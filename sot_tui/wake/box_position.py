"""Finds the rows and columns of an agent's input box, for built-in and defined agents alike. No I/O.

The box is always located from the cursor, so a drawing of one in the conversation is not mistaken for it. A row that
may belong to the box is counted in, so that its text is treated as a draft.
"""

import re

from sot_tui.agents.input_boxes import BARRED, BORDERED, OPEN, InputBoxStyle
from sot_tui.base.records import Record
from sot_tui.wake.cells import join_cell_text
from sot_tui.wake.screen_lines import is_horizontal_rule, read_screen_lines
lazy from sot_tui.wake.terminal import ScreenSnapshot

MORE_LINES = re.compile(r"[↑↓] \d+ more")
"""The note in a border that some lines are scrolled out of view, such as `↑ 3 more`."""
_BORDER = re.compile(r"─+(?: \S.* ─+)?|[╻╹]?(?:▄+|▀+)")
"""The top or bottom edge of an input box, such as `────`, `── title ──` or `╹▀▀▀`."""
_FRAME_EDGE = re.compile(r"(?P<indent> *)(?P<corner>[╭┌┏╔╰└┗╚])?[─━═]+(?: (?P<label>\S.*) [─━═]+)?[╮┐┓╗╯┘┛╝]?")
"""An edge that may have corners, and need not be as wide as the screen."""
_SIDES = "│┃║"
_BAR = "┃"
_BAR_END = "╹"


class InputBox(Record):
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
    is_scrolled: bool = False
    """Whether its first line is known to be out of view."""
    has_more_below: bool = False
    """Whether its last line is known to be out of view."""


def find_input_box(screen: ScreenSnapshot, style: InputBoxStyle) -> InputBox | None:
    """Return the input box that contains the cursor, or None."""
    if style.shape == BARRED:
        return _find_box_with_left_bar(screen)
    if style.shape == BORDERED:
        return _find_bordered_box(screen, style)
    if style.shape == OPEN:
        return _find_borderless_box(screen, style)
    return _find_bordered_box(screen, style) or _find_framed_box(screen, style) or _find_borderless_box(screen, style)


def find_start_of_text(screen: ScreenSnapshot, style: InputBoxStyle, box: InputBox, row: int) -> int:
    """Return the column at which a row of the box has its text, behind any mark or margin."""
    if style.shape == BARRED or (row == box.first and box.left):
        return box.left
    if style.may_repeat_mark and row > box.first and screen.wrapped[row - 1]:
        return 0
    line = read_screen_lines(screen)[row]
    repeated = re.match(style.mark, line) if style.may_repeat_mark else None
    # A symbol that stands further right than the first line's mark was typed.
    if repeated and len(repeated[0].rstrip()) <= box.left:
        return _find_column_behind(screen, row, repeated)
    margin = re.match(style.margin, line)
    return _find_column_behind(screen, row, margin) if margin else 0


def _find_column_behind(screen: ScreenSnapshot, row: int, prefix: re.Match[str]) -> int:
    """Return the column at which a match ends. That differs from its length if it has a wide character."""
    length = 0
    for column, cell in enumerate(screen.rows[row]):
        if length >= prefix.end() and cell.data:
            return column
        length += len(cell.data)
    return screen.columns


def _build_marked_box(screen: ScreenSnapshot, style: InputBoxStyle, first: int, last: int) -> InputBox | None:
    """Return the box with these rows, or None if the first of them has no prompt symbol."""
    line = read_screen_lines(screen)[first]
    shell = re.match(style.shell_mark, line)
    mark = shell or re.match(style.mark, line)
    if mark is None:
        return None
    return InputBox(first, last, _find_column_behind(screen, first, mark), screen.columns, in_shell_mode=bool(shell))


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
    if box := _build_marked_box(screen, style, top + 1, bottom - 1):
        return box.replace(
            is_scrolled=bool(MORE_LINES.search(lines[top])), has_more_below=bool(MORE_LINES.search(lines[bottom]))
        )
    # A scrolled box shows no prompt symbol. Its margin, and the cursor after the text, distinguish it from a dialog.
    inside = lines[top + 1 : bottom]
    if style.strict or len(inside) < 2 or cursor != bottom - 1 or any(line[:2].strip() for line in inside):
        return None
    has_more_below = bool(MORE_LINES.search(lines[bottom]))
    return InputBox(top + 1, bottom - 1, 0, screen.columns, is_scrolled=True, has_more_below=has_more_below)


def _find_framed_box(screen: ScreenSnapshot, style: InputBoxStyle) -> InputBox | None:
    """Find an input box between two edges of equal width. It may have sides, and empty rows above its text."""
    lines = read_screen_lines(screen)
    cursor = screen.cursor_y
    edges = {row: edge for row, edge in enumerate(map(_FRAME_EDGE.fullmatch, lines)) if edge}
    top = max((row for row in edges if row < cursor), default=None)
    if top is None:
        return None
    bottom = min((row for row in edges if row > cursor and _is_opposite_edge(edges[row], edges[top])), default=None)
    first = next((row for row in range(top + 1, cursor + 1) if lines[row].strip(f" {_SIDES}")), None)
    if bottom is None or first is None:
        return None
    box = _build_marked_box(screen, style, first, bottom - 1)
    if not edges[top]["corner"]:
        return box
    if box is None and screen.cursor_visible and first < cursor == bottom - 1:
        box = InputBox(top + 1, cursor, 0, screen.columns, is_scrolled=True)
    return box.replace(right=len(lines[top]) - 1) if box else None


def _is_opposite_edge(edge: re.Match[str], top: re.Match[str]) -> bool:
    """Return whether an edge is as wide as the top one. A rule that was typed into the box is not."""
    if edge.end() == top.end():
        return True
    # An agent may count a symbol in the edge's label, such as ⏸, as two columns, and draw that edge shorter.
    is_aligned = edge["indent"] == top["indent"]
    return bool(edge["label"]) and is_aligned and edge.end() == top.end() - 1


def _find_borderless_box(screen: ScreenSnapshot, style: InputBoxStyle) -> InputBox | None:
    """Find an input box without a frame by going up from the cursor to the line with the prompt symbol.

    Every line on the way must start with the box's margin, as the continuation lines of a prompt do.
    """
    if not screen.cursor_visible:
        return None
    lines = read_screen_lines(screen)
    last = _find_last_row(screen, style)
    # A margin that also fits an empty line cannot show where the box ends.
    is_end_known = not re.match(style.margin, "")
    may_go_on = style.shape == OPEN or (not is_end_known and _may_go_on_below(screen, style, last))
    top = screen.cursor_y + 1
    for row in range(screen.cursor_y, -1, -1):
        if _build_marked_box(screen, style, row, last):
            box = _build_marked_box(screen, style, _find_first_marked_row(screen, style, row), last)
            return box.replace(may_go_on=may_go_on) if box else None
        if not re.match(style.margin, lines[row]) and not (row and screen.wrapped[row - 1]):
            break
        top = row
    # Without a prompt symbol, only a margin of its own or a full screen suggests a box that has scrolled.
    fills_screen = top == 0 and screen.cursor_y == screen.lines - 1
    if style.shape == OPEN or top > screen.cursor_y or not (is_end_known or fills_screen):
        return None
    return InputBox(top, last, 0, screen.columns, is_scrolled=True)


def _may_go_on_below(screen: ScreenSnapshot, style: InputBoxStyle, last: int) -> bool:
    """Return whether the next text below the row `last` has the box's margin. Dim text is never the user's."""
    lines = read_screen_lines(screen)
    for row in range(last + 1, screen.lines):
        if lines[row] and any(cell.data.strip() and not cell.dim for cell in screen.rows[row]):
            return re.match(style.margin, lines[row]) is not None
    return False


def _find_first_marked_row(screen: ScreenSnapshot, style: InputBoxStyle, marked: int) -> int:
    """Return the top of the run of marked lines that ends at the row `marked`.

    An earlier prompt with no answer below it looks the same as the first line of a draft. It is counted in, unless the
    terminal has seen where the input began.
    """
    lines = read_screen_lines(screen)
    if not re.match(style.margin, lines[marked]):
        return marked
    first = marked
    top = screen.input_row if screen.input_row <= marked else 0
    for row in reversed(range(top, marked)):
        if re.match(style.mark, lines[row]):
            first = row
        elif not _continues_row_above(screen, row):
            break
    return first


def _continues_row_above(screen: ScreenSnapshot, row: int) -> bool:
    """Return whether the terminal or the agent seems to have wrapped a long line onto this row."""
    if row == 0:
        return False
    if screen.wrapped[row - 1]:
        return True
    above, line = read_screen_lines(screen)[row - 1 : row + 1]
    indented_word = re.match(r" +\S+", line)
    return indented_word is not None and len(above) + indented_word.end() >= screen.columns


def _find_last_row(screen: ScreenSnapshot, style: InputBoxStyle) -> int:
    """Return the last row that visibly belongs to the borderless box under the cursor."""
    lines = read_screen_lines(screen)
    prefix = style.mark if style.may_repeat_mark else style.margin
    # A defined agent may shade its whole screen, or only the cursor's line.
    shade = screen.rows[screen.cursor_y][0].bg if style.shape == OPEN else "default"
    last = screen.cursor_y
    for row in range(last + 1, screen.lines):
        # A shaded box may have empty lines, and ends with its shade.
        if shade != "default":
            if screen.rows[row][0].bg != shade:
                break
            if not lines[row]:
                continue
        if not lines[row] or not re.match(prefix, lines[row]):
            break
        last = row
    return last


def _find_box_with_left_bar(screen: ScreenSnapshot) -> InputBox | None:
    """Find an input box with a bar on its left, laid out as: empty line, text, empty line, model name."""
    rows = screen.rows
    cursor = screen.cursor_y
    bar = read_screen_lines(screen)[cursor].find(_BAR)
    if not screen.cursor_visible or not 0 <= bar < screen.cursor_x or join_cell_text(rows[cursor][:bar]).strip():
        return None
    top = cursor
    end = cursor
    while end < screen.lines and rows[end][bar].data == _BAR:
        end += 1
    if end < screen.lines and rows[end][bar].data != _BAR_END:
        return None
    edge = re.match(f"{_BAR_END}▀+", join_cell_text(rows[end][bar:])) if end < screen.lines else None
    right = bar + edge.end() if edge else screen.columns  # a wide screen has a sidebar
    # A row that also has a bar on its right belongs to a menu.
    while top > 0 and rows[top - 1][bar].data == _BAR and rows[top - 1][right - 1].data != _BAR:
        top -= 1
    filled = [row for row in range(cursor + 1, end) if join_cell_text(rows[row][bar + 1 : right]).strip()]
    # The model's name is on the last row that follows an empty one.
    name_row = max((row for row in filled if row - 1 not in {cursor, *filled}), default=0)
    is_padded = top < cursor and not join_cell_text(rows[top][bar + 1 : right]).strip()
    first = top + 1 if is_padded else top
    return InputBox(first=first, last=max(cursor, name_row - 2), left=bar + 1, right=right, is_loading=not name_row)
