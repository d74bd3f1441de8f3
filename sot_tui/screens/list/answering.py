"""Answers the selected agent's question: through its hook or server if it has one, else by keys in its terminal.

Nothing is approved before all of it has been on the screen, and no key acts on a question that has only just appeared
by itself. An answer that outlasts the request is confirmed first. Afterwards the selection moves to the next need.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from sot_tui.agents.doors.effects import CHANGE_MODE, DENY
from sot_tui.agents.doors.request_form import PERMISSION
from sot_tui.engine.client import ReadDialog, ReadWholeDialog
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import Stance, State
from sot_tui.screens.list import wording
from sot_tui.screens.requests import guards, questions, rows, sending
from sot_tui.screens.requests.questions import NO_KEY, SUBMIT_KEY, TERMINAL_KEY, TICK, WORDS
from sot_tui.screens.terminal.pane import Asked

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.content import Content

    from sot_tui.fleet.glance import Line
    from sot_tui.screens.base_screen import Place
    from sot_tui.screens.list.selection import Selection
    from sot_tui.screens.requests.questions import Answer, Question
    from sot_tui.screens.terminal.pane import Pane

_JUST_APPEARED = "This question has only just appeared. Read it, then answer again"


class Answerer:
    """Decides whether a key or click may answer the question in the pane, and sends the answer."""

    def __init__(self, screen: Place[None], selection: Selection, pane: Pane, is_typing: Callable[[], bool]) -> None:
        self._screen, self._desk, self._selection, self._pane = screen, screen.desk, selection, pane
        self._is_typing = is_typing
        self._shown: tuple[str, Asked, bool] = ("", Asked(), False)
        """The identity of the entry that was shown last, its question, and whether it was blocked."""
        self._in_flight: set[str] = set()
        """The agents whose answer is being sent."""
        self._advanced_at = 0.0

    def pane_updated(self) -> None:
        """Record the question that the pane shows now. The screen calls this after each update of the pane."""
        line, current = self._selection.line, self._pane.asked
        identity, previous, was_blocked = self._shown
        self._shown = (self._selection.identity, current, line is not None and line.state is State.BLOCKED)
        # A user who selects an entry expects its question. Any other change may come between reading and pressing a
        # key.
        is_replaced = previous.question is not None and previous.question != current.question
        if identity == self._selection.identity and (not was_blocked or is_replaced):
            self._selection.by_user = False

    # -- what the keys would do ----------------------------------------------------------------------------------------

    def key_hints(self) -> list[tuple[Content, str]]:
        """Return the answer keys for the key line."""
        line, asked = self._selection.line, self._pane.asked
        if line is None or self._desk.fleet.stance is not Stance.HOST or self._why_no_question(line):
            return []
        if asked.question is None and self._pane.display:
            return []
        can_tick = asked.request is not None and asked.request.several and self._shows_answers
        step = "" if asked.in_sight or can_tick else "show question"
        return rows.key_hints(asked.question, step, can_submit=self.has_ticks)

    @property
    def _shows_answers(self) -> bool:
        return self._pane.display and self._pane.request_view.shows_answers

    @property
    def has_ticks(self) -> bool:
        """Whether any option is ticked, so that Enter would submit."""
        return bool(self._desk.ticks.of(self._pane.asked.question))

    @property
    def words_label(self) -> str:
        """The key line label for a free-text answer to the shown request. Empty if it accepts none."""
        request = self._pane.asked.request
        if request is None or not request.words:
            return ""
        return "no, say why" if request.kind == PERMISSION else "own answer"

    def _why_no_question(self, line: Line) -> str:
        fleet, now, asked = self._desk.fleet, self._desk.now(), self._pane.asked
        if line.state is State.YOU:
            is_asked = rules.questions_of(fleet, line.one)
            return "Press m, then reply to the question" if is_asked else "Select an agent first"
        if line.state is State.STALE and rules.questions_of(fleet, line.one):
            return f"{line.name} is offline and cannot get an answer. Press z to snooze it, or x to remove it"
        if line.state is not State.BLOCKED:
            return f"{line.name} is not asking anything"
        by_mail = rules.verdict(fleet, line.one, now).fact == "question" and asked.question is None
        if asked.request is None and (by_mail or rules.row_of(fleet, line.one) is None):
            return wording.how_to_answer(fleet, line, now)
        return ""

    def why_not(self, line: Line) -> str:
        """Return why the number keys cannot answer this agent now, or an empty string if they can."""
        if reason := self._why_no_question(line):
            return reason
        if line.one.handle in self._in_flight:
            return "Your answer is on its way"
        return _JUST_APPEARED if self._pane.view.is_opening else ""

    def _is_too_soon(self) -> bool:
        desk, pane = self._desk, self._pane
        shown_at = max(pane.asked_at, self._advanced_at)
        if desk.was_clicked and pane.display and guards.is_too_soon(desk, pane.request_view.moved_at):
            return True
        if self._selection.by_user and self._shown[1] == pane.asked:
            return desk.typed_at - desk.screen_lag < shown_at
        return guards.is_too_soon(desk, shown_at)

    # -- answering -----------------------------------------------------------------------------------------------------

    def answer(self, key: str) -> None:
        """Handle an answer key. If it would approve a partly hidden question, show the whole question instead."""
        desk, (question, in_sight) = self._desk, self._pane.asked
        answer = question and question.answer(key)
        approves_nothing = answer is not None and answer.effect in {DENY, WORDS, TICK}
        acts_now = in_sight or key == NO_KEY or (approves_nothing and self._shows_answers)
        if question and not answer and (acts_now or (question.answers and self._shows_answers)):
            desk.refuse(guards.no_such_answer(question, key))
        elif acts_now and self._is_too_soon():
            desk.refuse(_JUST_APPEARED)
        elif acts_now and question and answer and answer.effect == TICK:
            desk.ticks.toggle(question, key)
            self._screen.time_passed()
            self._screen.show_keys()
        elif key == SUBMIT_KEY and not self.has_ticks:
            desk.refuse(guards.NOTHING_TICKED)
        else:
            self._start(question, key if acts_now else "")

    def answer_in_words(self) -> None:
        """Open the field for a free-text answer to the selected agent's request."""
        question = self._pane.asked.question
        if question and question.words_answer:
            self._start(question, question.words_answer.key)

    def _start(self, question: Question | None, key: str) -> None:
        line = self._selection.require()
        self._in_flight.add(line.one.handle)
        self._screen.run_worker(self._answer(line, question, key), group="answer", exit_on_error=False)

    async def _answer(self, line: Line, question: Question | None, key: str) -> None:
        """Send the answer for `key`. Without a key, open the question on the full screen for the user to choose."""
        try:
            if question is None or (question.dialog and question.dialog.cut and key != NO_KEY):
                question = await self._read_dialog(line, whole=key != NO_KEY)
            if question is None:
                return
            key = key or await self._choose_on_full_screen(line, question)
            if key == TERMINAL_KEY:
                await self._screen.action_act("open")
            elif (answer := question.answer(key)) and await self._give(line, question, answer):
                self._after_answer(line, question, key)
        finally:
            self._in_flight.discard(line.one.handle)
            self._screen.show_keys()

    async def _read_dialog(self, line: Line, *, whole: bool) -> Question | None:
        row = rules.row_of(self._desk.fleet, line.one)
        if row is None:
            self._desk.say(sending.too_late(line))
            return None
        dialog = await self._desk.client.do(ReadWholeDialog(row.id) if whole else ReadDialog(row.id))
        if dialog.fault:
            self._desk.refuse(f"{line.name}: {dialog.fault}")
            return None
        return questions.of_dialog(dialog)

    async def _choose_on_full_screen(self, line: Line, question: Question) -> str:
        from sot_tui.screens.dialogs.whole_dialog import WholeDialog  # noqa: PLC0415  (not in the first frame)

        is_still_here = self._screen.is_active and not self._is_typing() and self._selection.key == line.one.handle
        return await self._screen.wait_for(WholeDialog(self._desk, line, question)) if is_still_here else ""

    async def _give(self, line: Line, question: Question, answer: Answer) -> bool:
        """Send an answer, after confirmation if needed, and return whether it was accepted."""
        from sot_tui.screens.dialogs.own_words import OwnWords  # noqa: PLC0415  (not in the first frame)

        desk = self._desk
        if answer.effect == WORDS and question.request:
            return await self._screen.wait_for(OwnWords(desk, line, question, question.request))
        if answer.warning and not await self._confirm(line, question, answer):
            return False
        keys = desk.ticks.of(question) if answer.key == SUBMIT_KEY else (answer.key,)
        outcome = await sending.send(desk, line, question, keys)
        desk.say(outcome)
        return outcome.good

    async def _confirm(self, line: Line, question: Question, answer: Answer) -> bool:
        from sot_tui.screens.dialogs.confirm import Confirm  # noqa: PLC0415  (not in the first frame)

        desk, opened_at = self._desk, monotonic()
        if answer.effect == CHANGE_MODE:
            title, verb = f"Change the mode of {line.name}?", "Change mode"
            effect = "The mode decides what it may do without asking you."
        else:
            title, verb = f"Give {line.name} lasting rights?", "Allow"
            effect = "This answer also covers later requests."
        about = question.request.title if question.request else wording.summary(desk.fleet, line, desk.now())
        facts = (("Request", about), ("Answer", " ".join(answer.label.split())), ("Effect", effect))
        if not await self._screen.wait_for(Confirm(desk, title, facts, verb)):
            return False
        if desk.was_clicked and guards.is_too_soon(desk, opened_at):  # the second half of a double click
            desk.refuse("That button had only just appeared. Nothing was sent")
            return False
        return True

    def _after_answer(self, line: Line, question: Question, key: str) -> None:
        """Select the next agent that needs the user, unless this one has more questions."""
        desk, request = self._desk, question.request
        current = desk.line(line.one.handle)
        if current is None or key in question.unfinished:
            return
        if request is None:
            # A question that the agent reports now is a new one. Only the registry lags behind the answer.
            if rules.verdict(desk.fleet, current.one, desk.now()).fact:
                desk.have_answered(current.one.handle)
        elif any(other.id != request.id for other in rules.answerable(desk.fleet, current.one, desk.now())):
            return
        self.advance(line.one.handle)

    def advance(self, answered: str) -> None:
        """Select the next agent that needs the user, unless the user has left the answered one meanwhile."""
        if self._selection.key == answered and self._screen.has_list():
            self._selection.select(self._selection.next_need(shown_only=True))
            self._selection.by_user, self._advanced_at = False, monotonic()
