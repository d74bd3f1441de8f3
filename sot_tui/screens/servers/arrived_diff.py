"""The diff of what has arrived from a server, in the review's widgets. It can only be read."""

from textual import on, work
from textual.containers import Vertical
lazy from textual.app import ComposeResult

from sot_tui.base.errors import UnreadableError
from sot_tui.engine.client import ReadFileLinesForDiff
from sot_tui.git import diff
from sot_tui.screens import actions, show
from sot_tui.screens.actions import KeyContext, UserAction
from sot_tui.screens.base_screen import OPENING, WIDE_FROM, BaseScreen
from sot_tui.screens.reviews.diff_view import HEADER_ROW, DiffView
from sot_tui.screens.reviews.file_list import ChangedFileList
from sot_tui.screens.reviews.navigation import DiffSearchBar
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine
lazy from sot_tui.command_types.arrival_values import Arrival
lazy from sot_tui.screens.window_state import MachineState

_ACTIONS = frozenset({"back", "fold", "next_change", "previous_change", "search", "to_diff", "to_files"})
_SIDEBAR_CELLS = 32
"""As in the review's style sheet, whose ids the widgets have."""


def parse_arrived_diff(arrival: Arrival) -> dict[str, list[diff.DiffLine]]:
    """Return each file's lines by its path. Blocks. Raises UnreadableError."""
    too_long = diff.DiffLine(diff.NOTE, f"Too long. Run: {arrival.diff_command}")
    rows = {}
    for entry in arrival.files:
        file, patches = entry.file, entry.patches
        is_left_out = not patches and (file.added or file.removed)
        rows[file.path] = [too_long] if is_left_out else diff.parse_patches(file, patches)
    return rows


class ArrivedDiffView(BaseScreen[None]):
    """`machine_state` is this machine's, which has the project `project`. No file is folded at first."""

    KEY_CONTEXT = KeyContext.CHANGES
    HIDES_UNAVAILABLE_KEYS = True
    AUTO_FOCUS = "#diff"
    DEFAULT_CSS = """
    ArrivedDiffView { background: $background; layout: vertical; }
    """

    def __init__(
        self,
        machine_state: MachineState,
        project: str,
        heading: str,
        arrival: Arrival,
        rows: dict[str, list[diff.DiffLine]],
    ) -> None:
        super().__init__(machine_state)
        self._project = project
        self._heading = heading
        self._arrival = arrival
        self._files = ChangedFileList()
        self._diff = DiffView(self._load_file_lines, lambda _comment, _width: [])
        self._diff.files = tuple(entry.file for entry in arrival.files)
        self._diff.rows = rows
        self._diff.labels = {path: f"can run code: {kind}" for path, kind in arrival.runnable}
        self._search = DiffSearchBar(self._diff, self._go_to_row)

    def compose(self) -> ComposeResult:
        yield show.SanitizedTextWidget(id="changes-title")
        code = show.NonPaintingContainer(self._diff, id="changes-code")
        yield show.NonPaintingContainer(
            Vertical(self._files, id="changes-side"), show.NonPaintingContainer(code, self._search), id="changes"
        )
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(self.KEY_CONTEXT)

    def on_mount(self) -> None:
        self.set_widget_line("changes-title", self._heading, "b")
        self._files.show_files(self._arrival.files)
        self._lay_out()

    def on_resize(self) -> None:
        self._lay_out()

    @property
    def _has_sidebar(self) -> bool:
        return self.app.size.width >= WIDE_FROM

    def _lay_out(self) -> None:
        self.get_cached_child("changes-side", Vertical).display = self._has_sidebar
        if not self._has_sidebar and self.focused is self._files:
            self.action_to_diff()
        self._diff.wrap_code(self.app.size.width - (_SIDEBAR_CELLS if self._has_sidebar else 0))
        self._diff.insert_comments_under_lines([])
        self.update_key_hint_line()

    async def _load_file_lines(self, blob: str, start: int, count: int) -> tuple[str, ...]:
        result = await self.machine_state.client.run_command(ReadFileLinesForDiff(self._project, blob, start, count))
        if result.error:
            raise UnreadableError(result.error)
        return result.lines

    def _go_to_row(self, file: int, row: int) -> None:
        path = self._diff.files[file].path
        if row != HEADER_ROW and path in self._diff.collapsed:
            self._diff.collapsed.remove(path)
            self._lay_out()
        self._diff.move_cursor(self._diff.find_screen_row_of_diff_line(file, row), self._diff.size.height // 3)

    @on(LineList.Moved, "#diff")
    def _sync_sidebar_to_cursor(self) -> None:
        if self._diff.screen_row_at_cursor and self.focused is not self._files:
            self._files.select_key(f"file:{self._diff.screen_row_at_cursor.file}")

    @on(LineList.Moved, "#files")
    def _scroll_to_sidebar_selection(self, event: LineList.Moved) -> None:
        if self.focused is self._files:
            file = int(event.key.partition(":")[2])
            self._diff.move_cursor(self._diff.find_screen_row_of_diff_line(file, HEADER_ROW), above=0)

    # -- actions -------------------------------------------------------------------------------------------------------

    def list_actions(self) -> list[UserAction]:
        return [action for action in actions.actions_for_context(self.KEY_CONTEXT) if action.name in _ACTIONS]

    def describe_context(self) -> str:
        return "in the work that has arrived from a server"

    def explain_why_action_unavailable(self, name: str) -> str:
        if name not in _ACTIONS:
            return f"These changes can only be read. Press {actions.key_label_for('back', self.KEY_CONTEXT)} to go back"
        if name == "to_files" and not self._has_sidebar:
            return "The window is too narrow for the list of files"
        return ""

    def get_text_field_key_context(self) -> KeyContext | None:
        return KeyContext.SEARCH if self.focused is self._search.field else None

    def action_typed(self, name: str) -> None:
        if name == "back":
            self._search.close()
        else:
            self._search.go_to_next_match(1 if name == "next_match" else -1)

    def action_back(self) -> None:
        if self._search.display:
            self._search.close()
        else:
            self.dismiss()

    def action_search(self) -> None:
        self._search.open()

    def action_to_files(self) -> None:
        self.set_focus(self._files)

    def action_to_diff(self) -> None:
        self.set_focus(self._diff)

    def action_next_change(self, direction: int = 1) -> None:
        self.action_to_diff()
        if self._search.display:
            self._search.go_to_next_match(direction)
        elif not self._diff.jump_to_change(direction):
            self.machine_state.show_success(f"That was the {'last' if direction > 0 else 'first'} change")

    def action_previous_change(self) -> None:
        self.action_next_change(-1)

    @work(group=OPENING, exit_on_error=False)
    async def action_fold(self) -> None:
        """Fold or unfold a file, or show the unchanged lines under the cursor."""
        spot = self._diff.screen_row_at_cursor
        if spot is None or self.focused is self._files:
            self.action_to_diff()
            return
        file = self._diff.files[spot.file]
        row = self._diff.get_diff_line_for_screen_row(spot)
        if spot.row == HEADER_ROW:
            self._diff.collapsed ^= {file.path}
        elif row and row.sign == diff.FOLD:
            try:
                hidden = await self._load_file_lines(file.blobs[1], row.new - 1, row.hidden_count)
            except UnreadableError as error:
                self.machine_state.show_error(f"Those lines could not be read: {error.message}")
                return
            self._diff.rows[file.path][spot.row : spot.row + 1] = diff.expand_collapsed_lines(row, hidden)
        self._lay_out()
