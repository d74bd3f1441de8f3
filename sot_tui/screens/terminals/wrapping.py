"""Wraps a terminal's rows for a place that is narrower than the terminal. The terminal itself is not changed.

The rows of a paragraph are joined, and rules and gaps are shortened. What still does not fit breaks between words, and
keeps its indent:

    ───────────────────────────────────          ────────────────────
    ● Serving the shop on port 18771       →     ● Serving the shop
      Opus                          42%            on port 18771
                                                   Opus           42%
"""

from __future__ import annotations

import re
from bisect import bisect_left
from functools import lru_cache
from itertools import groupby
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.wake.cells import Cell

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

CellRow = tuple[Cell, ...]
BEYOND_ROW = 1 << 16
"""More columns than any row has."""
_FILLER = re.compile(r"([ ─━═╌┄▀▄▔▁])\1{2,}")
"""A gap or a rule, which means the same at any length."""
_LEAST_FILLER_CELLS = 2
_INDENT = re.compile(r" *(?:[^\w\s] +)?")
"""The blanks at the start of a row, with a bullet or a prompt sign."""
_PARAGRAPH_ROW = re.compile(r"( {2,})([^\W\d]\S*)")
"""The indent and the first word of a row that may continue a paragraph. A number begins an item or a line of code."""
_RIGHT_MARGIN = 1
_CACHED_ROWS = 1024


class TerminalRow(NamedTuple):
    """A row of a terminal, and how many of its cells hold text that the terminal wrapped onto the next row."""

    cells: CellRow
    wrapped: int = 0


class ShownLine(NamedTuple):
    """One line as it is drawn, and where its cells are in the terminal."""

    cells: CellRow
    base_row: int
    offsets: Sequence[int] = range(BEYOND_ROW)
    """For each cell, its column plus `BEYOND_ROW` for each row that it is below `base_row`. They never decrease."""

    @property
    def is_blank(self) -> bool:
        return is_row_blank(self.cells)

    def find_terminal_cell(self, column: int) -> tuple[int, int]:
        """Return the terminal's row and column for a column of this line, or else for its last cell."""
        rows_below, terminal_column = divmod(self.offsets[min(column, len(self.offsets) - 1)], BEYOND_ROW)
        return self.base_row + rows_below, terminal_column

    def find_column(self, row: int, column: int) -> int:
        """Return the first column of this line that does not come before a cell of the terminal."""
        return bisect_left(self.offsets, (row - self.base_row) * BEYOND_ROW + column)

    @property
    def terminal_rows(self) -> range:
        first_row, _ = self.find_terminal_cell(0)
        last_row, _ = self.find_terminal_cell(BEYOND_ROW)
        return range(first_row, last_row + 1)


def is_row_blank(cells: CellRow) -> bool:
    """Return whether a row has neither text nor a background colour."""
    # `groupby` yields a run of equal cells only once, so a blank row is checked quickly.
    return not any(cell.data.strip() or cell.bg != "default" for cell, _ in groupby(cells))


def wrap_rows(rows: Iterable[TerminalRow], first_row: int, width: int) -> list[ShownLine]:
    """Return the lines that show all text of these rows in `width` columns. `first_row` numbers the first of them."""
    lines = []
    base_row = first_row
    for joined in _group_continued_rows(rows, width):
        if len(joined) == 1 and not _has_text_beyond(joined[0].cells, width):
            lines.append(ShownLine(joined[0].cells, base_row))
        else:
            lines += [ShownLine(cells, base_row, offsets) for cells, offsets in _wrap_printed_line(joined, width)]
        base_row += len(joined)
    return lines


def drop_blank_lines(lines: Sequence[ShownLine], count: int) -> list[ShownLine]:
    """Leave out up to `count` blank lines that another blank line follows.

    A full-screen agent has its text at the top and its input box at the bottom, and both should stay in sight.
    """
    kept: list[ShownLine] = []
    was_blank = False
    for line in lines:
        is_blank = count > 0 and line.is_blank
        if is_blank and was_blank:
            kept.pop()
            count -= 1
        kept.append(line)
        was_blank = is_blank
    return kept


def _has_text_beyond(cells: CellRow, width: int) -> bool:
    return any(cell.data != " " for cell, _ in groupby(cells[width:]))


def _spell_cells(cells: Iterable[Cell]) -> str:
    """Return one character for each cell up to the last with text. NUL is the right half of a wide character."""
    return "".join([cell.data[:1] or "\0" for cell in cells]).rstrip(" ")


