"""What stands above the diff: the task's title and result, the progress of the pass, and the lines about the diff."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.containers import VerticalScroll
from textual.content import Content

from sot_tui.base.git.status import GitStatus, sum_changed_files_and_lines
from sot_tui.screens import show
from sot_tui.screens.list.accepted import is_accepted
from sot_tui.screens.list.headings import name_projects
from sot_tui.screens.results.view import TaskResultView
from sot_tui.work import summary
from sot_tui.work.review.values import DiffRange

if TYPE_CHECKING:
    from collections.abc import Collection

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.changes.loading import LoadedDiff
    from sot_tui.screens.window_state import WindowState

_WHOLE_ROWS = 2000


def format_line_counts(loaded: LoadedDiff, cells: int) -> Content:
    """Return the numbers of files, and of lines added and removed, in this diff."""
    totals = sum_changed_files_and_lines(tuple(entry.file for entry in loaded.diff.files))
    plus, minus = summary.format_line_counts(totals.added, totals.removed)
    size = Content.assemble((f" {plus}", "$state-done"), (f" {minus:>3}", "$state-error"))
    return Content.styled(show.fit_to_width(show.pluralize(totals.files, "file"), cells - len(size)), "$faint") + size


def _get_base_branch_name(status: GitStatus) -> str:
    return status.base if status.ahead is not None else ""


def format_diff_range_tabs(status: GitStatus, selected: DiffRange, cells: int) -> list[tuple[Content, str]]:
    """Return the label and the click action of each of the three diff tabs."""
    base = _get_base_branch_name(status)
    names = ["Since I last looked", f"All since {base}" if base else "All", "Not committed"]
    if len("   ".join(names)) > cells:
        names[1] = "All"
    return [
        (
            show.make_sanitized_content(name, "b u" if at == selected.value else "$faint"),
            f"act('next_view', '{at + 1}')",
        )
        for at, name in enumerate(names)
    ]


def format_branch_status_line(loaded: LoadedDiff, viewed_marks: Collection[str], now: float) -> Content:
    """Return the branch and its distance from the base branch, the number of viewed files, and the diff's age."""
    status, files = loaded.status, loaded.diff.files
    viewed = sum(entry.fingerprint in viewed_marks for entry in files)
    parts = (
        status.branch,
        f"{viewed} of {len(files)} viewed" * bool(viewed),
        *summary.list_git_status_notes_for_display(status),
        *summary.describe_branch_status(status),
        f"updated {summary.format_age(status.at, now)}",
    )
    return show.make_sanitized_content(" · ".join(filter(None, parts)) if loaded.version.tree else "", "$faint")


def list_notices_above_diff(loaded: LoadedDiff, selected: DiffRange, seen_at: float, now: float) -> list[str]:
    """Return the sentence above the diff: what the diff leaves out or why it is empty."""
    status, note = loaded.status, loaded.diff.note
    if loaded.version.tree and not loaded.diff.files:
        base = _get_base_branch_name(status) if selected is not DiffRange.UNCOMMITTED else ""
        note = f"Nothing has changed since {base}" if base else "Everything is committed"
        if loaded.diff.is_since_seen:
            note = f"Nothing has changed since you last looked, {summary.format_age(seen_at, now)}"
    return [note] * bool(note)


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
