"""Reads a terminal's rows as the lines that its program wrote: their text, words and addresses. No I/O.

A line that is longer than the terminal is wide goes on in the next row. Rows are numbered as in `viewport.py`.
"""

import re
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate
from typing import NamedTuple
from urllib.parse import unquote

from sot_tui.screens.terminals.cells import get_row_text_and_character_columns
from sot_tui.screens.terminals.viewport import BEYOND_ROW, TerminalRow
from sot_tui.wake.passthrough import LINK_LIMIT, sanitize_link
lazy from sot_tui.wake.cells import Cell

RowReader = Callable[[int], TerminalRow]
"""Returns the row with a number. One that does not exist, or has not been fetched, has no cells."""
_ADDRESS = re.compile(r"""https?://[^\s<>"`]+""")
_LINK_ROWS = 40
"""The longest address fits in this many rows of a narrow terminal."""
_SENTENCE_MARKS = ".,;:!?'"
_OPENING_BRACKETS = {")": "(", "]": "[", "}": "{"}


class TerminalPosition(NamedTuple):
    """A cell of the terminal, unlike `CellPosition`, which is one of its widget."""

    row: int
    column: int


class TextSpan(NamedTuple):
    """The cells from `first` to `last`, both included."""

    first: TerminalPosition
    last: TerminalPosition

    def read_text(self, get_row: RowReader) -> str:
        """Return the text. A line that was wrapped is joined, keeping its spaces."""
        lines = [""]
        for number in range(self.first.row, self.last.row + 1):
            cells, wrapped = get_row(number)
            start = self.first.column if number == self.first.row else 0
            if number == self.last.row:
                lines[-1] += _join_cells(cells[start : self.last.column + 1])
            elif wrapped:
                lines[-1] += _join_cells(cells[start:wrapped]) + _join_cells(cells[max(start, wrapped) :]).rstrip()
            else:
                lines[-1] += _join_cells(cells[start:])
                lines.append("")
        return "\n".join(line.rstrip() for line in lines)


class LinkPart(NamedTuple):
    """The columns of one row that show a part of an address. `end` is exclusive."""

    start: int
    end: int
    address: str


def _join_cells(cells: Iterable[Cell]) -> str:
    return "".join([cell.data for cell in cells])


class WrappedLine:
    """The whole line to which a row belongs."""

    def __init__(self, get_row: RowReader, row: int) -> None:
        first = row
        while get_row(first - 1).wrapped:
            first -= 1
        last = row
        while get_row(last).wrapped:
            last += 1
        self.rows = range(first, last + 1)
        self._get_row = get_row

    @property
    def span(self) -> TextSpan:
        return TextSpan(TerminalPosition(self.rows[0], 0), TerminalPosition(self.rows[-1], BEYOND_ROW))

    def _iterate_cells(self) -> Iterator[tuple[TerminalPosition, Cell]]:
        for number in self.rows:
            cells, wrapped = self._get_row(number)
            # A wide character that does not fit leaves a blank cell behind, which is no part of the line.
            for column, cell in enumerate(cells[: wrapped or None]):
                yield TerminalPosition(number, column), cell

    def find_word(self, position: TerminalPosition) -> TextSpan | None:
        """Return the word at a position, or None at a blank. Only blanks end a word; slashes and marks do not."""
        word: list[TerminalPosition] = []
        for current, cell in self._iterate_cells():
            if not cell.data.isspace():
                word.append(current)
            elif current < position:
                word = []
            else:
                break
        return TextSpan(word[0], word[-1]) if position in word else None

    def find_wrapped_addresses(self) -> Iterator[tuple[str, TextSpan]]:
        """Yield the web addresses that go on in another row, except those that the program has made links itself."""
        row_texts = [_join_cells(cells[: wrapped or None]) for cells, wrapped in map(self._get_row, self.rows)]
        text = "".join(row_texts)
        offsets = [0, *accumulate(map(len, row_texts))]
        is_end_known = bool(self._get_row(self.rows[-1]).cells)
        for match in _ADDRESS.finditer(text):
            is_cut_off = match.end() == len(text) and not is_end_known
            if is_cut_off or len(match[0]) > LINK_LIMIT:
                continue
            address = _strip_punctuation(match[0])
            first = self._locate_character(match.start(), offsets)
            last = self._locate_character(match.start() + len(address) - 1, offsets)
            if first.row == last.row or self._get_row(first.row).cells[first.column].link:
                continue
            if link := sanitize_link(address):
                yield link, TextSpan(first, last)

    def _locate_character(self, index: int, offsets: list[int]) -> TerminalPosition:
        """`offsets` has the index in the line's text at which each row begins."""
        number = bisect_right(offsets, index) - 1
        row = self.rows[number]
        _, columns = get_row_text_and_character_columns(self._get_row(row).cells)
        return TerminalPosition(row, columns[index - offsets[number]])


def find_broken_address(get_row: RowReader, position: TerminalPosition) -> tuple[str, TextSpan] | None:
    """Return the address at a position if its program has broken it over several rows itself, as agents do.

    The parts are recognised by their common link. They must spell that link, so only visible text is returned.
    """
    cells = get_row(position.row).cells
    link = cells[position.column].link if position.column < len(cells) else ""
    if not link:
        return None

    def find_linked_columns(row: int) -> list[int]:
        return [column for column, cell in enumerate(get_row(row).cells) if cell.link == link]

    first = position.row
    while find_linked_columns(first - 1):
        first -= 1
    positions: list[TerminalPosition] = []
    row = first
    while columns := find_linked_columns(row):
        positions += [TerminalPosition(row, column) for column in columns]
        row += 1
    text = "".join(get_row(row).cells[column].data.strip() for row, column in positions)
    if unquote(text) != unquote(link):
        return None
    return text, TextSpan(positions[0], positions[-1])


def _strip_punctuation(address: str) -> str:
    """Remove what belongs to the sentence around an address: a full stop, or a bracket that opened before it."""
    while True:
        address = address.rstrip(_SENTENCE_MARKS)
        closing = address[-1]
        opening = _OPENING_BRACKETS.get(closing)
        if opening is None or address.count(opening) >= address.count(closing):
            return address
        address = address[:-1]


def find_wrapped_links(get_any_row: RowReader, rows: Sequence[int]) -> dict[int, tuple[LinkPart, ...]]:
    """Return, by row, the parts of the addresses that are wrapped in these rows.

    The user's terminal recognises an address by itself, but sees only one row of it, and would open that part.
    """

    def get_row(number: int) -> TerminalRow:
        # This runs for each frame, and a line can fill the whole scrollback.
        is_near = rows[0] - _LINK_ROWS <= number <= rows[-1] + _LINK_ROWS
        return get_any_row(number) if is_near else TerminalRow(())

    parts: dict[int, tuple[LinkPart, ...]] = {}
    searched = range(0)
    for row in rows:
        # Any row but the first that continues a line has been searched with the row before it.
        if row in searched or not (row == rows[0] or get_any_row(row).wrapped):
            continue
        line = WrappedLine(get_row, row)
        searched = line.rows
        for address, (first, last) in line.find_wrapped_addresses():
            for number in range(first.row, last.row + 1):
                start = first.column if number == first.row else 0
                end = last.column + 1 if number == last.row else get_row(number).wrapped
                parts[number] = (*parts.get(number, ()), LinkPart(start, end, address))
    return parts
