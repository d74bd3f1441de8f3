"""Answers questions that agents sent to the user as mail, either by id or by a reply that quotes them."""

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


async def answer(core: Core, mailroom: Mailroom, command: AnswerNeed) -> Outcome | None:
    """Send the answer to a mailed question. Return None if no question has the command's id."""
    home, operator = core.home, core.fleet.operator

    def send() -> Outcome | None:
        question = None
        try:
            if not (question := questions.put_to(home, operator).get(command.id)):
                return None
            if command.text or len(command.numbers) != 1:  # a single number that is not an option is a free-text answer
                chosen(open_questions.as_request(question), command)
            text_reply = questions.Reply(questions.ANSWER, command.text)
            reply = question.meaning(str(command.numbers[0])) if command.numbers else text_reply
            if tuple(command.numbers) == (NO_NUMBER,):
                reply = questions.Reply(questions.ANSWER, DECLINED)
            return Outcome(True, replying.send(home, core.environ, os.path.basename(home.path), question, reply))
        except SotError as error:
            return Outcome(good=False, sentence=error.sentence) if question else None

    outcome = await core.run("send", send) if operator else None
    if outcome:  # recount first, so the need is gone when the answer is confirmed
        handles = core.fleet.agents
        core.tell(MailCounted(await core.run("count", lambda: mailroom.counted(handles, (), operator))))
    return outcome


def answer_in(fleet: Fleet, message: Send) -> AnswerNeed | None:
    """Convert an outgoing message into an answer if it quotes an open question from its recipient."""
    quote = re.search(rf"(?m)^(?:@\S+ wrote.*:\n)?> \[question ({questions.ID}).*(?:\n>.*)*", message.text)
    reply_text = message.text.replace(quote[0], "", 1).strip() if quote else ""
    for question in fleet.mail_of(fleet.operator).questions:
        if quote and reply_text and (question.id, question.session) == (quote[1], message.to):
            numbers = (int(reply_text),) if re.fullmatch("[1-9]", reply_text) else ()
            return AnswerNeed(question.id, numbers, "" if numbers else reply_text)
    return None
