"""The person's answers to questions that came as mail: by id, or by a reply that quotes the question."""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING

from sot_tui.agents.doors.effects import NO_NUMBER
from sot_tui.agents.doors.request_form import DECLINED
from sot_tui.base.errors import SotError
from sot_tui.comm import questions
from sot_tui.engine.client import AnswerNeed, Outcome
from sot_tui.engine.doors.requests import chosen
from sot_tui.engine.next_fleet import MailCounted
from sot_tui.fleet import open_questions
from sot_tui.session import replying

if TYPE_CHECKING:
    from sot_tui.engine.client import Send
    from sot_tui.engine.core import Core
    from sot_tui.engine.mail.mailroom import Mailroom
    from sot_tui.fleet.values import Fleet


async def answer(core: Core, mailroom: Mailroom, given: AnswerNeed) -> Outcome | None:
    """Give an answer; None if no question is known to have its id."""
    home, person = core.home, core.fleet.operator

    def send() -> Outcome | None:
        asked = None
        try:
            if not (asked := questions.put_to(home, person).get(given.id)):
                return None
            if given.text or len(given.numbers) != 1:  # a single number that is no choice is the answer itself
                chosen(open_questions.as_request(asked), given)
            words = questions.Reply(questions.ANSWER, given.text)
            reply = asked.meaning(str(given.numbers[0])) if given.numbers else words
            if tuple(given.numbers) == (NO_NUMBER,):
                reply = questions.Reply(questions.ANSWER, DECLINED)
            return Outcome(True, replying.send(home, core.environ, os.path.basename(home.path), asked, reply))
        except SotError as fault:
            return Outcome(good=False, sentence=fault.sentence) if asked else None

    outcome = await core.run("send", send) if person else None
    if outcome:  # the need is gone by the time its answer is confirmed
        handles = core.fleet.agents
        core.tell(MailCounted(await core.run("count", lambda: mailroom.counted(handles, (), person))))
    return outcome


def answer_in(fleet: Fleet, sent: Send) -> AnswerNeed | None:
    """Return the answer that a message is, if it quotes an open question of its recipient."""
    quote = re.search(rf"(?m)^(?:@\S+ wrote.*:\n)?> \[question ({questions.ID}).*(?:\n>.*)*", sent.text)
    words = sent.text.replace(quote[0], "", 1).strip() if quote else ""
    for asked in fleet.mail_of(fleet.operator).questions:
        if quote and words and (asked.id, asked.session) == (quote[1], sent.to):
            numbers = (int(words),) if re.fullmatch("[1-9]", words) else ()
            return AnswerNeed(asked.id, numbers, "" if numbers else words)
    return None
