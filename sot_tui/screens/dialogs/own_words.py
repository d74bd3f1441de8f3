"""An answer in the person's own words. It stays open, with its text, until the agent has taken it."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Input

from sot_tui.engine.client import AnswerNeed
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.field import Field
from sot_tui.screens.widgets.status_lines import KeyLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.fleet.values import Request
    from sot_tui.screens.desk import Desk


class OwnWords(Dialog[bool]):
    """One line of words for one request."""

    WHERE = Where.OWN_WORDS
    AUTO_FOCUS = "#own-text"

    def __init__(self, desk: Desk, asked: Request) -> None:
        super().__init__(desk)
        self._asked, self._sending = asked, False

    def compose(self) -> ComposeResult:
        """Lay out what is asked, what words mean here, the field, and why they were not taken."""
        asked = self._asked
        options = [f"{number}  {label}" for number, label in enumerate(asked.options, 1) if asked.several]
        meaning = "Numbers like 1,3, or your own words" if asked.several else asked.words
        with Vertical(id="own"):
            yield show.Words(show.words(asked.title, "b"), id="own-question")
            yield show.Words(Content("\n").join(map(show.words, (*options, f"{meaning}:"))), id="own-meaning")
            yield Field(self.desk.unsent_answers.get(asked.session, ""), id="own-text", compact=True)
            yield show.Words(id="own-fault")
            yield KeyLine(Where.OWN_WORDS)

    @on(Input.Changed)
    def _keep(self, event: Input.Changed) -> None:
        self.desk.unsent_answers[self._asked.session] = event.value

    @on(Input.Submitted)
    def action_send(self) -> None:
        """Send the words, once."""
        text = self.piece("own-text", Input).value.strip()
        if text and not self._sending:
            self._sending = True
            by_number = self._asked.several and re.fullmatch(r"[1-9]([, ]+[1-9])*", text)
            numbers = tuple(int(sign) for sign in text if by_number and sign.isdecimal())
            self._send(AnswerNeed(self._asked.id, numbers, "" if numbers else text))

    @work(exit_on_error=False)
    async def _send(self, answer: AnswerNeed) -> None:
        try:
            outcome = await self.desk.client.do(answer)
        finally:
            self._sending = False
        if not outcome.good:
            self.put("own-fault", show.words(outcome.sentence, "$error"))
            return
        self.desk.unsent_answers.pop(self._asked.session, None)
        self.desk.say(outcome)
        if self.is_active:
            self.dismiss(result=True)
