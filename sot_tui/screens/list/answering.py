"""Answers the selected agent's question: through its hook or server if it has one, else by keys in its terminal.

A request cannot be approved until all of it has been on the screen. Answer keys are ignored briefly after a question
appears without any action by the user. An answer that also applies to later requests is confirmed first. After an
answer, the next open question is selected, except after a refusal or a start-up question.
"""

from collections.abc import Callable
from time import monotonic
from typing import Protocol

lazy from textual.content import Content

from sot_tui.agents.channels.effects import DENY
from sot_tui.agents.channels.request_form import PERMISSION
from sot_tui.engine.client import CommandOutcome
from sot_tui.fleet.values.states import State
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.answers import guards, rows, sending
from sot_tui.screens.answers.questions import (
    FREE_TEXT,
    NO_KEY,
    SUBMIT_KEY,
    TERMINAL_KEY,
    TICK,
    AgentQuestion,
    AnswerOption,
)
from sot_tui.screens.list import wording
from sot_tui.screens.terminals.question_placement import ShownQuestionState
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.answers.view import AgentQuestionView
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.dialogs.confirm import ConfirmDialog, Dangerous
lazy from sot_tui.screens.dialogs.full_screen_question import FullScreenQuestionScreen
lazy from sot_tui.screens.dialogs.own_words import TextAnswerDialog
lazy from sot_tui.screens.terminals.view import TerminalView
lazy from sot_tui.wake.dialog import is_startup_dialog


class SelectedAgent(Protocol):
    """The selection of the list or of the grid."""

    by_user: bool
    """Whether the user went to this agent's question, and so expects it."""

    @property
    def identity(self) -> str: ...
    @property
    def selected_entry(self) -> AgentListEntry | None: ...
    def select_next_agent_after_answer(self) -> None: ...


class QuestionPane(Protocol):
    """Where the selected agent's question is shown: the pane beside the list, or a tile."""

    view: TerminalView
    request_view: AgentQuestionView
    shown_question: ShownQuestionState
    question_shown_at: float

    @property
    def display(self) -> bool: ...


