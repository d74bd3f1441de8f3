"""A dialog for giving an agent a custom name and a one-line note. The name is shown instead of its title."""

from textual import on
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Input
lazy from textual.app import ComposeResult

from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.text_box.field_draft import FieldDraft, note_restored
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.screens.window_state import MachineState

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
        key = machine_state.prefix_key_with_machine(agent_key)
        entry = machine_state.find_agent_list_entry(key)
        mark = entry.mark if entry else self.dashboard.marks.get_agent_annotations(key)
        self._name_draft = self._open_draft("name", mark.name)
        self._note_draft = self._open_draft("note", mark.note)

    def _open_draft(self, field: str, saved: str) -> FieldDraft:
        about = f"{field.capitalize()} for {self._agent_name}"
        return FieldDraft.open(self.machine_state, field, self._agent_key, about=about, suggestion=show.sanitize(saved))

    def compose(self) -> ComposeResult:
        heading = show.fill_markup_template(note_restored(_HEADING, self._name_draft), name=self._agent_name)
        name = TextField(placeholder="Leave empty for the default", id="name", compact=True)
        note = TextField(placeholder="Text or #tags", id="note", compact=True, select_on_focus=False)
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(heading)
            yield name.keep_as(self._name_draft)
            yield show.SanitizedTextWidget(Content.styled(note_restored("Note", self._note_draft), "b"))
            yield note.keep_as(self._note_draft)
            yield KeyHintLine(KeyContext.RENAME)

    def action_next_field(self) -> None:
        self.focus_next()

    @on(Input.Submitted)
    def action_accept(self) -> None:
        name = self.get_cached_child("name", TextField).value.strip()
        note = self.get_cached_child("note", TextField).value.strip()
        self.machine_state.update_agent_marks(self._agent_key, name=name, note=note)
        self._name_draft.discard()
        self._note_draft.discard()
        self.dismiss()
