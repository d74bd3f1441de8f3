"""Sees to it that mail for a task is read or answered while nobody watches.

It resumes a resting task that has mail, and tells an asker once no answer can come. Whether a task is to be resumed
follows from its phase. The usual wake then tells it about the mail.
"""

import asyncio
import os
from collections.abc import Callable

from sot_tui.base.errors import SotError
from sot_tui.client import replying
from sot_tui.comm import questions
from sot_tui.engine.client import EventTopic, ResumeRow
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.features import add_service
from sot_tui.engine.lifecycle.exchanges import ExchangeWatch
from sot_tui.engine.planned.places import Places
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.planned.resuming import list_tasks_to_resume
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

POLL_SECS = 1.0
RETRY_SECS = 60.0
_REMOVED = "its task has landed or was removed, so no answer will come"
_NO_ANSWER_BY_PHASE = {
    Phase.LANDING: "its task is being landed, so no answer will come",
    Phase.LANDED: "its task has landed, so no answer will come",
    Phase.REJECTED: "its task was rejected, so no answer will come",
}


class TaskMailService:
    """Resumes resting tasks that have mail, closes questions that nobody will answer, and ends idle exchanges."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._exchanges = core.get(ExchangeWatch)
        self._in_terminals: set[str] = set()
        """The addresses that agents in our terminals had in the last round."""
        self._retry_at: dict[tuple[str, ...], float] = {}
        """When a resume or a notice may be tried again."""

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        core = self._core
        mark_healthy()
        await core.get(TerminalServices).checked.wait()
        changed = asyncio.Event()
        with core.listening(changed.set):
            while True:
                changed.clear()
                agents = [agent for agent in get_roster(core.fleet) if agent.row and agent.address]
                await self._resume_tasks(agents)
                await self._close_questions(agents)
                await self._exchanges.examine()
                mark_healthy()
                await wait_for_next_poll(POLL_SECS)
                if not any(agent.mail.unread or agent.mail.asked for agent in agents):
                    await changed.wait()

    def _is_due(self, *key: str) -> bool:
        """Return whether the action that `key` names may be tried now. If so, it is held back for `RETRY_SECS`."""
        now = self._clock.monotonic()
        self._retry_at = {other: at for other, at in self._retry_at.items() if at > now}
        if key in self._retry_at:
            return False
        self._retry_at[key] = now + RETRY_SECS
        return True

    async def _resume_tasks(self, agents: list[AgentView]) -> None:
        core = self._core
        places = core.get(Places)
        for agent in agents:
            is_awake = agent.task and agent.mail.unread and not agent.is_resting
            status = get_task_status(core.fleet, agent, self._clock.now()) if is_awake else None
            if status and status.cause is Cause.MAIL:  # it keeps its place until the wake has started a turn
                places.claim_place(agent.id)
        # One in each round, so that the places and phases are never those from before another resume.
        for agent in list_tasks_to_resume(core.fleet, self._clock.now()):
            if places.count_free_places(without=agent.id) <= 0:
                return
            if self._is_due(agent.id, str(agent.mail.total)):
                places.expect_turn(agent.id)
                outcome = await CommandContext(core).run_command(ResumeRow(agent.workspace_id))
                result = (
                    "resumed to read its messages"
                    if outcome.succeeded
                    else f"not resumed for its messages: {outcome.message}"
                )
                core.log_event(
                    EventTopic.WAKE, f"{labels.display_name(core.fleet, agent)}: {result}", outcome.succeeded
                )
                return

    async def _close_questions(self, agents: list[AgentView]) -> None:
        fleet = self._core.fleet
        # An address leaves the registry a moment before or after its terminal is removed.
        known = self._in_terminals | {agent.address for agent in agents}
        self._in_terminals = known & fleet.registry_entries.keys()
        for address in known - self._in_terminals:
            await self._tell_askers(address, _REMOVED)
        for agent in agents:
            reason = self._explain_why_no_answer_comes(agent) if agent.mail.asked else ""
            if reason and self._is_due(agent.id, *(question.id for question in agent.mail.asked)):
                await self._tell_askers(agent.address, reason)

    def _explain_why_no_answer_comes(self, agent: AgentView) -> str:
        """Return the reason to give those who wait for this agent's answer, or "" if it may still answer."""
        status = get_task_status(self._core.fleet, agent, self._clock.now())
        # A merge may yet come back, and a hand-started agent still gets mail after its work has gone out.
        if status is None or status.cause is Cause.MERGE or not (agent.task or status.phase is Phase.REJECTED):
            return ""
        if status.phase in _NO_ANSWER_BY_PHASE:
            return _NO_ANSWER_BY_PHASE[status.phase]
        # An agent with hooks says this itself at the end of its turn.
        return questions.NO_ANSWER if status.is_finished and not agent.mail.unread else ""

    async def _tell_askers(self, address: str, reason: str) -> None:
        core = self._core
        for error in await core.run_in_thread("send", _send_notices, core, address, reason):
            core.log_event(EventTopic.MAIL, f"an asker of @{address} was not told: {error}", succeeded=False)


def _send_notices(core: EngineCore, address: str, reason: str) -> list[str]:
    """Tell everyone who waits for an answer from `address` that none will come. Return the errors."""
    home = core.home
    try:
        asked = questions.read_open_questions(home, address)
    except SotError as error:
        return [error.message]
    errors = []
    reply = questions.QuestionReply(questions.UNANSWERED, reason)
    for question in asked:
        try:
            replying.send_reply_to_mail_question(home, core.environ, os.path.basename(home.path), question, reply)
        except SotError as error:
            errors.append(error.message)
    return errors


add_service("tasks' mail", lambda core, healthy: core.get(TaskMailService).run(healthy))
