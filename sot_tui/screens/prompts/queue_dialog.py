"""The dialog for an agent's prompt queue: edit, reorder or remove prompts, and pause or resume the queue."""

from textual import on, work
from textual.containers import Vertical
lazy from textual.app import ComposeResult

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import (
    CommandOutcome,
    EditPrompt,
    RemovePrompt,
    ReorderQueuedPrompt,
    ReschedulePrompt,
    SetPromptQueuePaused,
)
from sot_tui.fleet.planned.conditions import format_condition
from sot_tui.fleet.values.prompts import NO_QUEUE, PromptQueue, QueuedPrompt
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, UserAction, key_label_for
from sot_tui.screens.base_screen import OPENING, Dialog
from sot_tui.screens.dialogs.confirm import ConfirmDialog, Dangerous
from sot_tui.screens.prompts import bar
from sot_tui.screens.prompts.box import PromptBox, SendWhenDialog
from sot_tui.screens.prompts.recipients import find_destination, find_recipient_entry
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.mail.drafts import Draft
lazy from sot_tui.screens.window_state import MachineState

_CHANGES_PROMPT = frozenset({"edit", "move_up", "move_down", "delete", "send_when"})


class PromptQueueDialog(Dialog[None]):
    """A dialog for managing one agent's prompt queue, identified by `target`.

    It stays open when the queue becomes empty, so that keys meant for it do not reach the agent list.
    """

    KEY_CONTEXT = KeyContext.QUEUE
    HIDES_UNAVAILABLE_KEYS = True
    AUTO_FOCUS = "#queued"
    DEFAULT_CSS = """
    PromptQueueDialog > Vertical.frame { height: 22; }
    PromptQueueDialog #queue-title { height: 1; text-wrap: nowrap; text-overflow: ellipsis; }
    PromptQueueDialog #queue-state { height: auto; max-height: 3; margin-bottom: 1; }
    PromptQueueDialog #queued { height: 1fr; }
    PromptQueueDialog #queued-text { height: 1fr; border-top: solid $foreground 20%; }
    PromptQueueDialog #message { padding: 0; }
    """

    def __init__(self, machine_state: MachineState, line: AgentListEntry) -> None:
        super().__init__(machine_state)
        self._target = line.agent.queue_key
        self._agent_name = line.caption
        self._list = LineList(self._paint_entry, id="queued")
        self._preview = TextViewer(id="queued-text")
        self._box = PromptBox(
            machine_state, KeyContext.EDIT_PROMPT, self._save_edited_prompt_in_background, self._handle_editor_closed
        )
        self._edited_id = ""
        self._previewed = ""

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.make_text_line(f"Queue of {self._agent_name}", "b", id="queue-title")
            yield show.SanitizedTextWidget(id="queue-state")
            yield self._list
            yield self._preview
            yield self._box
            yield StatusMessageLine(self.machine_state)
            yield KeyHintLine(KeyContext.QUEUE)

    # -- display -------------------------------------------------------------------------------------------------------

    @property
    def _prompt_queue(self) -> PromptQueue:
        return self.machine_state.fleet.queues.get(self._target, NO_QUEUE)

    @property
    def _selected_index(self) -> int | None:
        """The index of the selected prompt in the queue."""
        return next(
            (at for at, prompt in enumerate(self._prompt_queue.prompts) if prompt.id == self._list.selected_key), None
        )

    def _selected_prompt(self) -> QueuedPrompt:
        return self._prompt_queue.prompts[self._selected_index or 0]

    def refresh_from_agent_snapshot(self) -> None:
        """Redraw the queue, and warn in the editor if its prompt is being sent or has left the queue."""
        if not self._list.is_attached:
            return
        queue = self._prompt_queue
        default_status = "One is sent after each finished turn" if queue.prompts else "Nothing is queued"
        self.set_widget_line(
            "queue-state",
            bar.explain_why_prompt_queue_is_waiting(queue, self.machine_state.now()) or default_status,
            "b" if queue.pause_reason else "$second",
        )
        self._list.set_line_keys([prompt.id for prompt in queue.prompts])
        self._list.repaint()
        self._show_preview()
        if self._box.draft:
            is_queued = any(prompt.id == self._edited_id and not prompt.is_sending for prompt in queue.prompts)
            self._box.set_border_title_and_hint("Edit prompt", "" if is_queued else "it has left the queue")
        self.update_key_hint_line()

    on_mount = refresh_from_agent_snapshot

    @on(LineList.Moved)
    def _show_preview(self) -> None:
        text = "" if self._selected_index is None else self._selected_prompt().text
        self._preview.display = not self._box.draft
        if text != self._previewed:
            self._previewed = text
            self._preview.show_text(text)

    def _paint_entry(self, prompt_id: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        """Return a prompt's row: its number, its text on one line, and its send condition or "sending"."""
        for number, prompt in enumerate(self._prompt_queue.prompts, 1):
            if prompt.id == prompt_id:
                head = f"{number:>2}  "
                tail = " sending " if prompt.is_sending else " "
                if prompt.when.kind:
                    tail = f" {show.sanitize(format_condition(prompt.when, self.machine_state.now()))[: width // 2]} "
                text = show.sanitize(" ".join(prompt.text[: 4 * width].split()))
                return (
                    StyledTextSpan("▌" if selected else " ", "bar"),
                    StyledTextSpan(head, "dim"),
                    StyledTextSpan(show.fit_to_width(text, width - 1 - len(head + tail))),
                    StyledTextSpan(tail, "dim"),
                )
        return ()

    def get_text_field_key_context(self) -> KeyContext | None:
        """Return which key bindings apply while typing: those of the prompt editor, while a prompt is being edited."""
        return KeyContext.EDIT_PROMPT if self._box.draft else None

    def get_key_hint_label(self, action: UserAction) -> str:
        """Label the pause key "resume" while the queue is paused."""
        return "resume" if action.name == "pause" and self._prompt_queue.pause_reason else action.label

    def explain_why_action_unavailable(self, name: str) -> str:
        reason = super().explain_why_action_unavailable(name)
        if reason or name in {"back", "help"}:
            return reason
        if self._selected_index is None:
            return "Nothing is queued"
        if name in _CHANGES_PROMPT and self._selected_prompt().is_sending:
            return "This prompt is being sent"
        if name == "move_up" and self._selected_index == 0:
            return "It is already the first"
        if name == "move_down" and self._selected_index == len(self._prompt_queue.prompts) - 1:
            return "It is already the last"
        return ""

    def should_show_key_hint(self, name: str) -> bool:
        """Return whether to show the key hint for an action.

        "Move up" and "move down" are shown even when the prompt is already first or last. Otherwise the clickable hints
        would shift under the mouse pointer while the user moves a prompt.
        """
        if name in {"move_up", "move_down"}:
            return len(self._prompt_queue.prompts) > 1 and super().should_show_key_hint("edit")
        return super().should_show_key_hint(name)

    # -- editing -----------------------------------------------------------------------------------------------------

    @on(LineList.Opened)
    async def _handle_double_click(self) -> None:
        await self.action_act("edit")

    def action_edit(self) -> None:
        """Open the selected prompt for editing. The new text is kept as a draft until the queue has been updated."""
        prompt = self._selected_prompt()
        draft = self.dashboard.drafts.get_or_create_queued_prompt_edit(
            prompt.id, self.machine_state.prefix_key_with_machine(self._target), show.sanitize_for_editing(prompt.text)
        )
        draft.about = f"Prompt for {self._agent_name}"
        self._box.open(draft)
        self._edited_id = prompt.id
        self.refresh_from_agent_snapshot()

    def action_typed(self, name: str) -> None:
        """Run a prompt box action when its key hint is clicked."""
        self._box.run_edit_or_submit_action(name)

    def on_descendant_focus(self) -> None:
        """Stop editing when the user clicks outside the prompt box."""
        if self.focused is self._list:
            self._box.close()

    def on_unmount(self) -> None:
        """Save an unfinished edit as a draft, however the dialog was closed."""
        draft = self._box.draft
        if draft:
            draft.is_editing = False
            self.dashboard.drafts.sync_later(draft)

    def _handle_editor_closed(self) -> None:
        self.set_focus(self._list)
        self.refresh_from_agent_snapshot()

    def _save_edited_prompt_in_background(self, draft: Draft) -> None:
        self.app.run_worker(self._save_edit(self._edited_id, draft), group=OPENING, exit_on_error=False)

    async def _save_edit(self, prompt_id: str, draft: Draft) -> None:
        """Store an edit in the queue. The draft survives if that fails, and an emptied draft changes nothing."""
        machine_state = self.machine_state
        if not draft.is_empty:
            await machine_state.dashboard.drafts.save(draft)
            try:
                destination = find_destination(machine_state, draft.recipients[0])
                if destination:
                    await destination.upload(draft.text)
                outcome = await machine_state.client.run_command(EditPrompt(prompt_id, draft.text))
            except RefusedError as refused:
                outcome = CommandOutcome.failure(refused.message)
            if not outcome.succeeded:
                draft.send_error = f"Your edit was not saved: {outcome.reason}"
                await machine_state.dashboard.drafts.save(draft)
                machine_state.show_error(
                    f"{draft.send_error.rstrip('.')}. It is kept in the drafts ({key_label_for('drafts')})"
                )
                return
            machine_state.show_success("Saved the prompt")
        await machine_state.dashboard.drafts.delete(draft)

    # -- other actions -------------------------------------------------------------------------------------------------

    def action_move_up(self) -> None:
        self._move_prompt(self._selected_prompt().id, (self._selected_index or 0) - 1)

    def action_move_down(self) -> None:
        self._move_prompt(self._selected_prompt().id, (self._selected_index or 0) + 1)

    @work(group=OPENING, exit_on_error=False)
    async def _move_prompt(self, prompt_id: str, position: int) -> None:
        """Move a prompt within the queue.

        Later key presses wait until the new order is shown, so that they do not repeat the same move.
        """
        outcome = await self.machine_state.client.run_command(ReorderQueuedPrompt(prompt_id, position))
        if not outcome.succeeded:
            self.machine_state.show_command_result(outcome)

    def action_send_when(self) -> None:
        self._reschedule_prompt(self._selected_prompt())

    @work(group="when", exit_on_error=False)
    async def _reschedule_prompt(self, prompt: QueuedPrompt) -> None:
        when = await self.push_screen_and_await_result(SendWhenDialog(self.machine_state, prompt.when, prompt.id))
        if when is not None and not (when.kind and when == prompt.when):
            outcome = await self.machine_state.client.run_command(ReschedulePrompt(prompt.id, when))
            self.machine_state.show_command_result(outcome)

    def action_delete(self) -> None:
        """Remove the selected prompt, after confirmation."""
        self._confirm_and_remove_prompt(self._selected_prompt())

    @work(group="delete", exit_on_error=False)
    async def _confirm_and_remove_prompt(self, prompt: QueuedPrompt) -> None:
        lines = (("For", self._agent_name), ("Text", " ".join(prompt.text.split())))
        if await self.push_screen_and_await_result(
            ConfirmDialog(self.machine_state, "Remove this prompt from the queue?", lines, Dangerous("Remove"))
        ):
            await self.machine_state.run_and_report(RemovePrompt(prompt.id), "Removed the prompt")

    @work(group=OPENING, exit_on_error=False)
    async def action_pause(self) -> None:
        line = find_recipient_entry(self.machine_state, self._target)
        pause = not self._prompt_queue.pause_reason
        outcome = await self.machine_state.client.run_command(
            SetPromptQueuePaused(line.agent.id if line else self._target, pause)
        )
        self.machine_state.show_success_or_error(outcome, "Paused the queue" if pause else "Resumed the queue")

    def action_copy(self) -> None:
        self.copy_with_notice(show.sanitize_for_editing(self._selected_prompt().text), "the prompt")
