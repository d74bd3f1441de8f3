"""Shows the start of a task's page in the pane beside the list."""

from textual import work
from textual.content import Content

from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.results.page import PageRow, TaskPage, lay_out_page_for_screen
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState

_STYLES = {
    "dim": "$faint",
    "second": "$second",
    "added": "$state-done",
    "removed": "$state-error",
    "blocked": "$state-blocked",
    "literal": "$literal",
    "keyword": "$state-you",
    "strong": "bold",
    "italic": "italic",
    "underlined": "underline",
    "struck": "strike",
}


class TaskResultView(show.SanitizedTextWidget):
    """Shows as much of a task's page as fits. In place of the diff, it lists the files."""

    def __init__(self) -> None:
        super().__init__(id="result")
        self._shown: tuple[MachineState, AgentListEntry, int, int] | None = None
        self._page = TaskPage()

    def show_result(self, machine: MachineState, line: AgentListEntry, width: int, max_rows: int) -> None:
        self._shown = machine, line, width, max(1, max_rows)
        if self._page.start_reading(machine, line):
            self._read_page(machine, line, width)
        self._draw()

    @work(group="result", exclusive=True, exit_on_error=False)
    async def _read_page(self, machine: MachineState, line: AgentListEntry, width: int) -> None:
        await self._page.read(machine, line, width)
        self._draw()

    def _draw(self) -> None:
        """Draw the page with its review and files. If it is cut off, the last row names the key that shows the rest."""
        if self._shown is None:
            return
        machine, line, width, max_rows = self._shown
        parts = (*self._page.list_parts(machine, line), *self._page.list_closing_parts(machine, line))
        rows = lay_out_page_for_screen(parts, width, max_rows)[:-1]
        shown = [_convert_row(row) for row in rows[:max_rows]]
        if len(rows) > max_rows:
            shown[-1] = show.make_sanitized_content(f"{show.ELLIPSIS} {key_label_for('changes')} reads on", "$faint")
        self.set_content(Content("\n").join(shown))


def _convert_row(row: PageRow) -> Content:
    return Content.assemble(*((text, " ".join(_STYLES[name] for name in part.split())) for text, part in row))
