"""A full-screen view of an agent's question that is too long for the pane.

The user can approve it only after every line has been displayed.
"""

from time import monotonic

from textual import on
lazy from textual.app import ComposeResult

from sot_tui.agents.channels.effects import DENY
from sot_tui.engine.client import CommandOutcome
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.answers import guards, rows, sending
from sot_tui.screens.answers.questions import FREE_TEXT, NO_KEY, SUBMIT_KEY, TERMINAL_KEY, TICK, AgentQuestion
from sot_tui.screens.answers.view import AgentQuestionView
from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, list_actions_for_key_hints
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.window_state import MachineState

_OTHER_ROWS = 4
"""Rows used by the top bar, the heading, the message line and the key hints."""


class FullScreenQuestionScreen(BaseScreen[str]):
    """Shows a long question.

    Returns the chosen answer's key, `TERMINAL_KEY` to open the agent's terminal instead, or "" if cancelled.
    `seen_text` is the beginning that the user need not page through again.
    """

    KEY_CONTEXT = KeyContext.QUESTION
    DEFAULT_CSS = """
    FullScreenQuestionScreen > #whole-head {
        height: 1; background: $panel; text-wrap: nowrap; text-overflow: ellipsis;
    }
    FullScreenQuestionScreen > #whole-text { height: 1fr; text-wrap: nowrap; }
    FullScreenQuestionScreen > StatusMessageLine { height: 1; }
    """

    def __init__(
        self, machine_state: MachineState, line: AgentListEntry, question: AgentQuestion, seen_text: str = ""
    ) -> None:
        super().__init__(machine_state)
        self._line = line
        self._question = question
        self._view = AgentQuestionView(id="whole-text")
        self._refused_at = 0.0
        self._seen_text = seen_text

    def compose(self) -> ComposeResult:
        yield show.SanitizedTextWidget(id="whole-head")
        yield self._view
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.QUESTION)

    def on_mount(self) -> None:
        """Dismiss toasts, which would cover part of the question."""
        self.app.clear_notifications()

    def show_push_notification_inline(self, words: str, *, succeeded: bool) -> bool:
        """Show a notification in the message line instead of a toast."""
        self.machine_state.show_command_result(CommandOutcome(succeeded, words))
        return True

    @on(AgentQuestionView.Scrolled)
    def _draw_question(self) -> None:
        """Draw the question, its heading and the key hints, and count the rows that are visible now as seen."""
        view = self._view
        question = self._question
        if not view.is_attached or not self.size:
            return
        ticks = self.dashboard.ticks.list_ticked_option_keys(question)
        room = self.size.height - _OTHER_ROWS
        view.show_question(question, self.size.width, room, ticks)
        if self._seen_text:
            view.skip_seen_text(self._seen_text)
            self._seen_text = ""
            view.show_question(question, self.size.width, room, ticks)
        view.mark_visible_rows_seen()
        scrolls = view.total_rows > view.page_rows
        position = f"lines {view.top + 1}–{view.top + view.page_rows} of {view.total_rows}" if scrolls else ""
        asks = (
            "asks"
            if sending.is_question_still_open(self.machine_state, self._line, question)
            else "no longer asks this"
        )
        head = show.fill_markup_template(
            " [b]$who[/] $asks  [$faint]$place[/]", who=self._line.caption, asks=asks, place=position
        )
        self.set_widget_text("whole-head", head)
        offered = {"page_down": scrolls, "page_up": scrolls, "open": not question.answers}
        actions = (
            action for action in list_actions_for_key_hints(KeyContext.QUESTION) if offered.get(action.name, True)
        )
        self.get_cached_child("keys", KeyHintLine).show_hints(
            actions, rows.build_answer_key_hints(question, "" if view.all_seen else "read on", can_submit=bool(ticks))
        )

    def on_resize(self) -> None:
        self._draw_question()

    refresh_from_agent_snapshot = on_resize

    def action_answer(self, key: str) -> None:
        """Choose an answer, or scroll down if part of the question is still unseen. A held-down key is ignored."""
        machine_state = self.machine_state
        view = self._view
        answer = self._question.answer_for_key(key)
        # A click may have been aimed at an answer that has just moved. A key names its answer.
        moved_at = view.moved_at if machine_state.dashboard.was_last_input_a_click else 0.0
        if answer is None:
            machine_state.show_error(guards.explain_invalid_answer(self._question, key))
        elif guards.is_too_soon_to_answer(machine_state.dashboard, max(view.seen_at, self._refused_at, moved_at)):
            self._refused_at = monotonic()
            machine_state.show_error("Read it first, then press the number again")
        elif answer.effect == TICK and (view.are_all_answers_visible or view.all_seen):
            machine_state.dashboard.ticks.toggle(self._question, key)
            self._draw_question()
        elif key == SUBMIT_KEY and not machine_state.dashboard.ticks.list_ticked_option_keys(self._question):
            machine_state.show_error(guards.NOTHING_TICKED)
        elif view.all_seen or key == NO_KEY or (view.are_all_answers_visible and answer.effect in {DENY, FREE_TEXT}):
            self.dismiss(key)
        else:
            view.scroll_to_first_unseen_row()

    def action_reply(self) -> None:
        """Open the field for an answer in words. Such an answer approves nothing, so it needs no reading first."""
        answer = self._question.free_text_answer
        if answer:
            self.dismiss(answer.key)
        else:
            self.machine_state.show_error(
                "This question takes no answer in words. Choose one of its answers, or answer in its terminal"
            )

    def action_open(self) -> None:
        """Submit the checked options, or open the agent's terminal if this dialog cannot answer the question."""
        if not self._question.answers:
            self.dismiss(TERMINAL_KEY)
        elif self._question.answer_for_key(SUBMIT_KEY):
            self.action_answer(SUBMIT_KEY)
        else:
            self.machine_state.show_error("Press the number of your answer")

    def action_page_down(self) -> None:
        self._view.move_by_lines(self._view.page_rows)

    def action_page_up(self) -> None:
        self._view.move_by_lines(-self._view.page_rows)

    def action_down(self) -> None:
        self._view.move_by_lines(1)

    def action_up(self) -> None:
        self._view.move_by_lines(-1)

    def action_back(self) -> None:
        self.dismiss("")
