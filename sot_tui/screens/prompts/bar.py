"""The area below the agent pane: a summary of the selected agent's prompt queue, and the prompt box.

An open box keeps its draft's recipients even if the list selection changes. It closes as soon as sending starts. If
sending fails and the user has not typed since, it reopens with the error.
"""

import asyncio
from collections.abc import Callable

from textual import work
from textual.containers import Vertical
from textual.content import Content
lazy from textual.app import ComposeResult

from sot_tui.fleet.planned.conditions import format_condition
from sot_tui.fleet.values.prompts import NO_QUEUE, PromptQueue
from sot_tui.fleet.values.states import State
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.prompts.recipients import find_recipient_entry, format_recipient_names, is_mail_recipient
from sot_tui.screens.prompts.sending import start_sending_draft
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.mail.drafts import Draft
lazy from sot_tui.screens.prompts.box import PromptBox
lazy from sot_tui.screens.window_state import MachineState


class PromptBoxWithQueueSummary(Vertical):
    """Holds the queue summary and the prompt box.

    It calls `changed` when the box opens or closes, and `on_send` with each task that sends a prompt.
    """

    DEFAULT_CSS = """
    PromptBoxWithQueueSummary { height: auto; }
    PromptBoxWithQueueSummary #queue-line {
        height: auto; max-height: 2; padding: 0 1; background: $panel; display: none;
    }
    """

    def __init__(
        self,
        machine_state: MachineState,
        changed: Callable[[], None],
        on_send: Callable[[asyncio.Task[bool]], None] = lambda _: None,
    ) -> None:
        super().__init__()
        self._on_send = on_send
        self._machine_state = machine_state
        self._changed = changed
        self._queue_line = show.ClickableText(self._open_prompt_queue_dialog, id="queue-line")
        self._box: PromptBox | None = None
        self._is_recipient_away = False

    def compose(self) -> ComposeResult:
        """Add only the queue summary. The prompt box is mounted on first use."""
        yield self._queue_line

    @property
    def draft_being_edited(self) -> Draft | None:
        """The draft in the prompt box, or None if the box is closed."""
        return self._box.draft if self._box else None

    @property
    def recipient_entry(self) -> AgentListEntry | None:
        """The agent list entry of the agent that the open prompt is addressed to.

        None if the prompt box is closed, or the prompt does not have exactly one recipient.
        """
        draft = self.draft_being_edited
        if draft is None or len(draft.recipients) != 1:
            return None
        return find_recipient_entry(self._machine_state, draft.recipients[0])

    def take_returned_recipient(self) -> AgentListEntry | None:
        """Return the open prompt's agent, once, when it is back in the list after a restart."""
        line = self.recipient_entry
        was_away = self._is_recipient_away
        self._is_recipient_away = line is None and self.draft_being_edited is not None
        return line if was_away else None

    async def open(self, draft: Draft) -> None:
        if self._box is None:
            self._box = PromptBox(self._machine_state, KeyContext.PROMPT, self._send_prompt, self._changed)
            await self.mount(self._box)
        names = format_recipient_names(self._machine_state, draft.recipients)
        if names:
            draft.about = f"Prompt for {names}"
        self._box.open(draft)
        self._changed()

    def forward_action_to_prompt_box(self, action: str) -> None:
        """Pass an action, such as `new_line` or `back`, to the prompt box. Does nothing if the box is closed."""
        if self._box and self.draft_being_edited:
            self._box.run_edit_or_submit_action(action)

    def show_agent_prompt_queue(self, line: AgentListEntry | None) -> None:
        """Show an agent's queue summary, and update the prompt box's labels."""
        queue = line.agent.queue if line else NO_QUEUE
        self._queue_line.display = bool(queue.prompts)
        if queue.prompts:
            summary = "Its task is not sent yet" if queue.holds_only_first_task else f"{len(queue.prompts)} queued"
            parts = (
                show.make_sanitized_content(summary, "b"),
                show.make_sanitized_content(
                    explain_why_prompt_queue_is_waiting(queue, self._machine_state.now()),
                    "b" if queue.pause_reason else "",
                ),
                show.make_sanitized_content(
                    "" if self.draft_being_edited else f"{key_label_for('queue')} opens it", "$second"
                ),
            )
            self._queue_line.set_content(Content(" · ").join(filter(None, parts)))
        if self._box and self.draft_being_edited:
            draft = self.draft_being_edited
            title, hint = self._format_title_and_hint(draft)
            if draft.when.kind:
                hint = f"will be sent {format_condition(draft.when, self._machine_state.now())}"
            self._box.set_border_title_and_hint(title, hint)
            warnings = (self._format_setup_warning(draft), self._format_open_question_warning(draft))
            self._box.show_warning("\n".join(filter(None, warnings)))

    def list_recipients_with_open_questions(self) -> list[AgentListEntry]:
        """Return the draft's recipients that are waiting for an answer, and cannot take a prompt until they get it."""
        state = self._machine_state
        draft = self.draft_being_edited
        if draft is None:
            return []
        asking = []
        for recipient in draft.recipients:
            line = None if is_mail_recipient(recipient) else find_recipient_entry(state, recipient)
            if line and line.agent.has_open_dialog(state.dashboard.get_machine(line).now()):
                asking.append(line)
        return asking

    def _format_setup_warning(self, draft: Draft) -> str:
        """Warn about recipients that probably cannot be prompted. A sole recipient gets a hint instead."""
        if len(draft.recipients) < 2:
            return ""
        state = self._machine_state
        entries = (find_recipient_entry(state, key) for key in draft.recipients if not is_mail_recipient(key))
        names = [line.caption for line in entries if line and line.agent.lacks_our_hooks]
        whom = "them" if len(names) > 1 else "it"
        return f"May not reach {', '.join(names)}: started before setup? Restart {whom} first." if names else ""

    def _format_open_question_warning(self, draft: Draft) -> str:
        asking = self.list_recipients_with_open_questions()
        if not asking:
            return ""
        whom = ", ".join(line.caption for line in asking) if len(draft.recipients) > 1 else "its question"
        send, back = (key_label_for(name, KeyContext.PROMPT) for name in ("send", "back"))
        return f"This will not answer {whom}: {send} queues a prompt for later. To answer, press {back} first."

    def _format_title_and_hint(self, draft: Draft) -> tuple[str, str]:
        """Return the box's title, which names the recipients, and a hint if the prompt will not simply be sent now."""
        if len(draft.recipients) > 1:
            mailed = format_recipient_names(self._machine_state, filter(is_mail_recipient, draft.recipients))
            title = f"Prompt for {len(draft.recipients)} agents"
            if mailed:
                return title, f"as a message to {mailed}"
            return f"{title}: {format_recipient_names(self._machine_state, draft.recipients)}", ""
        line = self.recipient_entry
        if line is None:
            return (
                draft.about,
                f"it has left the list; {key_label_for('back', KeyContext.PROMPT)} keeps the draft",
            )
        if is_mail_recipient(draft.recipients[0]):
            return f"Message to {line.caption}", "it cannot be prompted"
        if line.state is State.ENDED:
            return f"Prompt for {line.caption}", "it has ended; run it again first"
        if line.agent.lacks_our_hooks:
            return f"Prompt for {line.caption}", "started before setup? Restart it first"
        now = self._machine_state.now()
        status = line.agent.status(now)
        has_dialog = line.state is State.BLOCKED and status.fact != "question"  # that one has ended the turn
        is_busy = line.state is State.WORKING or has_dialog or status.until > now
        return f"Prompt for {line.caption}", "will be queued" if is_busy else ""

    def _send_prompt(self, draft: Draft) -> None:
        sending = start_sending_draft(self._machine_state, draft)
        self._reopen_box_if_send_fails(draft, sending)
        self._on_send(sending)

    @work(group="prompt", exit_on_error=False)
    async def _reopen_box_if_send_fails(self, draft: Draft, sending: asyncio.Task[bool]) -> None:
        # If the user has typed since, reopening the box would take keys that are meant for something else.
        sent_at = self._machine_state.dashboard.typed_at
        was_sent = await asyncio.shield(sending)  # cancelling this worker must not cancel the send
        if not was_sent and self._machine_state.dashboard.typed_at == sent_at and self.screen.is_active:
            self._machine_state.dashboard.last_outcome = None  # the box shows the reason
            await self.open(draft)

    def _open_prompt_queue_dialog(self) -> None:
        self.app.call_later(self.app.run_action, "screen.act('queue')")


def format_queued_prompt_count(queue: PromptQueue, *, narrow: bool) -> str:
    """Format a queue's length for the agent list, such as "2 queued, paused"."""
    if queue.holds_only_first_task:
        return "not sent yet" if narrow else "task not sent yet"
    count = len(queue.prompts)
    if queue.pause_reason:
        return f"{count} paused" if narrow else f"{count} queued, paused"
    return f"{count} queued"


def explain_why_prompt_queue_is_waiting(queue: PromptQueue, now: float) -> str:
    """Return why a queue's next prompt is not being sent, such as "Paused: …"; empty if there is no special reason."""
    if queue.pause_reason:
        return f"Paused: {queue.pause_reason}"
    if queue.prompts and not (queue.due_prompts or queue.wait_reason):
        return f"Waiting: {format_condition(queue.prompts[0].when, now)}"
    return f"Waiting: {queue.wait_reason}" if queue.wait_reason else ""
