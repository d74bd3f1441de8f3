"""A dialog for answering an agent's request with free text. The text is a draft until it is sent."""

import re

from textual import on
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Input
lazy from textual.app import ComposeResult

from sot_tui.agents.channels.request_form import PERMISSION
from sot_tui.engine.client import UNSENT_PROMPT
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.answers import sending
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.prompts.recipients import make_draft_for_agent
from sot_tui.screens.text_box.field_draft import FieldDraft
from sot_tui.screens.widgets.field import TextField
from sot_tui.screens.widgets.status_lines import KeyHintLine, list_actions_for_key_hints
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.answers.questions import AgentQuestion
lazy from sot_tui.screens.window_state import MachineState


class TextAnswerDialog(Dialog[bool]):
    """A dialog for typing a one-line answer to an agent's request. Its result is whether the answer was sent."""

    KEY_CONTEXT = KeyContext.ANSWER
    AUTO_FOCUS = "#own-text"

    def __init__(self, machine_state: MachineState, line: AgentListEntry, question: AgentQuestion) -> None:
        super().__init__(machine_state)
        self._line = line
        self._question = question
        self._request = question.request
        # The request may be gone when the user returns, so the draft can also be sent as a prompt.
        slot = f"{UNSENT_PROMPT}answer-{question.request.id}"
        self._draft = FieldDraft(self.dashboard.drafts, make_draft_for_agent(line, slot, f"Answer for {line.caption}"))
        self._is_sending = False

    def compose(self) -> ComposeResult:
        request = self._request
        options = [f"{number}  {label}" for number, label in enumerate(request.options, 1) if request.is_multi_select]
        meaning = "Numbers like 1,3, or your own words" if request.is_multi_select else request.free_text_meaning
        with Vertical(id="own"):
            yield show.make_text_line(f"{self._line.caption}: {request.title}", "b", id="own-question")
            yield show.SanitizedTextWidget(
                Content("\n").join(map(show.make_sanitized_content, (*options, f"{meaning}:"))), id="own-meaning"
            )
            yield TextField(id="own-text", compact=True, select_on_focus=False).keep_as(self._draft)
            yield show.SanitizedTextWidget(id="own-fault")
            yield KeyHintLine(KeyContext.ANSWER)

    def on_mount(self) -> None:
        """For a permission request, label the send key "refuse and send", because a text answer denies the request."""
        if self._request.kind == PERMISSION:
            self.get_cached_child("keys", KeyHintLine).show_hints(
                action.replace(label="refuse and send") if action.name == "send" else action
                for action in list_actions_for_key_hints(KeyContext.ANSWER)
            )

    @on(Input.Submitted)
    def action_send(self) -> None:
        """Send the answer. The app owns the worker, so closing this dialog does not cancel it."""
        text = self.get_cached_child("own-text", Input).value.strip()
        if text and not self._is_sending:
            self._is_sending = True
            self.app.run_worker(self._send_answer(text), exit_on_error=False)

    async def _send_answer(self, text: str) -> None:
        machine_state = self.machine_state
        by_number = self._request.is_multi_select and re.fullmatch(r"[1-9]([, ]+[1-9])*", text) is not None
        keys = tuple(filter(str.isdecimal, text)) if by_number else ()
        try:
            outcome = await sending.send_answer(machine_state, self._line, self._question, keys, "" if keys else text)
        finally:
            self._is_sending = False
        if outcome.succeeded:
            self._draft.discard()
            machine_state.show_command_result(outcome)
            if self.is_active:
                self.dismiss(result=True)
            return
        self._draft.mark_failed(outcome.message)
        error = f"{outcome.message.removesuffix('.')}. Your text is in the drafts ({key_label_for('drafts')})"
        if self.is_open:
            self.set_widget_line("own-fault", error, "$error")
            self.update_status_lines()  # the top bar counts the new draft
        else:
            machine_state.show_error(error)

    def action_back(self) -> None:
        self.dismiss(result=False)
