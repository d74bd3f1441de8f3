"""Searches a terminal's scrollback and screen, and scrolls from match to match."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.screens.terminals import cells
from sot_tui.screens.terminals.picture import HISTORY_BATCH_ROWS, TerminalDisplay
from sot_tui.screens.terminals.search_matches import SearchResults, TerminalSearchMatch

if TYPE_CHECKING:
    from sot_tui.screens.terminals.viewport import CellRow


class SearchableTerminalDisplay(TerminalDisplay):
    """Finds the matches that `TerminalDisplay` highlights."""

    @property
    def match_number_and_total(self) -> tuple[int, int]:
        """The number of the current search match, counted from 1, and the total number of matches."""
        return self._search_results.current + 1, len(self._search_results.matches)

    async def search(self, query: str) -> None:
        """Search the scrollback and the screen, and scroll to the last match."""
        self._search_results = SearchResults()
        lowered = query.lower()
        if lowered and self._screen is not None:
            rows = await self._fetch_all_rows()
            self._search_results = SearchResults(
                TerminalSearchMatch(row_index, start, end)
                for row_index, row in rows
                for start, end in cells.find_search_matches_in_row(row, lowered)
            )
        matches = self._search_results.matches
        if matches:
            await self._show_match(len(matches) - 1)
        else:
            self.repaint()
            self.post_message(self.Changed())

    async def go_to_next_match(self, offset: int) -> None:
        """Move `offset` matches forward or back, wrapping around at the ends."""
        results = self._search_results
        if results.matches:
            await self._show_match((results.current + offset) % len(results.matches))

    def end_search(self) -> None:
        """Remove the search highlights."""
        self._search_results = SearchResults()
        self.repaint()

    async def _fetch_all_rows(self) -> list[tuple[int, CellRow]]:
        """Return every row of the scrollback and the screen, with its row index."""
        viewer = self._viewer
        rows: list[tuple[int, CellRow]] = []
        if viewer is not None:
            next_index = 0
            while True:
                history = await viewer.read_scrollback(next_index, HISTORY_BATCH_ROWS)
                self._history_start = history.first
                self._screen_start = history.total
                rows += enumerate(history.rows, history.start)
                next_index = history.start + len(history.rows)
                if not history.rows or next_index >= history.total:
                    break
        if self._screen is not None:
            rows += enumerate(self._screen.rows, self._screen_start)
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
            if not self._is_row_in_view(row_index):  # the rows above it are wrapped
                await self._scroll_to_row(row_index)
            return
        if self._scroll_top is not None and self._viewer is not None:
            # The previous search may have scrolled here, and been cancelled before the rows to show had arrived.
            await self._fetch_history(self._viewer)
        self.repaint()
        self.post_message(self.Changed())
