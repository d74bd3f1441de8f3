"""The text box for writing a prompt, which saves its draft as the user types, and the dialog for scheduling it."""

from collections.abc import Callable

from textual import on, work
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Input, TextArea
lazy from textual.app import ComposeResult
lazy from textual.timer import Timer

from sot_tui.base.errors import UsageError
from sot_tui.fleet.planned.conditions import EXAMPLES, StartCondition, format_condition, parse_condition
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.mail import editor
from sot_tui.screens.mail.drafts import AUTOSAVE_SECS, Draft
from sot_tui.screens.prompts.recipients import find_destination
from sot_tui.screens.text_box.field_draft import FieldDraft
from sot_tui.screens.text_box.prompt_field import PromptField
from sot_tui.screens.text_box.sanitized import PASTE_LIMIT
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.screens.text_box.attaching import Destination
lazy from sot_tui.screens.window_state import MachineState


class PromptBox(Vertical):
    """A prompt editor, hidden until `open` is called.

    It calls `submit` with the draft when the user presses Enter, and `changed` when it is hidden or rescheduled.
    """

    DEFAULT_CSS = """
    PromptBox { height: auto; display: none; }
    PromptBox #prompt-note { height: auto; max-height: 4; padding: 0 1; }
    PromptBox #prompt-text, PromptBox #prompt-text:focus {
        height: auto; max-height: 10; padding: 0 1; scrollbar-size-vertical: 1;
        border: round $primary; background: $background;
        border-title-color: $foreground; border-subtitle-color: $second;
    }
    Screen.-low PromptBox #prompt-text, Screen.-low PromptBox #prompt-text:focus { max-height: 6; }
    """

    def __init__(
        self,
        machine_state: MachineState,
        where: KeyContext,
        submit: Callable[[Draft], None],
        changed: Callable[[], None],
    ) -> None:
        super().__init__()
        self._machine_state = machine_state
        self._on_submit = submit
        self._on_change = changed
        self.draft: Draft | None = None
        self.field = PromptField(where, self._list_destinations, id="prompt-text")
        self._note = show.SanitizedTextWidget(id="prompt-note")
        self._save_timer: Timer | None = None
        self._labels = ("", "")
        self._error = ""
        self._warning = ""

    def compose(self) -> ComposeResult:
        yield self._note
        yield self.field

    def open(self, draft: Draft) -> None:
        """Show a draft and take the focus at once, so that the very next key is typed into it."""
        self.close()
        self.draft = draft
        draft.is_editing = True
        self.display = True
        draft.close_box = self._close_without_saving
        self.field.set_text(draft.text)
        self.show_error(draft.send_error)
        self.screen.set_focus(self.field, scroll_visible=False)

    def close(self) -> None:
        """Hide the box and save the draft, or delete the draft if it is empty."""
        draft = self._hide_and_take_draft()
        if draft:
            self._machine_state.dashboard.drafts.sync_later(draft)
            self._on_change()

    def set_border_title_and_hint(self, title: str, hint: str = "") -> None:
        """Set the title and the hint on the box's border."""
        if self._labels != (title, hint):
            self._labels = (title, hint)
            self.field.border_title = show.make_sanitized_content(title)
            self.field.border_subtitle = show.make_sanitized_content(hint) or None

    def show_error(self, error: str) -> None:
        """Show an error above the field. An empty string hides the error line."""
        self._error = error
        self._show_error_or_warning()

    def show_warning(self, warning: str) -> None:
        """Show a warning above the text field, unless an error is shown there. An empty string removes the warning."""
        if warning != self._warning:
            self._warning = warning
            self._show_error_or_warning()

    @on(PromptField.WarningChanged)
    def _show_error_or_warning(self) -> None:
        notes = []
        if self.field.warning:
            notes.append((self.field.warning, "b $warning"))
        if self._error:
            notes.append((self._error, "b $error"))
        elif self._warning:
            notes.append((self._warning, "b $warning"))
        self._note.display = bool(notes)
        self._note.set_content(
            Content("\n").join(
                show.make_sanitized_content(line, style) for text, style in notes for line in text.split("\n")
            )
        )

    def run_edit_or_submit_action(self, action: str) -> None:
        """Run an action of the field, `open_editor` or `back`. Any other name submits the prompt."""
        if self.field.start_own_action(action):
            return
        if action == "open_editor":
            self._edit_in_external_editor()
        elif action == "send_when":
            self._ask_when_to_send()
        elif action == "back":
            self.close()
        elif not self.field.text.strip():
            self._machine_state.show_error("The prompt is empty")
        elif self.field.has_references:
            self._submit_unless_warned()
        else:
            self._submit()

    @work(group=OPENING, exit_on_error=False)
    async def _submit_unless_warned(self) -> None:
        draft = self.draft
        if await self.field.confirm_sending() and draft is self.draft:
            self._submit()

    def _ask_when_to_send(self) -> None:
        draft = self.draft
        if draft is None:
            return

        def set_condition(when: StartCondition | None) -> None:
            if when is not None:
                draft.when = when
                self._save_draft()
                self._on_change()

        self.app.push_screen(SendWhenDialog(self._machine_state, draft.when, " ".join(draft.recipients)), set_condition)

    def _submit(self) -> None:
        draft = self._hide_and_take_draft()
        if draft:
            self._on_submit(draft)
            self._on_change()

    def _close_without_saving(self) -> None:
        self._hide_and_take_draft()
        self._on_change()

    def _hide_and_take_draft(self) -> Draft | None:
        draft = self.draft
        self.draft = None
        if draft is not None:
            draft.text = self.field.text
            draft.is_editing = False
            self.display = False
            draft.close_box = None
        return draft

    def _list_destinations(self) -> list[Destination]:
        recipients = self.draft.recipients if self.draft else ()
        return list(filter(None, (find_destination(self._machine_state, recipient) for recipient in recipients)))

    @on(PromptField.Attached)
    def _show_attachment_error(self, event: PromptField.Attached) -> None:
        self.show_error(event.error)

    @on(PromptField.Acted)
    def _handle_field_action(self, event: PromptField.Acted) -> None:
        event.stop()
        self.run_edit_or_submit_action(event.action)

    @on(PromptField.Cut)
    def _warn_paste_truncated(self) -> None:
        self.show_error(f"Only the first {PASTE_LIMIT:,} characters were pasted")

    @on(TextArea.Changed)
    def _handle_text_change(self, event: TextArea.Changed) -> None:
        event.stop()
        if self.draft is not None:
            self.draft.text = self.field.text
            if self._save_timer is not None:
                self._save_timer.stop()
            self._save_timer = self.set_timer(AUTOSAVE_SECS, self._save_draft)

    def _save_draft(self) -> None:
        if self.draft is not None:
            self.app.run_worker(
                self._machine_state.dashboard.drafts.save(self.draft), group="keep", exit_on_error=False
            )

    @work(group="editor", exclusive=True, exit_on_error=False)
    async def _edit_in_external_editor(self) -> None:
        draft = self.draft
        text, error = await editor.edit_text(self.app, self._machine_state, self.field.text)
        if draft is self.draft:
            self.field.set_text(text)
            self.show_error(error)
        elif draft is not None:  # the box was closed meanwhile, and the edit must not be lost
            draft.text = text
            await self._machine_state.dashboard.drafts.save(draft)


