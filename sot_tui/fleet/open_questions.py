"""Adds the questions in the user's inbox to its mail count.

Each question is shown as a need of its sender, so it is not also counted as a new message.
"""

from __future__ import annotations

from sot_tui.agents.doors.request_form import OWN_WORDS, QUESTION
from sot_tui.base.errors import Unreadable
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import questions
from sot_tui.fleet.values import MAIL, MailCount, Request

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from sot_tui.comm.home import Home
    from sot_tui.fleet.unopened_mail import Waits
    from sot_tui.fleet.values import Mail


def counted(home: Home, operator: str, mail: Mail, unopened_messages: Sequence[Waits], listed: Container[str]) -> Mail:
    """Add the user's open questions to `mail`. A question whose sender is not in `listed` also counts as a message."""
    try:
        asked, answered = questions.put_to(home, operator).values(), questions.marked(home, operator)
    except Unreadable as error:
        return mail._replace(trust=MailCount.FAULT, words=mail.words or error.sentence)
    unopened = {item.line for item in unopened_messages}
    new = (item for item in asked if item.line in unopened or (not item.read and item.line <= mail.total))
    return mail._replace(
        questions=tuple(as_request(item) for item in asked if item.id not in answered),
        not_news=sum(item.id in answered or item.asker in listed for item in new),
    )


def as_request(question: questions.Question) -> Request:
    """Convert a mailed question to a `Request`, the type that also represents dialogs."""
    lines = tuple(question.text.split("\n"))
    return Request(
        question.id, question.asker, MAIL, question.since, QUESTION, question.title, lines, question.choices, OWN_WORDS
    )


def stamp(home: Home, operator: str) -> int:
    """Return a number that changes whenever the user answers a question."""
    try:
        return home.disk.stat(questions.marks_file(home, operator)).st_size
    except OSError:
        return 0