class QuestionAnswerer:
    """Decides whether a key or click may answer the question in the pane, and sends the answer."""

    def __init__(
        self, screen: BaseScreen[None], selection: SelectedAgent, pane: QuestionPane, is_typing: Callable[[], bool]
    ) -> None:
        self._screen = screen
        self._machine_state = screen.machine_state
        self._selection = selection
        self._pane = pane
        self._is_typing = is_typing
        self._shown: tuple[str, ShownQuestionState, bool] = ("", ShownQuestionState(), False)
        """The identity of the entry that was shown last, its question, and whether it was blocked."""
        self._in_flight: set[str] = set()
        """The agents whose answer is being sent."""
        self._advanced_at = 0.0

    def record_question_shown_in_pane(self) -> None:
        """Record the question now shown for the selected agent, so that a new or replaced question is noticed.

        The screen calls this after each update of the agent's pane.
        """
        line = self._selection.selected_entry
        current = self._pane.shown_question
        identity, previous, was_blocked = self._shown
        self._shown = (self._selection.identity, current, line is not None and line.state is State.BLOCKED)
        # A user who selects an entry expects its question. Any other change may come between reading and pressing a
        # key.
        is_replaced = previous.question is not None and previous.question != current.question
        if identity == self._selection.identity and (not was_blocked or is_replaced):
            self._selection.by_user = False

    # -- what the keys would do ----------------------------------------------------------------------------------------

    def build_answer_key_hints(self) -> list[tuple[Content, str]]:
        """Return the key hints for the question's answers."""
        line = self._selection.selected_entry
        shown_question = self._pane.shown_question
        machine = self._machine_state.dashboard.get_machine(line)
        if line is None or machine.outage or not machine.fleet.is_host or self._explain_why_no_question_is_shown(line):
            return []
        if shown_question.question is None and self._pane.display:
            return []
        can_tick = (
            shown_question.question is not None
            and shown_question.question.request.is_multi_select
            and self._are_answers_visible
        )
        step = "" if shown_question.fully_visible or can_tick else "show question"
        return rows.build_answer_key_hints(shown_question.question, step, can_submit=self.has_ticked_options)

    @property
    def _are_answers_visible(self) -> bool:
        return self._pane.display and self._pane.request_view.are_all_answers_visible

    @property
    def has_ticked_options(self) -> bool:
        """Whether any option is ticked, so that Enter would submit."""
        return bool(self._machine_state.dashboard.ticks.list_ticked_option_keys(self._pane.shown_question.question))

    @property
    def free_text_key_hint_label(self) -> str:
        """The label of the key hint for a free-text answer. Empty if the shown request accepts none."""
        question = self._pane.shown_question.question
        if question is None or not question.request.free_text_meaning:
            return ""
        return "no, say why" if question.request.kind == PERMISSION else "own answer"

    def _explain_why_no_question_is_shown(self, line: AgentListEntry) -> str:
        """Return why this entry has no question for the number keys, with what to do instead, or "" if it has one."""
        machine = self._machine_state.dashboard.get_machine(line)
        now = machine.now()
        shown_question = self._pane.shown_question
        if line.state is State.YOU:
            if line.agent.mailed_questions:
                return f"Press {key_label_for('messages')}, then reply to the question"
            return "Select an agent first"
        if line.state is State.STALE and line.agent.mailed_questions:
            return (
                f"{line.caption} is offline and cannot get an answer. Press {key_label_for('snooze')} to snooze "
                f"it, or {key_label_for('end')} to remove it"
            )
        if line.state is not State.BLOCKED:
            return f"{line.caption} is not asking anything"
        by_mail = line.agent.status(now).fact == "question" and shown_question.question is None
        if not shown_question.is_reported and (by_mail or line.agent.row is None):
            return wording.explain_how_to_answer_question(line, now)
        return ""

    def explain_why_cannot_answer(self, line: AgentListEntry) -> str:
        """Return why the number keys cannot answer this agent now, or an empty string if they can."""
        reason = self._explain_why_no_question_is_shown(line)
        if reason:
            return reason
        if line.identity in self._in_flight:
            return "Your answer is on its way"
        return guards.JUST_APPEARED if self._pane.view.is_opening else ""

    def _is_too_soon_to_answer(self) -> bool:
        """Return whether the last key or click may have been meant for something that was on the screen before."""
        machine_state = self._machine_state
        pane = self._pane
        shown_at = max(pane.question_shown_at, self._advanced_at)
        # A click may have been aimed at an answer that has just moved.
        if (
            machine_state.dashboard.was_last_input_a_click
            and pane.display
            and guards.is_too_soon_to_answer(machine_state.dashboard, pane.request_view.moved_at)
        ):
            return True
        # The user went to this question themselves, so only a key typed before it reached their screen is too soon.
        if self._selection.by_user and self._shown[1] == pane.shown_question:
            return machine_state.dashboard.typed_at - machine_state.dashboard.screen_lag < shown_at
        return guards.is_too_soon_to_answer(machine_state.dashboard, shown_at)

    # -- answering -----------------------------------------------------------------------------------------------------

    def handle_answer_key(self, key: str) -> None:
        """Answer the selected agent's question with the option that `key` stands for.

        If that would approve a question that is not fully visible, show it full screen instead.
        """
        machine_state = self._machine_state
        question, in_sight = self._pane.shown_question
        answer = question.answer_for_key(key) if question else None
        # An answer that approves nothing is safe even if a part of the question is out of sight.
        approves_nothing = answer is not None and answer.effect in {DENY, FREE_TEXT, TICK}
        acts_now = in_sight or key == NO_KEY or (approves_nothing and self._are_answers_visible)
        # The branches are: a key that is no answer, a key that came too soon, a tick, a submit with nothing ticked, and
        # the answer itself. An empty key makes that last step show the question full screen first.
        if question and not answer and (acts_now or (question.answers and self._are_answers_visible)):
            machine_state.show_error(guards.explain_invalid_answer(question, key))
        elif acts_now and self._is_too_soon_to_answer():
            machine_state.show_error(guards.JUST_APPEARED)
        elif acts_now and question and answer and answer.effect == TICK:
            machine_state.dashboard.ticks.toggle(question, key)
            self._screen.refresh_on_clock_tick()
            self._screen.update_key_hint_line()
        elif key == SUBMIT_KEY and not self.has_ticked_options:
            machine_state.show_error(guards.NOTHING_TICKED)
        else:
            self._choose_and_send_answer_in_background(question, key if acts_now else "")

    def open_free_text_answer(self) -> None:
        """Open the field for a free-text answer to the selected agent's request."""
        question = self._pane.shown_question.question
        if question and question.free_text_answer:
            self._choose_and_send_answer_in_background(question, question.free_text_answer.key)

    def _choose_and_send_answer_in_background(self, question: AgentQuestion | None, key: str) -> None:
        line = self._selection.selected_entry
        if line is None:
            return
        self._in_flight.add(line.identity)
        self._screen.run_worker(self._choose_and_send_answer(line, question, key), group="answer", exit_on_error=False)

    async def _choose_and_send_answer(self, line: AgentListEntry, shown: AgentQuestion | None, key: str) -> None:
        """Send the answer that `key` stands for. If `key` is empty, first show the question full screen to get one."""
        try:
            machine = self._machine_state.dashboard.get_machine(line)
            question = await sending.fetch_question(machine, line, shown, whole=key != NO_KEY)
            if isinstance(question, CommandOutcome):
                machine.show_command_result(question)
                return
            key = key or await self._ask_for_answer_on_full_screen(line, question)
            if key == TERMINAL_KEY:
                await self._screen.action_act("open")
                return
            answer = question.answer_for_key(key)
            if answer and await confirm_and_send_answer(self._screen, line, question, answer):
                self._select_next_agent_after_answer(line, question, answer)
        finally:
            self._in_flight.discard(line.identity)
            self._screen.update_key_hint_line()

    async def _ask_for_answer_on_full_screen(self, line: AgentListEntry, question: AgentQuestion) -> str:
        # The user may have moved on while the question was fetched.
        if not self._screen.is_active or self._is_typing() or not self._is_selected(line.identity):
            return ""
        machine = self._machine_state.dashboard.get_machine(line)
        # A plan is read on from where the pane ended. A command or an edit must be judged from its beginning.
        is_plan = question.request.body_format == "markdown"
        seen_text = self._pane.request_view.get_seen_text(question) if is_plan else ""
        screen = FullScreenQuestionScreen(machine, line, question, seen_text)
        return await self._screen.push_screen_and_await_result(screen)

    def _select_next_agent_after_answer(
        self, line: AgentListEntry, question: AgentQuestion, answer: AnswerOption
    ) -> None:
        """Select the next open question, unless the user's next key is probably meant for this one."""
        machine_state = self._machine_state.dashboard.get_machine(line)
        request = question.request
        current = machine_state.find_agent_list_entry(line.identity)
        if current is None or answer.key in question.unfinished:
            return
        if question.is_from_screen and is_startup_dialog(request.lines):
            return  # another may follow within seconds, and the user's next digit is meant for that one
        if question.is_from_screen:
            # A question that the agent reports now is a new one. Only the registry lags behind the answer.
            if current.agent.status(machine_state.now()).fact:
                machine_state.record_user_answered_agent(current.agent.id)
        elif any(other.id != request.id for other in current.agent.answerable_requests(machine_state.now())):
            return  # the same agent has another open request
        if answer.effect != DENY:  # a refusal is usually followed by a prompt that says what to do instead
            self.select_next_waiting_agent(line.identity)

    def _is_selected(self, identity: str) -> bool:
        selected = self._selection.selected_entry
        return selected is not None and selected.identity == identity

    def select_next_waiting_agent(self, answered: str) -> None:
        """Select the next open question, unless the user has already moved away from the answered agent."""
        if self._is_selected(answered) and self._screen.list_has_focus():
            self._selection.select_next_agent_after_answer()
            self._advanced_at = monotonic()


