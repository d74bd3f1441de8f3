"""The search line of the changes screen. It finds text in file names and in the diff, also in folded files."""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right
from typing import TYPE_CHECKING

from textual import on
from textual.containers import Horizontal
from textual.content import Content
from textual.widgets import Input

from sot_tui.screens import show
from sot_tui.screens.changes.diff_view import HEADER_ROW, DiffView
from sot_tui.screens.widgets.field import TextField
from sot_tui.work import diff

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.app import ComposeResult


class DiffSearchBar(Horizontal):
    """Searches a diff as the user types. Case matters only if the text has a capital letter."""

    def __init__(self, view: DiffView, go_to: Callable[[int, int], None]) -> None:
        """Create a search bar for `view`. It calls `go_to(file index, row index)` to move the cursor to a match."""
        super().__init__(id="changes-search")
        self._view, self._go_to = view, go_to
        self.field = TextField(placeholder="Search", compact=True, max_length=200)
        self.field.intercepted_keys = frozenset({"escape", "enter", "up", "down"})
        self.field.key_handler = self._handle_key
        self._count = show.SanitizedTextWidget(id="changes-found")
        self._start = (0, HEADER_ROW)

    def compose(self) -> ComposeResult:
        yield self.field
        yield self._count

    def open(self) -> None:
        self.display, self._start = True, self._get_file_and_row_at_diff_cursor()
        self.screen.set_focus(self.field)
        self._highlight_matches()

    def close(self) -> None:
        """Hide the search bar and the match highlights. The search text is kept for next time."""
        self.display = False
        self._view.highlight_matches(None)
        self.screen.set_focus(self._view)

    def go_to_next_match(self, direction: int) -> None:
        """Move to the match after the cursor (`direction` 1) or before it (-1), wrapping around at the ends."""
        matches, here = self._highlight_matches(), self._get_file_and_row_at_diff_cursor()
        self._show_match(matches, bisect_right(matches, here) if direction > 0 else bisect_left(matches, here) - 1)

    @on(Input.Changed)
    def _search_on_query_change(self, event: Input.Changed) -> None:
        event.stop()
        if self.display:
            matches = self._highlight_matches()
            self._show_match(matches, bisect_left(matches, self._start))

    def _handle_key(self, key: str) -> bool:
        if key == "escape" or not self.field.value:
            self.close()
        elif key == "enter":
            self.screen.set_focus(self._view)
        else:
            self.go_to_next_match(1 if key == "down" else -1)
        return True

    def _get_file_and_row_at_diff_cursor(self) -> tuple[int, int]:
        spot = self._view.screen_row_at_cursor
        return (spot.file, spot.row) if spot else (0, HEADER_ROW)

    def _highlight_matches(self) -> list[tuple[int, int]]:
        """Highlight the search text, and return the file index and row of each line that contains it."""
        text = self.field.value
        pattern = re.compile(re.escape(text), re.IGNORECASE if text == text.lower() else 0) if text else None
        self._view.highlight_matches(pattern)
        if pattern is None:
            return []
        return [
            (number, row)
            for number, file in enumerate(self._view.files)
            for row, line in enumerate([file.path, *(line.text for line in self._view.rows[file.path])], HEADER_ROW)
            if pattern.search(diff.reveal_hidden_characters(line))
        ]

    def _show_match(self, matches: list[tuple[int, int]], index: int) -> None:
        count = "No matches" if self.field.value else ""
        if matches:
            self._go_to(*matches[index % len(matches)])
            count = f"{index % len(matches) + 1:,} of {len(matches):,}"
        self._count.set_content(Content.styled(count, "$second"))
