"""A dialog for giving an agent a custom name and a one-line note. The name is shown instead of its title."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Input

from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.status_lines import KeyHintLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.window_state import MachineState

_HEADING = "[b]Name[/] [$second]for $name; it replaces the title[/]"


class NameAndNoteDialog(Dialog[None]):
    """Edits an agent's custom name and note, and saves both on Enter. `agent_key` identifies the agent in the list."""

    KEY_CONTEXT = KeyContext.RENAME
    DEFAULT_CSS = """
    NameAndNoteDialog TextField#name, NameAndNoteDialog TextField#note {
        background: $foreground 10%;
        margin: 0 0 1 0;
    }
    """

    def __init__(self, machine_state: MachineState, agent_key: str, agent_name: str) -> None:
        super().__init__(machine_state)
        self._agent_key = agent_key
        self._agent_name = agent_name

    def compose(self) -> ComposeResult:
        key = self.machine_state.prefix_key_with_machine(self._agent_key)
        entry = self.machine_state.find_agent_list_entry(key)
        mark = entry.mark if entry else self.dashboard.marks.get_agent_annotations(key)
        heading = show.fill_markup_template(_HEADING, name=self._agent_name)
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(heading)
            yield TextField(show.sanitize(mark.name), "Leave empty for the default", id="name", compact=True)
            yield show.SanitizedTextWidget(Content.styled("Note", "b"))
            yield TextField(show.sanitize(mark.note), "Text or #tags", id="note", compact=True, select_on_focus=False)
            yield KeyHintLine(KeyContext.RENAME)

    def action_next_field(self) -> None:
        self.focus_next()

    @on(Input.Submitted)
    def action_accept(self) -> None:
        name = self.get_cached_child("name", TextField).value.strip()
        note = self.get_cached_child("note", TextField).value.strip()
        self.machine_state.update_agent_marks(self._agent_key, name=name, note=note)
        self.dismiss()
