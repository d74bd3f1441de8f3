"""Answers the questions that agents have asked with `sot-tui ask` or in a report line.

The answer is a prompt, so it has the user's authority. Only an asker that cannot take one gets it as mail.
"""

import os
import re

from sot_tui.agents.channels.effects import NO_NUMBER
from sot_tui.agents.channels.request_form import DECLINED
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.client import replying
from sot_tui.comm import questions
from sot_tui.engine.answers.pending import parse_chosen_option_indexes
from sot_tui.engine.client import AnswerAgentRequest, CommandOutcome, SendMessage, SendPrompt
from sot_tui.engine.fleet_events import UnreadCountsUpdated
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.fleet import labels, needs, open_questions
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import collect_attention_items
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.mail.mail_service import MailService
lazy from sot_tui.fleet.values.fleet import Fleet


async def answer_reported_question(core: EngineCore, command: AnswerAgentRequest) -> CommandOutcome | None:
    """Send the user's answer to a question that has ended an agent's turn. Return None if the id is unknown."""
    now = core.home.clock.now()
    for need in collect_attention_items(core.fleet, now):
        if need.agent and needs.is_answered_by_prompt(need, now) and needs.identify_need(need) == command.id:
            text = command.text or ", ".join(map(str, command.numbers))
            sent = await core.get(PromptDispatcher).accept(SendPrompt(need.agent.id, text), wait=True, is_answer=True)
            return CommandOutcome(sent.succeeded, sent.message)
    return None


async def answer_mail_question(
    core: EngineCore, mailroom: MailService, command: AnswerAgentRequest
) -> CommandOutcome | None:
    """Send the user's answer to a question that an agent asked by mail. Return None if the question id is unknown."""
    operator = core.fleet.operator
    try:
        asked = await core.run_in_thread("send", questions.read_questions, core.home, operator) if operator else {}
    except SotError:  # the id may still be a dialog's
        return None
    question = asked.get(command.id)
    if question is None:
        return None
    try:
        reply = _parse_reply(question, command)
        was_prompted = await _prompt_asker(core, question, reply)
        outcome = await core.run_in_thread(
            "send", lambda: _file_reply(core, question, reply, was_prompted=was_prompted)
        )
    except SotError as error:
        outcome = CommandOutcome.failure(error.message)
    # Recount first, so that the need is gone when the answer is confirmed.
    handles = core.fleet.registry_entries
    counts = await core.run_in_thread("count", lambda: mailroom.count_mail_in_changed_inboxes(handles, (), operator))
    core.apply_event(UnreadCountsUpdated(counts))
    return outcome


def _parse_reply(question: questions.AgentToAgentQuestion, command: AnswerAgentRequest) -> questions.QuestionReply:
    """Raises RefusedError if the answer does not fit the question."""
    if command.text or len(command.numbers) != 1:  # a single number that is not an option is a free-text answer
        parse_chosen_option_indexes(open_questions.convert_mailed_question_to_request(question), command)
    if not command.numbers:
        return questions.QuestionReply(questions.ANSWER, command.text)
    if command.numbers[0] == NO_NUMBER:
        return questions.QuestionReply(questions.ANSWER, DECLINED)
    return question.parse_answer(str(command.numbers[0]))


async def _prompt_asker(
    core: EngineCore, question: questions.AgentToAgentQuestion, reply: questions.QuestionReply
) -> bool:
    """Queue the answer as a prompt. Return False if the asker takes none, or has its answer. Raises SotError."""
    agent = get_roster(core.fleet).at_address(question.asker)
    if not agent.takes_answer_as_prompt or labels.is_before_agent(agent, question.since):
        return False
    if question.id in await core.run_in_thread("send", questions.read_replied_question_ids, core.home, question.to):
        return False
    answer = _quote_agent(reply.text) if reply.choice else reply.text
    text = f"My answer to your question {question.id}, {_quote_agent(question.one_line_title)}: {answer}"
    # With this id, a second attempt after a crash does not prompt the agent twice.
    prompt = SendPrompt(agent.id, text, f"answer-{question.id}")
    sent = await core.get(PromptDispatcher).accept(prompt, is_answer=True)
    if not sent.succeeded:
        raise RefusedError(f"{sent.reason}; question {question.id} stays open")
    return True


def _quote_agent(text: str) -> str:
    """Quote an agent's words in a prompt. The backslash keeps an `@path` in them from attaching that file."""
    return "“" + re.sub(r"(?<!\w)@", r"\\@", sanitize_line(text)) + "”"


def _file_reply(
    core: EngineCore, question: questions.AgentToAgentQuestion, reply: questions.QuestionReply, *, was_prompted: bool
) -> CommandOutcome:
    """Put the answer into the asker's inbox, as mail or as the prompt's copy, and close the question."""
    repo = os.path.basename(core.home.path)
    try:
        sent = replying.send_reply_to_mail_question(
            core.home, core.environ, repo, question, reply, is_prompt_copy=was_prompted
        )
    except replying.ReplyNotDelivered:
        # Otherwise the question of an agent that was removed would wait for the user forever.
        is_abandoned = reply.text == DECLINED and question.asker not in core.fleet.registry_entries
        if not (was_prompted or is_abandoned):
            raise
        replying.close_without_reply(core.home, question)
        fate = "gets your answer as a prompt" if was_prompted else "could not be reached, and was not notified"
        return CommandOutcome(True, f"Closed the question. @{question.asker} {fate}")
    return CommandOutcome(True, sent.message, around_name=sent.around_name)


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
