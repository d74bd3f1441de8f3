"""Shows a pull request's failed checks and comments as the prompt that the agent would get.

Other people wrote that text, so it is sent only when the user presses a key, after having scrolled to its end.
"""

import os

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content
from textual.widgets import Button
lazy from textual.app import ComposeResult

from sot_tui.engine.client import (
    CommandOutcome,
    MarkPullRequestFeedbackHandled,
    PullRequestFeedbackPreview,
    ReadPullRequestFeedback,
)
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.dialogs.yes_no import ConfirmationButton, YesNoDialog
from sot_tui.screens.merges import follow_up
from sot_tui.screens.pulls import jobs
from sot_tui.screens.pulls.paged_text import MustReadTextView
from sot_tui.screens.widgets.status_lines import KeyHintLine
lazy from sot_tui.screens.window_state import MachineState

_MAX_WIDTH = 110
_STATUS_LINES = 3


class PullRequestFeedbackDialog(YesNoDialog[bool]):
    """Lets the user read a pull request's feedback, and then send it to the agent, copy it or dismiss it.

    The dialog's result is True if the feedback was sent.
    """

    KEY_CONTEXT = KeyContext.FEEDBACK
    AUTO_FOCUS = "#feedback-back"
    HIDES_UNAVAILABLE_KEYS = True
    SCROLLED = "feedback-text"

    def __init__(self, machine_state: MachineState, key: str) -> None:
        """Create the dialog for the agent whose key in the agent list is `key`."""
        super().__init__(machine_state)
        self._key = key
        self._feedback: PullRequestFeedbackPreview | None = None
        self._is_busy = True
        self._source = os.urandom(8).hex()

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(Content.styled("Pull request feedback", "b"), id="feedback-heading")
            yield MustReadTextView(id="feedback-text")
            yield show.SanitizedTextWidget(Content.styled("Asking GitHub …", "$second"), id="feedback-status")
            with Horizontal(classes="pull-buttons"):
                yield ConfirmationButton("Cancel", "back", id="feedback-back")
                yield ConfirmationButton("Mark seen", "mark_seen", id="feedback-mark_seen")
                yield ConfirmationButton("Send", "confirm", id="feedback-confirm", variant="primary")
            yield KeyHintLine(KeyContext.FEEDBACK)

    def on_mount(self) -> None:
        self._fetch_feedback()

    @work(exit_on_error=False)
    async def _fetch_feedback(self) -> None:
        line = self.machine_state.find_agent_list_entry(self._key)
        if line is None:
            self._show_status(jobs.AGENT_GONE, is_error=True)
            return
        job = await jobs.run_pull_request_job(self.machine_state, ReadPullRequestFeedback(line.agent.id))
        self._feedback = job.feedback
        if job.feedback is None:
            self._show_status(job.message, is_error=True)
            return
        self.set_widget_line("feedback-heading", f"Send this to {line.caption}?", "b")
        lines = map(show.sanitize, job.feedback.text.split("\n"))
        content = Content("\n").join(Content.styled(text, "" if text.startswith(">") else "$second") for text in lines)
        self.get_cached_child("feedback-text", MustReadTextView).set_content(content)
        self._show_status(". ".join(job.feedback.notes) or "Lines with > were written by other people", is_error=False)

    def _show_status(self, text: str, *, is_error: bool) -> None:
        self._is_busy = False
        if self.is_open:
            status = show.format_with_hanging_indent("", text, self.usable_width(_MAX_WIDTH), 0, _STATUS_LINES)
            self.set_widget_text("feedback-status", status.stylize("b $error" if is_error else "$second"))
            self.set_class(self._feedback is not None, "-loaded")
            self.update_key_hint_line()

    def explain_why_action_unavailable(self, name: str) -> str:
        if name in {"confirm", "mark_seen", "copy"} and (self._is_busy or self._feedback is None):
            return "Still working" if self._is_busy else "There is no feedback"
        return super().explain_why_action_unavailable(name)

    @on(Button.Pressed)
    async def _handle_button_press(self, event: Button.Pressed) -> None:
        await self.run_action_of_button(event.button)

    def action_confirm(self) -> None:
        """Send the prompt, or show its next page if the user has not seen all of it."""
        if self.get_cached_child("feedback-text", MustReadTextView).scroll_down_if_end_unseen():
            self._show_status("Read to the end, then send again", is_error=False)
        else:
            self._start_feedback_worker(send=True)

    def action_mark_seen(self) -> None:
        """Mark the feedback as handled without sending it."""
        self._start_feedback_worker(send=False)

    def _start_feedback_worker(self, *, send: bool) -> None:
        if self._feedback:
            self._is_busy = True
            self.app.run_worker(self._send_or_mark_feedback_seen(self._feedback, send=send), exit_on_error=False)

    async def _send_or_mark_feedback_seen(self, feedback: PullRequestFeedbackPreview, *, send: bool) -> None:
        """Mark the feedback as handled, after sending it if `send` is set. A failure keeps the dialog open."""
        machine_state = self.machine_state
        subject = f"the feedback on #{feedback.number}"
        outcome = CommandOutcome(succeeded=True, message=f"Marked {subject} as seen")
        if send:
            outcome = await follow_up.send_fix_prompt(machine_state, self._key, feedback.text, self._source, subject)
        line = machine_state.find_agent_list_entry(self._key)
        if outcome.succeeded and line:
            marked = await machine_state.client.run_command(
                MarkPullRequestFeedbackHandled(line.agent.id, feedback.feedback_ids)
            )
            outcome = outcome if marked.succeeded else marked
        if not outcome.succeeded and self.is_active:
            self._show_status(outcome.message, is_error=True)
            return
        if self.is_active:
            self.dismiss(send)
        machine_state.show_command_result(outcome)

    def action_copy(self) -> None:
        if self._feedback:
            self.dashboard.copier.copy(self.app, self._feedback.text, self._report_copy, "the prompt")

    def _report_copy(self, outcome: CommandOutcome) -> None:
        if not self._is_busy:  # otherwise the user has already gone on to send it
            self._show_status(outcome.message, is_error=not outcome.succeeded)
