"""Searches a terminal's scrollback and screen, and scrolls from match to match."""

from collections.abc import Iterable, Sequence
from itertools import count

from sot_tui.base.errors import SotError
from sot_tui.screens.terminals.picture import HISTORY_BATCH_ROWS, TerminalDisplay
from sot_tui.screens.terminals.search_matches import SearchedRow, SearchResults, SearchScope, find_matches
lazy from sot_tui.engine.client import Cell


def _number_rows(rows: Iterable[Sequence[Cell]], wrapped: Iterable[int], start: int) -> list[SearchedRow]:
    return list(map(SearchedRow, count(start), rows, wrapped, strict=False))


class SearchableTerminalDisplay(TerminalDisplay):
    """Finds the matches that `TerminalDisplay` highlights."""

    @property
    def match_number_and_total(self) -> tuple[int, int]:
        """The number of the current search match, counted from 1, and the total number of matches."""
        results = self._search_results
        number = results.starts.index(results.current) + 1 if results.current >= 0 else 0
        return number, len(results.starts)

    @property
    def search_scope(self) -> SearchScope | None:
        """What the last search has covered. None while it runs, and once a new width has voided its results."""
        return self._search_results.scope

    def is_text_on_screen(self, query: str) -> bool:
        return any(find_matches(self._list_screen_rows(), query))

    async def search(self, query: str) -> None:
        """Search the scrollback and the screen, and scroll to the last match.

        Raises SotError if the scrollback cannot be read. The screen has then been searched all the same.
        """
        self._search_results = SearchResults()
        if query:
            try:
                history = await self._fetch_scrollback_rows()
            except SotError:
                self._search_results = SearchResults(find_matches(self._list_screen_rows(), query), SearchScope.SCREEN)
                await self._show_last_match()
                raise
            matches = find_matches(history + self._list_screen_rows(), query)
            self._search_results = SearchResults(matches, self._determine_scope(history))
        await self._show_last_match()

    async def go_to_next_match(self, offset: int) -> None:
        """Move `offset` matches forward or back, wrapping around at the ends."""
        number, total = self.match_number_and_total
        if total:
            await self._show_match(self._search_results.starts[(number - 1 + offset) % total])

    def end_search(self) -> None:
        """Remove the search highlights."""
        self._search_results = SearchResults()
        self.repaint()

    def _determine_scope(self, history: Sequence[SearchedRow]) -> SearchScope:
        if self._screen is None:
            return SearchScope.NOTHING
        if self._viewer is None or self._screen.alternate:
            return SearchScope.SCREEN
        return SearchScope.EVERYTHING if len(history) >= self._screen_start else SearchScope.RECENT_ROWS

    async def _show_last_match(self) -> None:
        starts = self._search_results.starts
        if starts:
            await self._show_match(starts[-1])
        else:
            self.repaint()
            self.post_message(self.Changed())

    def _list_screen_rows(self) -> list[SearchedRow]:
        screen = self._screen
        return _number_rows(screen.rows, screen.wrapped, self._screen_start) if screen else []

    async def _fetch_scrollback_rows(self) -> list[SearchedRow]:
        viewer = self._viewer
        rows: list[SearchedRow] = []
        if viewer is None:
            return rows
        next_index = 0
        while True:
            history = await viewer.read_scrollback(next_index, HISTORY_BATCH_ROWS)
            self._history_start = history.first
            self._screen_start = history.total
            rows += _number_rows(history.rows, history.wrapped, history.start)
            next_index = history.start + len(history.rows)
            if not history.rows or next_index >= history.total:
                return rows

    def _is_row_in_view(self, row_index: int) -> bool:
        self._arrange_lines()
        return row_index - self._screen_start in self._viewport.whole_rows

    async def _show_match(self, index: int) -> None:
        """Make a match the current one. If it is out of view, scroll it to the middle of the widget."""
        self._search_results.current = index
        row_index = self._search_results.matches[index].row_index
        if not self._is_row_in_view(row_index):
            await self._scroll_to_row(row_index - self.size.height // 2)
            return
        if self._scroll_top is not None and self._viewer is not None:
            # The previous search may have scrolled here, and been cancelled before the rows to show had arrived.
            await self._fetch_history(self._viewer)
        self.repaint()
        self.post_message(self.Changed())
