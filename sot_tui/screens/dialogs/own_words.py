"""A dialog for answering an agent's request with free text. Text that fails to send is kept as a draft."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical
from textual.content import Content
from textual.widgets import Input

from sot_tui.agents.doors.request_form import PERMISSION
from sot_tui.engine.client import UNSENT_PROMPT
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.messages.drafts import Draft
from sot_tui.screens.prompts.recipients import recipient_of
from sot_tui.screens.requests import sending
from sot_tui.screens.widgets.field import Field
from sot_tui.screens.widgets.status_lines import KeyLine, labelled

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.fleet.glance import Line
    from sot_tui.fleet.values import Request
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.requests.questions import Question


class OwnWords(Dialog[bool]):
    """Takes a one-line answer to a request. Returns whether the answer was sent."""

    WHERE = Where.OWN_WORDS
    AUTO_FOCUS = "#own-text"

    def __init__(self, desk: Desk, line: Line, question: Question, request: Request) -> None:
        super().__init__(desk)
        self._line, self._question, self._request = line, question, request
        self._recipient = recipient_of(desk.fleet, line)
        self._slot = f"{UNSENT_PROMPT}answer-{request.id}"
        self._is_sending = False

    def compose(self) -> ComposeResult:
        request = self._request
        options = [f"{number}  {label}" for number, label in enumerate(request.options, 1) if request.several]
        meaning = "Numbers like 1,3, or your own words" if request.several else request.words
        with Vertical(id="own"):
            yield show.Words(show.words(f"{self._line.name}: {request.title}", "b"), id="own-question")
            yield show.Words(Content("\n").join(map(show.words, (*options, f"{meaning}:"))), id="own-meaning")
            yield Field(self.desk.unsent_answers.get(request.id, ""), id="own-text", compact=True)
            yield show.Words(id="own-fault")
            yield KeyLine(Where.OWN_WORDS)

    def on_mount(self) -> None:
        """For a permission request, label the send key "refuse and send", because a text answer denies the request."""
        if self._request.kind == PERMISSION:
            self.piece("keys", KeyLine).show(
                action._replace(label="refuse and send") if action.name == "send" else action
                for action in labelled(Where.OWN_WORDS)
            )

    @on(Input.Changed)
    def _remember(self, event: Input.Changed) -> None:
        self.desk.unsent_answers[self._request.id] = event.value

    @on(Input.Submitted)
    def action_send(self) -> None:
        """Send the answer. The app owns the worker, so closing this dialog does not cancel it."""
        text = self.piece("own-text", Input).value.strip()
        if text and not self._is_sending:
            self._is_sending = True
            self.app.run_worker(self._send(text), exit_on_error=False)

    async def _send(self, text: str) -> None:
        desk = self.desk
        by_number = self._request.several and re.fullmatch(r"[1-9]([, ]+[1-9])*", text)
        keys = tuple(filter(str.isdecimal, text)) if by_number else ()
        try:
            outcome = await sending.send(desk, self._line, self._question, keys, "" if keys else text)
        finally:
            self._is_sending = False
        if outcome.good:
            desk.unsent_answers.pop(self._request.id, None)
            if draft := desk.drafts.get(self._slot):
                await desk.drafts.drop(draft)
            desk.say(outcome)
            if self.is_active:
                self.dismiss(result=True)
            return
        await self._keep_draft(text, outcome.sentence)
        error = f"{outcome.sentence.removesuffix('.')}. Your text is in the drafts (u)"
        if self.is_open:
            self.put("own-fault", show.words(error, "$error"))
        else:
            desk.refuse(error)

    def action_back(self) -> None:
        """Close, and keep the text as a draft: the request may be settled before the user comes back."""
        text = self.piece("own-text", Input).value.strip()
        if not self._is_sending:
            self.app.run_worker(self._keep_draft(text), exit_on_error=False)
        self.dismiss(result=False)

    async def _keep_draft(self, text: str, error: str = "") -> None:
        drafts, about = self.desk.drafts, f"Answer for {self._line.name}"
        draft = drafts.open(Draft(self._slot, about=about, left=(self._recipient,) if self._recipient else ()))
        draft.text, draft.refused = text, error or draft.refused
        await (drafts.keep(draft) if text else drafts.drop(draft))
