"""What the review's keys do with the cursor: go from change to change, search, fold, and mark files as viewed.

The search finds text in file names and in the diff, also in folded files.
"""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable

from textual import on
from textual.containers import Horizontal
from textual.content import Content
from textual.widgets import Input
lazy from textual.app import ComposeResult

from sot_tui.base.errors import UnreadableError
from sot_tui.git import diff
from sot_tui.git.reviews.values import DiffRange
from sot_tui.screens import show
from sot_tui.screens.base_screen import OPENING, ActionGroup, BaseScreen, in_worker
from sot_tui.screens.reviews.diff_view import HEADER_ROW, DiffView
from sot_tui.screens.widgets.field import TextField
lazy from sot_tui.screens.reviews.file_list import ChangedFileList
lazy from sot_tui.screens.reviews.findings import FindingTriage
lazy from sot_tui.screens.reviews.folding import DiffFolding
lazy from sot_tui.screens.reviews.loading import DiffLoader


class DiffNavigation(ActionGroup):
    """Runs the review screen's actions that move the cursor or change what is folded."""

    def __init__(
        self,
        screen: BaseScreen[None],
        view: DiffView,
        files: ChangedFileList,
        search: DiffSearchBar,
        folding: DiffFolding,
        findings: FindingTriage,
        loader: DiffLoader,
    ) -> None:
        super().__init__(screen)
        self.diff = view
        self.files = files
        self._folding = folding
        self._findings = findings
        self._loader = loader
        self.search = search

    def action_to_diff(self) -> None:
        self._screen.set_focus(self.diff)

    def action_switch_view(self) -> None:
        """Go from the page to the diff, or back to the top of the page."""
        self.action_to_diff()
        is_in_diff = self.diff.screen_row_at_cursor is not None
        self.diff.move_cursor(0 if is_in_diff else len(self.diff.page), 0)

    def action_next_change(self, direction: int = 1) -> None:
        """Go to the next search match while searching, else to the next undecided finding, else to the next change."""
        self.action_to_diff()
        if self.search.display:
            self.search.go_to_next_match(direction)
        elif self._findings.undecided_ids:
            self._findings.go_to_next(self.diff.cursor_screen_row_index + direction, direction)
        elif not self.diff.jump_to_change(direction):
            self.machine_state.show_success(f"That was the {'last' if direction > 0 else 'first'} change")

    def go_to_first_concern(self) -> None:
        """Go to the first finding, or else to the first untested change. A page is read from its top instead.

        If the user has accepted an earlier version, they have read the page, and it opens at what has changed since.
        """
        if self._loader.accepted and self._loader.range is DiffRange.SINCE_SEEN and self.diff.files:
            self.diff.move_cursor(len(self.diff.page), 0)
            return
        if self.diff.page:
            return
        paths = [file.path for file in self.diff.files]
        for hunk in self.diff.untested:
            rows = self.diff.find_rows_of_hunk(hunk)
            if rows:
                self._folding.go_to_row(paths.index(hunk.path), rows[0])
                break
        self._findings.go_to_next(0)

    def action_previous_change(self) -> None:
        self.action_next_change(-1)

    @in_worker(OPENING)
    async def action_fold(self) -> None:
        """Expand hidden context lines. On a file header, collapse or expand the file. On a finding, keep it."""
        spot = self.diff.screen_row_at_cursor
        row = self.diff.get_diff_line_for_screen_row(spot)
        if spot is None or self._screen.focused is self.files:
            self.action_to_diff()
        elif finding := self._findings.at_cursor:
            self._findings.toggle_kept(finding)
        elif row and row.sign == diff.FOLD:
            try:
                await self._folding.expand_context(spot.file, row, self._loader)
            except UnreadableError as error:
                self.machine_state.show_error(f"Those lines could not be read: {error.message}")
        elif spot.row == HEADER_ROW:
            self._folding.toggle_file(spot.file)

    def action_mark(self) -> None:
        """Mark the current file as viewed, fold it and go to the next unviewed file. If it is viewed, unmark it."""
        number = self.diff.screen_row_at_cursor.file if self.diff.screen_row_at_cursor else 0
        if not self._folding.files[number].fingerprint:
            self.machine_state.show_error("This file was not read, so a later change in it would go unnoticed")
            return
        target = self._folding.toggle_viewed(number)
        self.files.select_key(f"file:{target}")
        self._screen.refresh_on_clock_tick()

    def action_search(self) -> None:
        self.search.open()

    def action_range(self) -> None:
        """Start a range selection at the cursor, or cancel the current one."""
        self.action_to_diff()
        self.diff.range_from = None if self.diff.range_from else self.diff.screen_row_at_cursor
        self.diff.repaint()


class DiffSearchBar(Horizontal):
    """Searches a diff as the user types. Case matters only if the text has a capital letter."""

    def __init__(self, view: DiffView, go_to: Callable[[int, int], None]) -> None:
        """Create a search bar for `view`. It calls `go_to(file index, row index)` to move the cursor to a match."""
        super().__init__(id="changes-search")
        self._view = view
        self._go_to = go_to
        self.field = TextField(placeholder="Search", compact=True, max_length=200)
        self.field.intercepted_keys = frozenset({"escape", "enter", "up", "down"})
        self.field.key_handler = self._handle_key
        self._count = show.SanitizedTextWidget(id="changes-found")
        self._start = (0, HEADER_ROW)

    def compose(self) -> ComposeResult:
        yield self.field
        yield self._count

    def open(self) -> None:
        self._start = self._get_file_and_row_at_diff_cursor()
        self.display = True
        self.screen.set_focus(self.field)
        self._highlight_matches()

    def close(self) -> None:
        """Hide the search bar and the match highlights. The search text is kept for next time."""
        self.display = False
        self._view.highlight_matches(None)
        self.screen.set_focus(self._view)

    def go_to_next_match(self, direction: int) -> None:
        """Move to the match after the cursor (`direction` 1) or before it (-1), wrapping around at the ends."""
        matches = self._highlight_matches()
        here = self._get_file_and_row_at_diff_cursor()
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
        if not text:
            self._view.highlight_matches(None)
            return []
        pattern = re.compile(re.escape(text), re.IGNORECASE if text == text.lower() else 0)
        self._view.highlight_matches(pattern)
        return [
            (number, row)
            for number, file in enumerate(self._view.files)
            for row, line in enumerate([file.path, *(line.text for line in self._view.rows[file.path])], HEADER_ROW)
            if pattern.search(diff.reveal_hidden_characters(line))
        ]

    def _show_match(self, matches: list[tuple[int, int]], index: int) -> None:
        # The page above the diff and the unchanged lines that are folded away are not searched.
        count = "None in the diff" if self.field.value else ""
        if matches:
            self._go_to(*matches[index % len(matches)])
            count = f"{index % len(matches) + 1:,} of {len(matches):,}"
        self._count.set_content(Content.styled(count, "$second"))
