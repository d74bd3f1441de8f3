"""Wraps a line of a command, a script or a diff so that the rows still tell exactly what the line is. No I/O.

Each further row repeats the line's indentation and starts with a mark. No space is lost at a break: it follows the
mark. So in 14 cells, `  rm -r build/cache /` becomes

      rm -r
      ↳ build/cach
      ↳e /
"""

import re
from collections.abc import Iterator

from rich.cells import chop_cells
lazy from textual.content import Content

from sot_tui.agents.channels.blanks import CONTINUATION_MARK, MARKS, SPACE_MARK, TAB_MARK

_BREAK = re.compile(rf"(?<=[^ {TAB_MARK}]) (?![a-z ]+⟧)")
"""The first space after a word, unless it is inside a mark such as `⟦90 spaces⟧`."""
_MAX_CHARS_PER_CELL = 3
"""A sanitised character has at most two combining marks."""
_MIN_CELLS = 4
_COUNT_STYLE = "reverse"
_MARK_STYLE = "$faint"


def wrap_code_line(line: str, width: int) -> Iterator[str]:
    """Wrap a marked and sanitised line into rows of at most `width` cells."""
    width = max(_MIN_CELLS, width)
    indent = len(line) - len(line.lstrip(f" {TAB_MARK}"))
    continuation = " " * min(indent, width // 2) + CONTINUATION_MARK
    prefix = ""
    start = 0
    while True:
        end = _find_end_of_row(line, start, width - len(prefix))
        row = line[start:end]
        # A row ends in spaces only if they fill it.
        yield prefix + row.rstrip(" ").ljust(len(row), SPACE_MARK)
        if end >= len(line):
            return
        prefix = continuation
        start = end


def _find_end_of_row(line: str, start: int, cells: int) -> int:
    ahead = line[start : start + (cells + 1) * _MAX_CHARS_PER_CELL]
    fitting = min(cells, len(ahead)) if ahead.isascii() else max(1, len(chop_cells(ahead, cells)[0]))
    if start + fitting >= len(line):
        return len(line)
    breaks = [match.start() for match in _BREAK.finditer(ahead) if match.start() <= fitting]
    return start + max(breaks, default=fitting)


def style_marks(row: Content) -> Content:
    """Set the marks apart from the request's own text."""
    for match in MARKS.finditer(row.plain):
        style = _COUNT_STYLE if len(match[0]) > 1 else _MARK_STYLE
        row = row.stylize(style, match.start(), match.end())
    return row
