"""Answers questions that agents sent to the user as mail, either by id or by a reply that quotes them."""

from __future__ import annotations

import os
import re
from typing import TYPE_CHECKING

from sot_tui.agents.channels.effects import NO_NUMBER
from sot_tui.agents.channels.request_form import DECLINED
from sot_tui.base.errors import SotError
from sot_tui.caller import replying
from sot_tui.comm import questions
from sot_tui.engine.answers.pending import parse_chosen_option_indexes
from sot_tui.engine.client import AnswerAgentRequest, CommandOutcome
from sot_tui.engine.fleet_events import UnreadCountsUpdated
from sot_tui.fleet import open_questions

if TYPE_CHECKING:
    from sot_tui.engine.client import SendMessage
    from sot_tui.engine.core import EngineCore
    from sot_tui.engine.mail.mail_service import MailService
    from sot_tui.fleet.values.fleet import Fleet


async def answer_mail_question(
    core: EngineCore, mailroom: MailService, command: AnswerAgentRequest
) -> CommandOutcome | None:
    """Send the user's answer to a question that an agent asked by mail. Return None if the question id is unknown."""
    home = core.home
    operator = core.fleet.operator

    def validate_and_send_answer() -> CommandOutcome | None:
        question = None
        try:
            question = questions.read_questions(home, operator).get(command.id)
            if not question:
                return None
            if command.text or len(command.numbers) != 1:  # a single number that is not an option is a free-text answer
                parse_chosen_option_indexes(open_questions.convert_mailed_question_to_request(question), command)
            text_reply = questions.QuestionReply(questions.ANSWER, command.text)
            reply = question.parse_answer(str(command.numbers[0])) if command.numbers else text_reply
            if tuple(command.numbers) == (NO_NUMBER,):
                return _decline(core, question)
            return _send_reply(core, question, reply)
        except SotError as error:
            return CommandOutcome(succeeded=False, message=error.message) if question else None

    outcome = await core.run_in_thread("send", validate_and_send_answer) if operator else None
    if outcome:  # recount first, so the need is gone when the answer is confirmed
        handles = core.fleet.registry_entries
        counts = await core.run_in_thread(
            "count", lambda: mailroom.count_mail_in_changed_inboxes(handles, (), operator)
        )
        core.apply_event(UnreadCountsUpdated(counts))
    return outcome


def _send_reply(
    core: EngineCore, question: questions.AgentToAgentQuestion, reply: questions.QuestionReply
) -> CommandOutcome:
    repo = os.path.basename(core.home.path)
    sent = replying.send_reply_to_mail_question(core.home, core.environ, repo, question, reply)
    return CommandOutcome(True, sent.message, around_name=sent.around_name)


def _decline(core: EngineCore, question: questions.AgentToAgentQuestion) -> CommandOutcome:
    try:
        return _send_reply(core, question, questions.QuestionReply(questions.ANSWER, DECLINED))
    except replying.ReplyNotDelivered:
        if question.asker in core.fleet.registry_entries:
            raise
    # Otherwise the question of an agent that was removed would wait for the user forever.
    replying.close_without_reply(core.home, question)
    return CommandOutcome(True, f"Closed the question. @{question.asker} could not be reached, and was not notified")


def parse_quoted_answer(fleet: Fleet, message: SendMessage) -> AnswerAgentRequest | None:
    """If the user's message quotes an open question from its recipient, return the command that answers it.

    The rest of the message is the answer. Returns None for any other message.
    """
    quote = re.search(rf"(?m)^(?:@\S+ wrote.*:\n)?> \[question ({questions.ID_PATTERN}).*(?:\n>.*)*", message.text)
    if quote is None:
        return None
    reply_text = message.text.replace(quote[0], "", 1).strip()
    for question in fleet.get_mail(fleet.operator).questions:
        if reply_text and (question.id, question.session) == (quote[1], message.to):
            if re.fullmatch("[1-9]", reply_text):
                return AnswerAgentRequest(question.id, numbers=(int(reply_text),))
            return AnswerAgentRequest(question.id, text=reply_text)
    return None
