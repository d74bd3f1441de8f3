"""The questions in the person's inbox, as part of its count: each is its asker's need, and not also a new message."""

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


def counted(home: Home, person: str, mail: Mail, waits: Sequence[Waits], listed: Container[str]) -> Mail:
    """Add them to a count. That of an asker who is not `listed` has no line to stand on, so it stays a message too."""
    try:
        asked, answered = questions.put_to(home, person).values(), questions.marked(home, person)
    except Unreadable as fault:
        return mail._replace(trust=MailCount.FAULT, words=mail.words or fault.sentence)
    unopened = {one.line for one in waits}
    new = (one for one in asked if one.line in unopened or (not one.read and one.line <= mail.total))
    return mail._replace(
        questions=tuple(as_request(one) for one in asked if one.id not in answered),
        not_news=sum(one.id in answered or one.asker in listed for one in new),
    )


def as_request(one: questions.Question) -> Request:
    """Return a question in the form that dialogs have."""
    lines = tuple(one.text.split("\n"))
    return Request(one.id, one.asker, MAIL, one.since, QUESTION, one.title, lines, one.choices, OWN_WORDS)


def stamp(home: Home, person: str) -> int:
    """Return a number that changes with each answer."""
    try:
        return home.disk.stat(questions.marks_file(home, person)).st_size
    except OSError:
        return 0