def _measure_indent(text: str) -> int:
    match = _INDENT.match(text)
    return match.end() if match else 0


def _group_continued_rows(rows: Iterable[TerminalRow], width: int) -> list[tuple[TerminalRow, ...]]:
    groups: list[list[TerminalRow]] = []
    for row in rows:
        above = groups[-1][-1] if groups else None
        if above and (above.wrapped or _continues_paragraph(above.cells, row.cells, width)):
            groups[-1].append(row)
        else:
            groups.append([row])
    return list(map(tuple, groups))


def _continues_paragraph(above: CellRow, below: CellRow, width: int) -> bool:
    """Return whether an agent has broken its indented text here only because the next word did not fit.

    A real line break at such a place looks the same in the terminal, so joining the rows hides nothing.
    """
    if not below or below[0].data != " " or not _has_text_beyond(above, width):
        return False
    text = _spell_cells(above)
    start = _PARAGRAPH_ROW.match(_spell_cells(below))
    if start is None or len(start[1]) != _measure_indent(text):
        return False
    words = text[len(start[1]) :].split(" ")
    is_prose = all(0 < len(word) < width // 2 for word in words)  # neither columns, nor a path that was cut in two
    return is_prose and len(f"{text} {start[2]}") > len(above) - _RIGHT_MARGIN


def _join_rows(rows: Sequence[TerminalRow]) -> tuple[list[Cell], list[int]]:
    """Return the cells and offsets of rows that continue each other."""
    cells: list[Cell] = []
    offsets: list[int] = []
    for number, row in enumerate(rows):
        written = row.cells[: row.wrapped or None]
        start = 0
        # In a paragraph, one space replaces the end of a row and the indent of the next.
        if not row.wrapped and number < len(rows) - 1:
            written = written[: len(_spell_cells(written))]
        if number > 0 and not rows[number - 1].wrapped:
            start = _measure_indent(_spell_cells(written)) - 1
        cells += written[start:]
        offsets += range(number * BEYOND_ROW + start, number * BEYOND_ROW + len(written))
    return cells, offsets


@lru_cache(_CACHED_ROWS)
def _wrap_printed_line(rows: tuple[TerminalRow, ...], width: int) -> list[tuple[CellRow, Sequence[int]]]:
    """Return the cells and offsets of each piece of one line that the program printed."""
    cells, offsets = _join_rows(rows)
    text = _spell_cells(cells)
    for start, end in _choose_filler_to_drop(text, width):
        text = text[:start] + text[end:]
        del cells[start:end], offsets[start:end]
    # A background that reaches the terminal's edge, as in a diff or behind a prompt, reaches that of each piece.
    padding = (Cell(" ", bg=cells[-1].bg),)
    pieces: list[tuple[CellRow, Sequence[int]]] = []
    for indent, start, end in _break_between_words(text, width):
        piece = padding * indent + tuple(cells[start:end])
        pieces.append((piece + padding * (width - len(piece)), [offsets[start]] * indent + offsets[start:end]))
    return pieces


def _choose_filler_to_drop(text: str, width: int) -> list[tuple[int, int]]:
    """Return the ranges to cut from the longest gaps and rules so that the text fits, from right to left."""
    excess = len(text) - width
    cuts = []
    for filler in sorted(_FILLER.finditer(text), key=lambda match: -len(match[0])):
        # An indent has a meaning in code. Only a very deep one is taken for text that is aligned to the right.
        is_indent = not any(map(str.isalpha, text[: filler.start()])) and filler[1] == " " and filler.end() < width // 2
        length = min(excess, len(filler[0]) - _LEAST_FILLER_CELLS)
        if length > 0 and not is_indent:
            cuts.append((filler.end() - length, filler.end()))
            excess -= length
    return sorted(cuts, reverse=True)


def _break_between_words(text: str, width: int) -> Iterator[tuple[int, int, int]]:
    """Yield the indent, the start and the end of each piece. A word breaks only if it is longer than a line."""
    margin_cells = _measure_indent(text)
    indent = 0
    start = 0
    while len(text) - start > width - indent:
        end = start + width - indent
        gap = text.rfind(" ", max(start + 1, margin_cells), end + 1)
        if gap >= 0:
            yield indent, start, gap
            start = gap + 1
        else:
            if text[end] == "\0" and end - 1 > start:
                end -= 1
            yield indent, start, end
            start = end
        indent = min(margin_cells, width // 3)
    yield indent, start, start + width - indent
