"""The requests that wait at a door, whichever it is: each takes one answer, which goes back the way it came."""

from __future__ import annotations

import os
from dataclasses import dataclass
from typing import TYPE_CHECKING
from unicodedata import category

from sot_tui.agents.doors.effects import NO_NUMBER
from sot_tui.agents.doors.request_form import NO, PERMISSION, Form, Reply, as_text
from sot_tui.agents.report import NAME_LIMIT, WORDS_LIMIT
from sot_tui.base.errors import Refused
from sot_tui.engine.client import Outcome
from sot_tui.fleet import needs, state as rules
from sot_tui.fleet.values import Request

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from sot_tui.engine.client import AnswerNeed
    from sot_tui.engine.core import Core

TOO_LATE = "too late: it was answered at its terminal first, or has ended; your answer was not used"
ALREADY_ANSWERED = "too late: it was already answered; your answer was not used"
MOST_RETIRED = 1000
NOT_KNOWN = "its agent did not confirm the answer; look at its terminal"
MOST_WORDS = 20_000
REFUSAL = [NO_NUMBER - 1]
"""What `chosen` returns for the answer 0."""


@dataclass(slots=True)
class Waiting:
    """One request, at the question that it has come to."""

    id: str
    session: str
    asker: str
    door: str
    since: float
    form: Form
    send: Callable[[Reply], Awaitable[str]]
    """Returns why the agent has not taken the reply, if so; raises Refused where the request still waits."""
    answered: bool = False
    pid: int = 0
    """The agent's process, where one conversation can be open in several."""
    former_ids: tuple[str, ...] = ()

    @property
    def shown_form(self) -> Form:
        """Return the form, without its answers if it cannot be shown in full."""
        return self.form if self.form.is_whole else self.form.without_answers()

    @property
    def request(self) -> Request:
        """Return it as the fleet holds it."""
        form = self.shown_form
        return Request(
            self.id, self.session, self.door, self.since, form.kind,
            title=" ".join(form.title[:WORDS_LIMIT].split()),
            lines=tuple(map(_reveal_invisible, form.lines)),
            options=tuple(map(_reveal_invisible, form.options)),
            words=form.words, several=form.several, asker=self.asker[:NAME_LIMIT], pid=self.pid,
            effects=form.effects, body_format=form.body_format, body_start=form.body_start,
            action=form.action, command=form.command, paths=form.paths, folder=form.folder, escalates=form.escalates,
        )  # fmt: skip


def _reveal_invisible(text: str) -> str:
    """Spell out zero-width characters: in a command they make another word of one that looks the same."""
    return (
        text if text.isascii() else "".join(f"<U+{ord(sign):04X}>" if category(sign) == "Cf" else sign for sign in text)
    )


class Requests:
    """All that wait in one engine."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._waiting: list[Waiting] = []
        self._retired: dict[str, str] = {}
        """Why each of the latest ids takes no answer any more."""

    def add(self, one: Waiting) -> None:
        """Offer a request."""
        self._waiting.append(one)
        self._show()

    def remove(self, one: Waiting) -> None:
        """Offer it no longer."""
        self._waiting.remove(one)
        for old_id in (*one.former_ids, one.id):
            self._retire(old_id, ALREADY_ANSWERED if one.answered else TOO_LATE)
        self._show()

    def replace(self, one: Waiting, new_id: str, form: Form, why: str) -> None:
        """Offer another version of a request; an answer to the old id is refused with `why`."""
        self._retire(one.id, why)
        one.former_ids = (*one.former_ids, one.id)[-MOST_RETIRED:]
        one.id, one.form = new_id, form
        self._show()

    async def answer(self, given: AnswerNeed) -> Outcome | None:
        """Give an answer; None when nothing waits here under its id. Raises Refused for one that does not fit."""
        one = next((one for one in self._offered() if one.id == given.id), None)
        if one is None:
            is_being_answered = any(other.id == given.id for other in self._waiting)
            why = ALREADY_ANSWERED if is_being_answered else self._retired.get(given.id)
            return Outcome.failure(f"{given.id}: {why}") if why else None
        asked, fleet = one.request, self._core.fleet
        if any(it.id == one.id for it in fleet.mail_of(fleet.operator).questions):  # a sender picks its question's id
            one.id = os.urandom(4).hex()
            self._show()
            raise Refused(f"a question had the same id as a dialog, which is now {one.id}; nothing was sent")
        who = next((rules.named(it) for it in rules.lines(fleet) if asked in rules.requests_of(fleet, it)), "a session")
        numbers = chosen(asked, given)
        labels = [NO] if numbers == REFUSAL else [asked.options[number] for number in numbers]
        what = ", ".join(f"“{label[:NAME_LIMIT]}”" for label in labels)
        what = what or ("a no with your words" if asked.kind == PERMISSION else "your words")
        after = one.form.refusal if numbers == REFUSAL else one.form.after(numbers, as_text(given.text))
        if after is None:
            raise Refused(f"{one.id} takes no answer from here; answer it in its terminal")
        if isinstance(after, Form):
            self.replace(one, needs.id_of(one.id), after, ALREADY_ANSWERED)
            return Outcome(good=True, sentence=f"noted {what}; {who} has another question ({one.id})")
        one.answered = True
        try:
            why = await one.send(after)
        except Refused:
            one.answered = False
            raise
        finally:
            self._show()
        about = asked.title.removeprefix("approve ")[:NAME_LIMIT]
        return Outcome(not why, f"{who}: {why}" if why else f"sent {what} to {who} ({about})")

    def _offered(self) -> list[Waiting]:
        found = (one for one in self._waiting if not one.answered)
        return sorted(found, key=lambda one: one.since)

    def _retire(self, old_id: str, why: str) -> None:
        self._retired[old_id] = why
        if len(self._retired) > MOST_RETIRED:
            del self._retired[next(iter(self._retired))]

    def _show(self) -> None:
        self._core.update(requests={one.id: one.request for one in self._offered()})


def chosen(asked: Request, given: AnswerNeed) -> list[int]:
    """Return the chosen options, counted from 0: none for words, `REFUSAL` for 0. Raises Refused for a misfit."""
    numbers = sorted(set(given.numbers))
    if bool(numbers) == bool(given.text.strip()):
        raise Refused("an answer is either a number or some words")
    if NO_NUMBER in numbers:
        if len(numbers) > 1:
            raise Refused(f"{NO_NUMBER} refuses the request, so it cannot be combined with other answers")
        return REFUSAL
    if not asked.options and not asked.words:
        raise Refused(f"{asked.id} takes no answer from here; answer it in its terminal")
    if not numbers and not asked.words:
        raise Refused(f"{asked.id} is answered by keys, so it takes a number and no words")
    if len(given.text) > MOST_WORDS:
        raise Refused(f"an answer has up to {MOST_WORDS:,} characters")
    if len(numbers) > 1 and not asked.several:
        raise Refused(f"{asked.id} takes only one answer")
    words = ", and takes words" if asked.words else ""
    for number in numbers:
        if not 1 <= number <= len(asked.options):
            raise Refused(f"{asked.id} has no answer {number}; it has {len(asked.options)}{words}")
    return [number - 1 for number in numbers]
