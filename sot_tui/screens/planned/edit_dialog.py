"""Edits a planned task's text and start condition. The text is a draft until the engine has stored it."""

from textual import work
from textual.containers import Vertical
lazy from textual.app import ComposeResult

from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.engine.client import ChangeTask, PromptTarget
from sot_tui.fleet.planned.conditions import format_condition, parse_condition
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.planned.when_field import WhenField
from sot_tui.screens.prompts.box import PromptBox
from sot_tui.screens.text_box.attaching import Destination
from sot_tui.screens.text_box.field_draft import FieldDraft, note_restored
from sot_tui.screens.widgets.field import build_form_row
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.screens.mail.drafts import Draft
lazy from sot_tui.screens.window_state import MachineState


class EditTaskDialog(Dialog[None]):
    """A prompt box with the task's text, above a field for its start condition.

    The dialog cannot be closed during a save. If the save fails, the box reopens with the error and the user's text.
    """

    KEY_CONTEXT = KeyContext.EDIT_PROMPT
    AUTO_FOCUS = ""

    def __init__(self, machine_state: MachineState, task: PlannedTask) -> None:
        super().__init__(machine_state)
        self._planned = task
        self._is_saving = False
        self._shown_when = show.sanitize(format_condition(task.when, machine_state.dashboard.now()))
        self._when_draft = FieldDraft.open(
            machine_state, "start-when", task.id, about=f"Start of {task.listed_as}", suggestion=self._shown_when
        )
        self._when = WhenField(self._when_draft.text, lambda: machine_state, self._leave_condition)
        self._box = PromptBox(machine_state, self.KEY_CONTEXT, self._submit, self._close_unless_saving)
        self._box.field.next_field = self._when.field

    def compose(self) -> ComposeResult:
        title = note_restored(f"Edit {self._planned.listed_as}", self._when_draft)
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(show.make_sanitized_content(title, "b"))
            yield self._box
            yield build_form_row("when", self._when)
            yield KeyHintLine(self.KEY_CONTEXT)

    def on_mount(self) -> None:
        task = self._planned
        state = self.machine_state
        draft = state.dashboard.drafts.get_or_create_queued_prompt_edit(
            task.prompt_id, state.prefix_key_with_machine(task.id), show.sanitize_for_editing(task.text)
        )
        draft.about = f"Task of {task.listed_as}"
        self._when.field.keep_as(self._when_draft)
        self._box.open(draft)
        self._box.set_border_title_and_hint("Task", "tab: when to start")

    def on_unmount(self) -> None:
        draft = self._box.draft
        if draft:
            draft.is_editing = False
            self.dashboard.drafts.sync_later(draft)

    async def action_act(self, name: str, key: str = "") -> None:
        """Pass every action to the text box, also while the condition has the focus."""
        del key
        self._box.run_edit_or_submit_action(name)

    def _leave_condition(self, key: str) -> None:
        if key == "enter":
            self._box.run_edit_or_submit_action("send")
        else:
            self.set_focus(self._box.field)

    def _close_unless_saving(self) -> None:
        if self.is_open and not self._is_saving:
            self.dismiss()

    def _submit(self, draft: Draft) -> None:
        self._is_saving = True
        self._save(draft, self._when.read_text())

    @work(group=OPENING, exit_on_error=False)
    async def _save(self, draft: Draft, typed: str) -> None:
        """Send the edited text and the `typed` condition to the engine, and close the dialog if it accepts them."""
        state = self.machine_state
        task = self._planned
        await state.dashboard.drafts.save(draft)
        try:
            # None keeps the stored condition, so a condition that the user did not edit is not parsed again.
            when = None if typed == self._shown_when else parse_condition(typed, state.dashboard.now())
            await Destination(state.client, PromptTarget("", task.agent, task.root)).upload(draft.text)
            outcome = await state.client.run_command(ChangeTask(task.id, "" if draft.is_empty else draft.text, when))
            error = "" if outcome.succeeded else outcome.message
        except (UsageError, RefusedError) as refused:
            error = refused.message
        if error:
            self._box.open(draft)
            self._box.show_error(f"Not saved: {error}")
            self._is_saving = False
        else:
            await state.dashboard.drafts.delete(draft)
            self._when_draft.discard()
            state.show_success("Saved the task")
            self.dismiss()
