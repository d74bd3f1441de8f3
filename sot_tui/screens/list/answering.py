"""Answers the selected agent's question: through its hook or server if it has one, else by keys in its terminal.

A key never answers a question that was not fully visible when the key was pressed, or that has only just appeared by
itself. After an answer, the selection moves to the next agent that needs the user.
"""

from __future__ import annotations

from functools import partial
from time import monotonic
from typing import TYPE_CHECKING

from sot_tui.engine.client import AnswerDialog, AnswerNeed, Outcome, ReadWholeDialog
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import Stance, State
from sot_tui.screens.list import wording
from sot_tui.screens.terminal import question
from sot_tui.screens.terminal.pane import Asked

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.content import Content

    from sot_tui.fleet.glance import Line
    from sot_tui.screens.base_screen import Place
    from sot_tui.screens.list.selection import Selection
    from sot_tui.screens.terminal.pane import Pane


class Answerer:
    """Decides whether a key may answer the question in the pane, and sends the answer."""

    def __init__(self, screen: Place[None], selection: Selection, pane: Pane, is_typing: Callable[[], bool]) -> None:
        self._screen, self._desk, self._selection, self._pane = screen, screen.desk, selection, pane
        self._is_typing = is_typing
        self._shown: tuple[str, Asked, bool] = ("", Asked(), False)
        """The identity of the line that was shown last, its question, and whether it was blocked."""
        self._in_flight: set[str] = set()
        """The agents whose answer is being sent."""
        self._advanced_at = 0.0

    def pane_updated(self) -> None:
        """Note what the pane shows now. The screen calls this after each update of the pane."""
        line, current = self._selection.line, self._pane.asked
        identity, previous, was_blocked = self._shown
        self._shown = (self._selection.identity, current, line is not None and line.state is State.BLOCKED)
        # A user who moves to a line knows that it asks. Any other change may come between reading and pressing a key.
        is_replaced = previous.dialog.lines and previous[:2] != current[:2]
        if identity == self._selection.identity and (not was_blocked or is_replaced):
            self._selection.by_user = False

    def key_hints(self) -> list[tuple[Content, str]]:
        """Return the answer keys for the key line."""
        line, asked = self._selection.line, self._pane.asked
        if line is None or self._desk.fleet.stance is not Stance.HOST or self._why_no_question(line):
            return []
        if asked.in_sight:
            return question.answer_keys(asked.dialog.keys, "answer")
        return question.answer_keys(("1",), "show question") if asked.dialog.lines or not self._pane.display else []

    def _why_no_question(self, line: Line) -> str:
        fleet, now, asked = self._desk.fleet, self._desk.now(), self._pane.asked
        if line.state is State.YOU:
            is_asked = rules.questions_of(fleet, line.one)
            return "Press m, then reply to the question" if is_asked else "Select an agent first"
        if line.state is State.STALE and rules.questions_of(fleet, line.one):
            return f"{line.name} is offline and cannot get an answer. Press z to snooze it, or x to remove it"
        if line.state is not State.BLOCKED:
            return f"{line.name} is not asking anything"
        by_mail = rules.verdict(fleet, line.one, now).fact == "question" and not asked.dialog.lines
        if asked.request is None and (by_mail or rules.row_of(fleet, line.one) is None):
            return wording.how_to_answer(fleet, line, now)
        return ""

    def why_not(self, line: Line) -> str:
        """Return why a number key cannot answer this line now. Empty if it can."""
        if reason := self._why_no_question(line):
            return reason
        if line.one.handle in self._in_flight:
            return "Your answer is on its way"
        pane = self._pane
        by_user = self._selection.by_user and self._shown[1] == pane.asked
        readable_at = max(pane.asked_at, self._advanced_at) + (0 if by_user else question.READ_SECS)
        if pane.view.is_opening or (pane.asked.in_sight and self._desk.typed_at < readable_at):
            return "This question has only just appeared. Read it, then press the number again"
        return ""

    def answer(self, key: str) -> None:
        """Answer the selected agent's question with a number key."""
        self._in_flight.add(self._selection.require().one.handle)
        self._start(self._pane.asked, key)

    def answer_in_words(self) -> None:
        """Open the field for a free-text answer to the selected agent's request."""
        self._start(self._pane.asked._replace(in_sight=True), self._pane.asked.dialog.keys[-1])

    def _start(self, asked: Asked, key: str) -> None:
        work = partial(self._answer, self._selection.require(), asked, key)
        self._screen.run_worker(work, group="answer", exit_on_error=False)

    async def _answer(self, line: Line, asked: Asked, key: str) -> None:
        from sot_tui.screens.dialogs.whole_dialog import WholeDialog  # noqa: PLC0415  (not in the first frame)

        desk, screen = self._desk, self._screen
        row = rules.row_of(desk.fleet, line.one)
        try:
            if not asked.in_sight:
                if row and not asked.request and (asked.dialog.cut or not asked.dialog.lines):
                    asked = Asked(await desk.client.do(ReadWholeDialog(row.id)))
                if asked.dialog.fault:
                    desk.refuse(f"{line.name}: {asked.dialog.fault}")
                    return
                still_here = screen.is_active and not self._is_typing() and self._selection.key == line.one.handle
                key = await screen.wait_for(WholeDialog(desk, line.name, asked.dialog)) if still_here else ""
            if key and key not in asked.dialog.keys:
                desk.refuse(f"This question has no answer {key}")
            elif key and await self._send(line, row.id if row else "", asked, key):
                self.advance(line.one.handle)
        finally:
            self._in_flight.discard(line.one.handle)

    async def _send(self, line: Line, row: str, asked: Asked, key: str) -> bool:
        """Send an answer, and return whether the agent has nothing more to ask."""
        from sot_tui.screens.dialogs.own_words import OwnWords  # noqa: PLC0415  (not in the first frame)

        desk, request = self._desk, asked.request
        if request is None:
            outcome = await desk.client.do(AnswerDialog(row, key, asked.dialog.lines))
        elif key == asked.dialog.keys[-1]:
            outcome = Outcome(good=bool(await self._screen.wait_for(OwnWords(desk, request))))
        else:
            outcome = await desk.client.do(AnswerNeed(request.id, (int(key),)))
        desk.say(outcome)
        current = desk.line(line.one.handle)
        if not outcome.good or current is None or key in asked.unfinished:
            return False
        if request is not None:
            return all(other.id == request.id for other in rules.answerable(desk.fleet, current.one, desk.now()))
        # A question that the agent reports now is a new one. Only the registry lags behind the answer.
        if rules.verdict(desk.fleet, current.one, desk.now()).fact:
            desk.have_answered(current.one.handle)
        return True

    def advance(self, answered: str) -> None:
        """Select the next agent that needs the user, unless the user has left the answered one meanwhile."""
        if self._selection.key == answered and self._screen.has_list():
            self._selection.select(self._selection.next_need(shown_only=True))
            self._selection.by_user, self._advanced_at = False, monotonic()
