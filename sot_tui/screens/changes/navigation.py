"""What the review's keys do with the cursor: go from change to change, fold, and mark files as viewed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.errors import UnreadableError
from sot_tui.screens.action_group import ActionGroup, in_worker
from sot_tui.screens.base_screen import OPENING, BaseScreen
from sot_tui.screens.changes.diff_view import HEADER_ROW, DiffView
from sot_tui.screens.changes.search import DiffSearchBar
from sot_tui.work import diff

if TYPE_CHECKING:
    from sot_tui.screens.changes.file_list import ChangedFileList
    from sot_tui.screens.changes.findings import FindingTriage
    from sot_tui.screens.changes.folding import DiffFolding
    from sot_tui.screens.changes.loading import DiffLoader


class DiffNavigation(ActionGroup):
    def __init__(
        self,
        screen: BaseScreen[None],
        view: DiffView,
        files: ChangedFileList,
        folding: DiffFolding,
        findings: FindingTriage,
        loader: DiffLoader,
    ) -> None:
        super().__init__(screen)
        self.diff, self.files, self._folding, self._findings, self._loader = view, files, folding, findings, loader
        self.search = DiffSearchBar(view, folding.go_to_row)

    def action_to_files(self) -> None:
        self._screen.set_focus(self.files)

    def action_to_diff(self) -> None:
        self._screen.set_focus(self.diff)

    def action_next_change(self, direction: int = 1) -> None:
        self.action_to_diff()
        if self.search.display:
            self.search.go_to_next_match(direction)
        elif self._findings.undecided_ids:
            self._findings.go_to_next(self.diff.cursor_screen_row_index + direction, direction)
        elif not self.diff.jump_to_change(direction):
            self.window_state.show_success(f"That was the {'last' if direction > 0 else 'first'} change")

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
                self.window_state.show_error(f"Those lines could not be read: {error.message}")
        elif spot.row == HEADER_ROW:
            self._folding.toggle_file(spot.file)

    def action_mark(self) -> None:
        """Mark the current file as viewed, fold it and go to the next unviewed file. If it is viewed, unmark it."""
        number = self.diff.screen_row_at_cursor.file if self.diff.screen_row_at_cursor else 0
        if not self._folding.files[number].fingerprint:
            self.window_state.show_error("This file was not read, so a later change in it would go unnoticed")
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
