"""Allows identical requests together. Each agent goes on when there is a place for it, ahead of planned tasks."""

import asyncio
from collections.abc import Callable

from sot_tui.agents.channels.effects import ALLOW_ONCE
from sot_tui.base.errors import RefusedError
from sot_tui.engine.answers.screen_dialogs import read_screen_dialogs_as_requests
from sot_tui.engine.client import AllowRequests, AnswerAgentRequest, CommandOutcome, EventTopic
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.features import add_service
from sot_tui.engine.planned.judge import POLL_SECS
from sot_tui.engine.planned.places import Places
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.needs import dialog_contains_text
from sot_tui.fleet.planned.permissions import find_command_request
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.states import State
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.requests import PendingAgentRequest

_REACTION_POLLS = 50
_REACTION_POLL_SECS = 0.2


class AllowedRequests:
    """The requests that the user has allowed, and whose agents wait for a free place.

    Nothing is stored, so after a restart the requests that are left need the user again.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._added = asyncio.Event()
        self._contexts: dict[str, CommandContext] = {}
        """Who allowed each request, by its id."""

    def add(self, context: CommandContext, ids: list[str]) -> None:
        self._contexts |= dict.fromkeys(ids, context)
        self._core.update_fleet(allowed_request_ids=tuple(self._contexts))
        self._added.set()

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        while True:
            mark_healthy()
            self._added.clear()
            for request_id, context in list(self._contexts.items()):
                try:
                    await self._allow_in_turn(context, request_id)
                finally:
                    del self._contexts[request_id]
                    self._core.update_fleet(allowed_request_ids=tuple(self._contexts))
            await self._added.wait()

    def _find(self, request_id: str) -> tuple[AgentView, PendingAgentRequest] | None:
        pairs = ((agent, find_command_request(agent)) for agent in get_roster(self._core.fleet))
        return next(((agent, request) for agent, request in pairs if request and request.id == request_id), None)

    async def _allow_in_turn(self, context: CommandContext, request_id: str) -> None:
        """Wait for a free place, then allow a request once. Do nothing if it has been settled or changed meanwhile."""
        core = self._core
        while True:
            agent_and_request = self._find(request_id)
            if agent_and_request is None:
                return
            if core.get(Places).count_free_places() > 0:
                break
            await asyncio.sleep(POLL_SECS)
        agent, request = agent_and_request
        if not request.channel:  # it is answered by keys, so the screen must show the command that was allowed
            terminals = core.get(TerminalServices)
            now = core.home.clock.now()
            dialogs = await read_screen_dialogs_as_requests(
                terminals.dialogs, terminals.require_rows(), core.fleet, now
            )
            dialog = dialogs.get(agent.id)
            if not (dialog and dialog_contains_text(dialog.lines, request.command) and self._find(request_id)):
                return
            request = dialog
        if ALLOW_ONCE in request.effects:
            number = request.effects.index(ALLOW_ONCE) + 1
            await context.run_command(AnswerAgentRequest(request.id, (number,)))
            for _ in range(_REACTION_POLLS):  # until then, its place would look free
                if get_roster(core.fleet).refresh(agent).status(core.home.clock.now()).state is not State.BLOCKED:
                    break
                await asyncio.sleep(_REACTION_POLL_SECS)


@command_handler(AllowRequests, log=EventTopic.ANSWER)
async def _allow_requests(context: CommandContext, command: AllowRequests) -> CommandOutcome:
    ids = [request_id for request_id in command.ids if request_id in context.core.fleet.requests]
    if not ids:
        raise RefusedError("Too late: those requests were settled")
    context.get(AllowedRequests).add(context, ids)
    return CommandOutcome(succeeded=True, message=f"Allowed {len(ids)}. They go on in turn")


add_service("allowed requests", lambda core, healthy: core.get(AllowedRequests).run(healthy))
