"""Tells an asker that an agent has read its question and has not answered. Where there is a Stop hook, that does it."""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from sot_tui.agents import catalog
from sot_tui.base.clock import is_within
from sot_tui.base.errors import SotError
from sot_tui.client import replying
from sot_tui.comm import questions
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.fleet.evidence import SETTLE_SECS
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import is_between_turns
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView


async def report_unanswered_questions(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    changed = asyncio.Event()
    with core.listening(changed.set):
        while True:
            changed.clear()
            asked = [address for address, mail in core.fleet.mail.items() if mail.asked]
            for address in asked:
                agent = get_roster(core.fleet).at_address(address)
                if _has_ended_turn_without_hook(agent, core.home.clock.now()):
                    await core.pool.run(_tell_askers, core, agent)
            mark_healthy()
            await wait_for_next_poll(core.options.tick_s)
            if not asked:
                await changed.wait()


def _has_ended_turn_without_hook(agent: AgentView, now: float) -> bool:
    if not (agent.row and agent.row.is_woken) or catalog.get_agent_definition(agent.kind) in catalog.PROTOCOL_AGENTS:
        return False
    is_settled = not agent.mail.unread and not is_within(now, agent.status(now).since, SETTLE_SECS)
    return is_settled and is_between_turns(agent, now)


def _tell_askers(core: EngineCore, agent: AgentView) -> None:
    reply = questions.QuestionReply(questions.UNANSWERED, questions.NO_ANSWER)
    with suppress(SotError):  # the question stays open, so this is tried again
        for question in questions.read_open_questions(core.home, agent.address):
            if question.read:
                with suppress(SotError):  # an asker that has left must not keep the others waiting
                    replying.send_reply_to_mail_question(core.home, core.environ, agent.entry.repo, question, reply)
