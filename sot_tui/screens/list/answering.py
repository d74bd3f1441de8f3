"""How the selected line's question is answered: through a door where one is open, else by keys in its row.

No key answers what was not all in sight when it was typed, or what has only just come there by itself. After an answer
the cursor goes to the next need.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING

from textual import on, work

from sot_tui.engine.client import AnswerDialog, AnswerNeed, Outcome, ReadWholeDialog
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import Stance, State
from sot_tui.screens.list import wording
from sot_tui.screens.list.entering import Entering
from sot_tui.screens.terminal import question
from sot_tui.screens.terminal.pane import Asked, Pane

if TYPE_CHECKING:
    from textual.content import Content

    from sot_tui.fleet.glance import Line
    from sot_tui.screens.desk import Desk


class Answering(Entering):
    """The cockpit, whose number keys answer."""

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        desk.on_answered = self._go_on
        self._asked: tuple[str, Asked, bool] = ("", Asked(), False)
        """The line that was shown last, what it asked, and whether it was blocked."""
        self._answering: set[str] = set()
        self._moved_on_at = 0.0

    def _show_pane(self) -> None:
        super()._show_pane()
        line, (whose, asked, was_blocked) = self.selected, self._asked
        self._asked = (self._identity, self.pane.asked, line is not None and line.state is State.BLOCKED)
        # Who moves to a line knows that it asks; any other change may come between the eye and the key.
        if whose == self._identity and (not was_blocked or (asked.dialog.lines and asked[:2] != self.pane.asked[:2])):
            self._chosen_by_hand = False

    @on(Pane.Changed)
    def _keep_question_in_sight(self) -> None:
        if self.pane.asked.in_sight:
            self.app.clear_notifications()

    def tells_push(self, words: str, *, good: bool) -> bool:
        """Say it at the foot while a toast would hide a question, or what is typed."""
        hides = self.pane.asked.in_sight or self.takes_keys or self.prompt_bar.draft is not None
        if hides:
            self.desk.say(Outcome(good, words))
        return hides

    def leading_keys(self) -> list[tuple[Content, str]]:
        """Return the keys that answer."""
        line, asked = self.selected, self.pane.asked
        if line is None or self.desk.fleet.stance is not Stance.HOST or self._why_no_question(line):
            return []
        if asked.in_sight:
            return question.answer_keys(asked.dialog.keys, "answer")
        return question.answer_keys(("1",), "show question") if asked.dialog.lines or not self.pane.display else []

    def _why_no_question(self, line: Line) -> str:
        fleet = self.desk.fleet
        if line.state is State.YOU:
            is_asked = rules.questions_of(fleet, line.one)
            return "Press m, then reply to the question" if is_asked else "Select an agent first"
        if line.state is State.STALE and rules.questions_of(fleet, line.one):
            return f"{line.name} is offline and cannot get an answer. Press z to snooze it, or x to remove it"
        if line.state is not State.BLOCKED:
            return f"{line.name} is not asking anything"
        by_mail = (
            rules.verdict(fleet, line.one, self.desk.now()).fact == "question" and not self.pane.asked.dialog.lines
        )
        if self.pane.asked.request is None and (by_mail or rules.row_of(fleet, line.one) is None):
            return wording.how_to_answer(fleet, line, self.desk.now())
        return ""

    def _why_no_answer(self, line: Line) -> str:
        if why := self._why_no_question(line):
            return why
        if line.one.handle in self._answering:
            return "Your answer is on its way"
        by_hand = self._chosen_by_hand and self._asked[1] == self.pane.asked
        since = max(self.pane.asked_at, self._moved_on_at) + (0 if by_hand else question.READ_SECS)
        if self.pane.view.is_opening or (self.pane.asked.in_sight and self.desk.typed_at < since):
            return "This question has only just appeared. Read it, then press the number again"
        return ""

    def action_answer(self, key: str) -> None:
        """Give an answer to what the selected line asks."""
        self._answering.add(self._chosen().one.handle)
        self._answer(self._chosen(), self.pane.asked, key)

    def answer_in_words(self) -> None:
        """Open the field for an answer to the selected line's request."""
        self._answer(self._chosen(), self.pane.asked._replace(in_sight=True), self.pane.asked.dialog.keys[-1])

    @work(group="answer", exit_on_error=False)
    async def _answer(self, line: Line, asked: Asked, key: str) -> None:
        row = rules.row_of(self.desk.fleet, line.one)
        try:
            if not asked.in_sight:
                if row and not asked.request and (asked.dialog.cut or not asked.dialog.lines):
                    asked = Asked(await self.desk.client.do(ReadWholeDialog(row.id)))
                if asked.dialog.fault:
                    self.desk.refuse(f"{line.name}: {asked.dialog.fault}")
                    return
                is_typing = self.takes_keys or self.prompt_bar.draft
                still_here = self.is_active and not is_typing and self.lines.selected == line.one.handle
                key = await self.ask("whole dialog", line.name, asked.dialog) if still_here else ""
            if key and key not in asked.dialog.keys:
                self.desk.refuse(f"This question has no answer {key}")
            elif key and await self._given(line, row.id if row else "", asked, key):
                self._go_on(line.one.handle)
        finally:
            self._answering.discard(line.one.handle)

    async def _given(self, line: Line, row: str, asked: Asked, key: str) -> bool:
        """Give an answer, and tell whether the line has all that it asked for."""
        desk, request = self.desk, asked.request
        if request is None:
            outcome = await desk.client.do(AnswerDialog(row, key, asked.dialog.lines))
        elif key == asked.dialog.keys[-1]:
            outcome = Outcome(good=bool(await self.ask("own words", request)))
        else:
            outcome = await desk.client.do(AnswerNeed(request.id, (int(key),)))
        desk.say(outcome)
        now = desk.line(line.one.handle)
        if not outcome.good or now is None or key in asked.unfinished:
            return False
        # What an agent reports now is a new question; only the registry's word lags behind the answer.
        if request is None and rules.verdict(desk.fleet, now.one, desk.now()).fact:
            desk.have_answered(now.one.handle)
        return request is None or all(one.id == request.id for one in rules.answerable(desk.fleet, now.one, desk.now()))

    def _go_on(self, answered: str) -> None:
        """Go to the next need, unless the person has gone elsewhere meanwhile."""
        if self.lines.selected == answered and self.has_list():
            self.select(self.next_need(shown_only=True))
            self._chosen_by_hand, self._moved_on_at = False, monotonic()
