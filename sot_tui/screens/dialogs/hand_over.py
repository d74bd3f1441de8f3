"""Confirms a hand-over: says what goes to which vendor, and lets the user edit the successor's first prompt."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.containers import Vertical
from textual.content import Content

from sot_tui.agents import catalog
from sot_tui.base.text import short_hash
from sot_tui.engine.client import UNSENT_PROMPT, HandOverWork
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.messages.drafts import Draft
from sot_tui.screens.text_box.box import TextBox
from sot_tui.screens.widgets.status_lines import KeyHintLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.engine.client import HandOverPlan
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import WindowState

_MAX_WIDTH, _LABEL_CELLS, _MAX_FACT_LINES = 76, 7, 4


class HandOverDialog(Dialog[None]):
    """An edited prompt is kept as a draft until the hand-over has begun."""

    WHERE = KeyContext.HAND_OVER
    AUTO_FOCUS = "#hand-over-prompt"
    DEFAULT_CSS = """
    HandOverDialog > Vertical.frame { max-width: 76; height: 20; max-height: 100%; }
    HandOverDialog #hand-over-facts { height: auto; margin: 1 0; }
    HandOverDialog.-narrow #hand-over-facts { margin: 0; }
    HandOverDialog #hand-over-prompt { height: 1fr; border: none; padding: 0; background: $foreground 10%; }
    HandOverDialog #hand-over-error { height: auto; min-height: 1; }
    """

    def __init__(self, window_state: WindowState, line: AgentListEntry, plan: HandOverPlan, successor: str) -> None:
        super().__init__(window_state)
        self._line, self._plan, self._successor = line, plan, catalog.get_agent_definition(successor)
        self._slot, self._is_sending = f"{UNSENT_PROMPT}hand-over-{short_hash(plan.notes)}", False
        self._field = TextBox(self.WHERE, tuple, id="hand-over-prompt")

    def compose(self) -> ComposeResult:
        fresh = "a fresh " * (self._successor.key == self._line.agent.kind)
        question = f"Hand {self._line.name} over to {fresh}{self._successor.name}?"
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(show.make_sanitized_content(question, "b"))
            yield show.SanitizedTextWidget(id="hand-over-facts")
            yield show.SanitizedTextWidget(show.make_sanitized_content("First prompt", "$faint"))
            yield self._field
            yield show.SanitizedTextWidget(id="hand-over-error")
            yield KeyHintLine(self.WHERE)

    def on_mount(self) -> None:
        draft = self.window_state.drafts.get(self._slot)
        self._field.set_text(show.sanitize_for_editing(draft.text if draft else self._plan.prompt))
        self.on_resize()

    def on_resize(self) -> None:
        agent, successor, width = self._line.agent, self._successor, self.usable_width(_MAX_WIDTH)
        queued = f", {show.pluralize(len(agent.queue.prompts), 'queued prompt')}" * bool(agent.queue.prompts)
        options = "Its options too." if successor.key == agent.kind else "Not its options or permission mode."
        first = catalog.get_agent_definition(agent.kind).name
        facts = (
            ("Sent", f"To {successor.vendor}: the task, the conversation without tool output, and the files it reads."),
            (
                "Ends",
                f"{first} and all it started. Its conversation stays in the history.",
            ),
            ("Kept", f"The folder{queued} and your comments. {options}"),
        )
        lines = (show.format_with_hanging_indent(*fact, width, _LABEL_CELLS, _MAX_FACT_LINES) for fact in facts)
        self.set_widget_text("hand-over-facts", Content("\n").join(lines))

    def action_send(self) -> None:
        if not self._field.text.strip():
            self._show_error("Write a first prompt")
        elif not self._is_sending:
            self._is_sending = True
            self.app.run_worker(self._hand_over(self._field.text), exit_on_error=False)

    async def _hand_over(self, text: str) -> None:
        row = self._line.agent.row
        command = HandOverWork(row.id if row else "", self._successor.key, text, self._plan.notes)
        try:
            await self._keep_draft(text)
            outcome = await self.window_state.client.run_command(command)
        finally:
            self._is_sending = False
        if outcome.good:
            await self._keep_draft("")
        elif self.is_open:
            self._show_error(outcome.sentence)
            return
        self.window_state.show_command_result(outcome)
        if self.is_active:
            self.dismiss()

    def _show_error(self, error: str) -> None:
        self.set_widget_text("hand-over-error", show.make_sanitized_content(error, "$error"))

    def action_open_editor(self) -> None:
        async def edit() -> None:
            self._show_error(await self._field.edit_in_editor(self.window_state))

        self.start_worker(edit)

    def action_back(self) -> None:
        if not self._is_sending:
            self.app.run_worker(self._keep_draft(self._field.text), exit_on_error=False)
        self.dismiss()

    async def _keep_draft(self, text: str) -> None:
        drafts = self.window_state.drafts
        if text.strip() not in {"", self._plan.prompt}:
            draft = drafts.get_or_add_draft(Draft(self._slot, about=f"Hand-over of {self._line.name}"))
            draft.text = text
            await drafts.save(draft)
        elif unwanted := drafts.get(self._slot):
            await drafts.delete(unwanted)
