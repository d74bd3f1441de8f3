"""A dialog for choosing the branch to merge into."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.widgets import Input

from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.status_lines import KeyHintLine

if TYPE_CHECKING:
    from collections.abc import Sequence

    from textual.app import ComposeResult

    from sot_tui.screens.window_state import MachineState


class TargetBranchPicker(Dialog[str]):
    """A dialog for choosing the branch to merge into.

    It returns the selected branch, the typed name if no branch matches it, or "" if cancelled.
    """

    KEY_CONTEXT = KeyContext.PICK_TARGET
    AUTO_FOCUS = "#branch-filter"

    def __init__(self, machine_state: MachineState, branches: Sequence[str]) -> None:
        super().__init__(machine_state)
        self._branches = branches
        self._filter = TextField(placeholder="type to filter", id="branch-filter", compact=True)
        self._list = LineList(self._paint_branch, id="branches")

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(show.make_sanitized_content("Merge into which branch?", "b"))
            yield self._filter
            yield self._list
            yield KeyHintLine(KeyContext.PICK_TARGET)

    @on(Input.Changed)
    def _show_matching_branches(self) -> None:
        text = self._filter.value.strip()
        matches = [branch for branch in self._branches if text.lower() in branch.lower()]
        self._list.set_line_keys(sorted(matches, key=lambda branch: branch != text))
        self._list.action_first()

    def on_mount(self) -> None:
        self._show_matching_branches()

    def _paint_branch(self, branch: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        return StyledTextSpan("▌ " if selected else "  ", "bar"), StyledTextSpan(
            show.fit_to_width(show.sanitize(branch), width - 2)
        )

    def action_up(self) -> None:
        self._list.move_by_lines(-1)

    def action_down(self) -> None:
        self._list.move_by_lines(1)

    @on(Input.Submitted)
    @on(LineList.Opened)
    def action_accept(self) -> None:
        self.dismiss(self._list.selected_key or self._filter.value.strip())

    def action_back(self) -> None:
        self.dismiss("")
