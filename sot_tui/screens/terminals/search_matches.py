"""Finds text in the rows of a terminal, and holds the results of a search. No I/O."""

import re
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from itertools import accumulate

from sot_tui.base.records import Record
from sot_tui.base.text import make_search_pattern
from sot_tui.screens.terminals.cells import get_row_text_and_character_columns
lazy from sot_tui.engine.client import Cell


class SearchScope(Enum):
    """How much of a terminal's output a search has covered."""

    NOTHING = auto()
    """There was no screen to search."""
    SCREEN = auto()
    """The program draws on the alternate screen or has ended, or its scrollback could not be read."""
    RECENT_ROWS = auto()
    """The scrollback has lost its oldest rows."""
    EVERYTHING = auto()


class SearchedRow(Record):
    row_index: int
    cells: Sequence[Cell]
    wrapped: int
    """How many of its cells belong to a line that goes on in the next row, or 0."""


class TerminalSearchMatch(Record):
    """A search match on one row: its row index, counted from the start of the scrollback, and its columns."""

    row_index: int
    start: int
    end: int
    is_continuation: bool = False
    """Whether this is the rest of a match that begins on an earlier row."""


class SearchResults:
    """The matches of one search, from the oldest row to the newest, and the one that the user is at."""

    def __init__(self, matches: Iterable[TerminalSearchMatch] = (), scope: SearchScope | None = None) -> None:
        self.matches = tuple(matches)
        self.scope = scope
        """None unless a search has finished."""
        self.current = -1
        """The index of the current match, or -1 until one has been shown."""
        self.starts = [index for index, match in enumerate(self.matches) if not match.is_continuation]
        """The indices of the matches that the user counts and moves between."""
        self._indices_by_row: dict[int, list[int]] = {}
        for index, match in enumerate(self.matches):
            self._indices_by_row.setdefault(match.row_index, []).append(index)

    def list_indices_on_row(self, row_index: int) -> Sequence[int]:
        """Return the indices in `matches` of the matches on a row."""
        return self._indices_by_row.get(row_index, ())


def find_matches(rows: Sequence[SearchedRow], query: str) -> Iterator[TerminalSearchMatch]:
    """Yield the matches in consecutive rows, ignoring case.

    A line that the terminal wrapped is searched whole. A space between words also matches a line break, because agents
    wrap their text themselves.
    """
    words = re.split(r"(?<=\S) +(?=\S)", query)
    pattern = re.compile(r"\s+".join(map(make_search_pattern, words)), re.IGNORECASE)
    texts = [_join_row_text(row) for row in rows]
    offsets = [0, *accumulate(map(len, texts))]
    for match in pattern.finditer("".join(texts)):
        first = bisect_right(offsets, match.start()) - 1
        last = bisect_right(offsets, match.end() - 1) - 1
        for number in range(first, last + 1):
            row = rows[number]
            _, columns = get_row_text_and_character_columns(row.cells)
            start = max(0, match.start() - offsets[number])
            end = min(match.end() - offsets[number], len(texts[number].removesuffix("\n")))
            if start < end:
                yield TerminalSearchMatch(row.row_index, columns[start], columns[end - 1] + 1, number > first)


def _join_row_text(row: SearchedRow) -> str:
    if row.wrapped:
        return "".join([cell.data for cell in row.cells[: row.wrapped]])
    text = "".join([cell.data for cell in row.cells])
    # One blank stays, so that a word and a space are found at the end of a line too.
    return text[: len(text.rstrip(" ")) + 1] + "\n"
