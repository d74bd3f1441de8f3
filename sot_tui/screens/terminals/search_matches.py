"""The results of a search in a terminal's scrollback and screen."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence


class TerminalSearchMatch(NamedTuple):
    """A search match: its row index, counted from the start of the scrollback, and its columns."""

    row_index: int
    start: int
    end: int


class SearchResults:
    """The matches of one search, from the oldest row to the newest, and the one that the user is at."""

    def __init__(self, matches: Iterable[TerminalSearchMatch] = ()) -> None:
        self.matches = tuple(matches)
        self.current = -1
        """The index of the current match, or -1 until one has been shown."""
        self._indices_by_row: dict[int, list[int]] = {}
        for index, match in enumerate(self.matches):
            self._indices_by_row.setdefault(match.row_index, []).append(index)

    def list_indices_on_row(self, row_index: int) -> Sequence[int]:
        """Return the indices in `matches` of the matches on a row."""
        return self._indices_by_row.get(row_index, ())