async def confirm_and_send_answer(
    screen: BaseScreen[None], line: AgentListEntry, question: AgentQuestion, answer: AnswerOption
) -> bool:
    """Send an answer, after confirmation if needed, and return whether it was accepted."""
    machine_state = screen.machine_state.dashboard.get_machine(line)
    if answer.effect == FREE_TEXT:
        return await screen.push_screen_and_await_result(TextAnswerDialog(machine_state, line, question))
    if answer.needs_confirmation and not await _ask_user_to_confirm_answer(screen, line, question, answer):
        return False
    keys = (
        machine_state.dashboard.ticks.list_ticked_option_keys(question) if answer.key == SUBMIT_KEY else (answer.key,)
    )
    outcome = await sending.send_answer(machine_state, line, question, keys)
    machine_state.show_command_result(outcome)
    return outcome.succeeded


async def _ask_user_to_confirm_answer(
    screen: BaseScreen[None], line: AgentListEntry, question: AgentQuestion, answer: AnswerOption
) -> bool:
    machine_state = screen.machine_state.dashboard.get_machine(line)
    opened_at = monotonic()
    text = answer.confirmation
    title = text.question.format(line.caption)
    verb = text.verb
    effect = text.effect
    about = question.request.title or wording.format_agent_summary(machine_state.fleet, line, machine_state.now())
    facts = (("Request", about), ("Answer", " ".join(answer.label.split())), ("Effect", effect))
    dialog = ConfirmDialog(machine_state, title, facts, Dangerous(verb))
    if not await screen.push_screen_and_await_result(dialog):
        return False
    # The second half of a double click may have landed on the dialog's button.
    if machine_state.dashboard.was_last_input_a_click and guards.is_too_soon_to_answer(
        machine_state.dashboard, opened_at
    ):
        machine_state.show_error("That button had only just appeared. Nothing was sent")
        return False
    return True