class SendWhenDialog(Dialog[StartCondition | None]):
    """Asks when a prompt should be sent. The result is the condition, or None if the user went back."""

    KEY_CONTEXT = KeyContext.SEND_WHEN
    DEFAULT_CSS = """
    SendWhenDialog TextField#when { background: $foreground 10%; }
    SendWhenDialog #when-note { height: auto; margin-bottom: 1; }
    """

    def __init__(self, machine_state: MachineState, current: StartCondition, owner: str) -> None:
        """`owner` identifies the prompt, for the draft of what is typed here."""
        super().__init__(machine_state)
        self._current = current
        self._text = show.sanitize(format_condition(current, machine_state.now())) if current.kind else ""
        self._draft = FieldDraft.open(
            machine_state,
            "send-when",
            owner,
            about="When to send a prompt",
            suggestion=self._text,
        )

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.make_text_line("When shall the prompt be sent?", "b")
            yield TextField(placeholder="now", id="when", compact=True).keep_as(self._draft)
            yield show.make_text_line(EXAMPLES, "$second", id="when-note")
            yield KeyHintLine(KeyContext.SEND_WHEN)

    @on(Input.Submitted)
    def action_accept(self) -> None:
        text = self.get_cached_child("when", TextField).value
        try:
            # Unchanged text keeps its condition, instead of being parsed again at a later time.
            self.dismiss(self._current if text == self._text else parse_condition(text, self.machine_state.now()))
        except UsageError as error:
            self.set_widget_line("when-note", error.message, "$error")
        else:
            self._draft.discard()
