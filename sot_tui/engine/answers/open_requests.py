"""Every open request for a service that follows them, whether it came by hook, server or mail, or is on a screen."""

from typing import NamedTuple, Protocol

from sot_tui.engine.client import AnswerAgentRequest, Command, CommandOutcome, ReadKeyboardOnlyDialogs
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.requests import KEYS, PendingAgentRequest
from sot_tui.notify import unhooked_needs
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView


class EngineCommandRunner(Protocol):
    """A callable that runs an engine command and returns its result."""

    async def __call__[T](self, command: Command[T]) -> T:
        """Run the command."""


class PendingRequestWithAgent(NamedTuple):
    """A pending request and the agent that made it."""

    request: PendingAgentRequest
    agent: AgentView


class OpenRequests:
    """Lists and answers the agents' requests. Only `refresh` and `answer` read a screen."""

    def __init__(self, core: EngineCore, run_command: EngineCommandRunner) -> None:
        self._core = core
        self._home = core.home
        self._run_command = run_command
        self._dialogs: dict[tuple[object, ...], float | PendingRequestWithAgent] = {}
        """For each dialog without an answer channel: when it appeared, and later the request read from it."""

    @property
    def is_incomplete(self) -> bool:
        """Whether a dialog is open that a later `refresh` will add to the list."""
        return not all(isinstance(dialog, PendingRequestWithAgent) for dialog in self._dialogs.values())

    def list_all(self) -> list[PendingRequestWithAgent]:
        fleet = self._core.fleet
        has_questions = any(session.questions for session in fleet.sessions.values())
        has_requests = fleet.requests or fleet.proposed_reviews or has_questions
        needs = [
            PendingRequestWithAgent(request, agent)
            for agent in (get_roster(fleet) if has_requests else ())
            for request in (*agent.requests, *agent.async_questions)
        ]
        needs += [need for need in self._dialogs.values() if isinstance(need, PendingRequestWithAgent)]
        for request in fleet.get_mail(fleet.operator).questions:
            needs.append(PendingRequestWithAgent(request, get_roster(fleet).at_address(request.session)))
        return needs

    async def answer(self, need: PendingRequestWithAgent, number: int) -> CommandOutcome:
        """Choose an option. A dialog that stays open is read again by a later `refresh`."""
        outcome = await self._run_command(AnswerAgentRequest(need.request.id, (number,)))
        self._dialogs = {key: dialog for key, dialog in self._dialogs.items() if dialog != need}
        return outcome

    async def refresh(self, delay: float) -> None:
        """Read the dialogs that have been open for `delay` seconds. That may resize a terminal, so each is read once.

        One that cannot be read in full becomes a request without options.
        """
        fleet = self._core.fleet
        now = self._home.clock.monotonic()
        shown: dict[tuple[object, ...], PendingRequestWithAgent] = {}
        for row in fleet.rows.values():
            agent = get_roster(fleet).find_in_terminal(row.id)
            if agent and unhooked_needs.is_showing_dialog(agent) and not agent.requests:
                verdict = agent.status(self._home.clock.now())
                unread = PendingAgentRequest(
                    id=f"{verdict.since}",
                    session=row.id,
                    channel=KEYS,
                    since=0.0,
                    kind="",
                    title=verdict.summary,
                    lines=(verdict.summary,),
                    options=(),
                )
                shown[row.id, verdict.since, verdict.summary, row.screen_report.summary] = PendingRequestWithAgent(
                    unread, agent
                )
        self._dialogs = {key: self._dialogs.get(key, now) for key in shown}
        cutoff = now - delay
        due = [
            key
            for key, since in self._dialogs.items()
            if not isinstance(since, PendingRequestWithAgent) and since <= cutoff
        ]
        if due:
            dialogs = await self._run_command(ReadKeyboardOnlyDialogs())
            by_session = {request.session: request for _, request in dialogs.requests}
            for key in due:
                request, agent = shown[key]
                self._dialogs[key] = PendingRequestWithAgent(by_session.get(request.session, request), agent)
