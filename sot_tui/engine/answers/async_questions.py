"""Answers the questions that an agent has asked with its own tool, without waiting. The answer is a message to it."""

import subprocess

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.channels.request_form import DECLINED
from sot_tui.agents.report import NAME_LIMIT
from sot_tui.agents.sessions.session import BY_SERVER, AsyncQuestion, Session
from sot_tui.base.text import sanitize_line
from sot_tui.client.replying import SentAnswer
from sot_tui.engine.answers import pending
from sot_tui.engine.client import AnswerAgentRequest, CommandOutcome
from sot_tui.engine.prompts.server_route import ServerRoute
from sot_tui.fleet.async_questions import convert_to_request
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.sessions.session_watch import SessionWatcher
lazy from sot_tui.fleet.agent_view import AgentView


async def answer_async_question(
    core: EngineCore, sessions: SessionWatcher, command: AnswerAgentRequest
) -> CommandOutcome | None:
    """Send the user's answer. Return None if the id is unknown; raise RefusedError if the answer is invalid."""
    for agent in get_roster(core.fleet):
        session = agent.evidence.session
        for question in session.questions:
            if convert_to_request(session, question).id == command.id:
                return await _answer(core, sessions, agent, question, command)
    return None


async def _answer(
    core: EngineCore, sessions: SessionWatcher, agent: AgentView, question: AsyncQuestion, command: AnswerAgentRequest
) -> CommandOutcome:
    session = agent.evidence.session
    request = convert_to_request(session, question)
    indexes = pending.parse_chosen_option_indexes(request, command)
    if indexes == pending.REFUSAL:
        answer = DECLINED
    elif indexes:
        answer = question.options[indexes[0]]
    else:
        answer = command.text
    if (session.id, question.id) in sessions.answered_questions:
        return CommandOutcome.failure(f"{request.id}: {pending.ALREADY_ANSWERED}")
    # This is set before the await, so that a second answer is refused meanwhile.
    sessions.answered_questions[session.id, question.id] = core.home.clock.now()
    is_sent = False
    try:
        message = get_adapter(session.agent).format_answer(question, answer)
        is_sent = await _send_message(core, sessions, session, message)
    finally:
        if not is_sent:
            sessions.answered_questions.pop((session.id, question.id), None)
    if not is_sent:
        return CommandOutcome.about_agent("", agent.mention, f": {pending.NOT_CONFIRMED}", succeeded=False)
    await sessions.rescan_and_wait()  # so that the need is gone when the answer is confirmed
    choice = pending.describe_choice(request, indexes)
    sent = SentAnswer(choice, agent.mention, sanitize_line(request.title, NAME_LIMIT))
    return CommandOutcome(succeeded=True, message=sent.message, around_name=sent.around_name)


async def _send_message(core: EngineCore, sessions: SessionWatcher, session: Session, message: str) -> bool:
    """Return whether the agent has confirmed it. Without a server, the message waits for the end of the turn."""
    try:
        if session.channel != BY_SERVER:
            return await core.run_in_thread("send", get_adapter(session.agent).queue_message, session, message)
        await ServerRoute(sessions, session.id).send_now(message)
    except OSError, ValueError, subprocess.TimeoutExpired:
        return False
    return True
