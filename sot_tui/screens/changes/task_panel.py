"""The top of the review: the task's title, the progress of the pass, and the task's result."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.containers import VerticalScroll
from textual.content import Content

from sot_tui.screens import show
from sot_tui.screens.list.accepted import is_accepted
from sot_tui.screens.list.headings import name_projects
from sot_tui.screens.results.view import TaskResultView

if TYPE_CHECKING:
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import WindowState

_WHOLE_ROWS = 2000


class TaskPanel(VerticalScroll, can_focus=False):
    """Takes a fifth of the window, or all of it on request. `heading` goes above it."""

    def __init__(self, machine: WindowState) -> None:
        self.heading, self._result = show.SanitizedTextWidget(id="changes-title"), TaskResultView(is_in_review=True)
        super().__init__(self._result, id="changes-result")
        self._machine = machine
        self.is_whole = False

    def toggle_whole(self) -> None:
        self.is_whole = self.can_focus = not self.is_whole
        self.set_class(self.is_whole, "whole")

    def show_task(self, line: AgentListEntry | None, progress: str) -> None:
        """Update it. A task that has left the list keeps its title."""
        self.display = self.is_whole or bool(line and line.has_result)
        if line is None:
            return
        machine, (width, height) = self._machine, self.app.size
        project = name_projects(machine.all_agents.entries.values()).get(line.project, "")
        right = "  " + " · ".join(filter(None, (project, progress)))
        title = "Accepted: " * is_accepted(machine, line) + show.sanitize(line.label.title or line.caption)
        title = show.fit_to_width(title, width - 2 - show.cell_width(right))
        self.heading.set_content(Content.assemble((title, "b"), (right, "$second")))
        if self.display:
            self._result.show_result(machine, line, width - 3, _WHOLE_ROWS if self.is_whole else max(2, height // 5))
