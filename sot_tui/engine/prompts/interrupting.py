"""Stops an agent's turn: through its plugin or server if it has one, else by pressing Esc in its terminal."""

import asyncio

from sot_tui.agents import catalog
from sot_tui.agents.sessions.session import BY_SERVER
from sot_tui.base.errors import RefusedError
from sot_tui.client.command import CommandOutcome
from sot_tui.engine.prompts import escape_key
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.prompts.plugin_route import PluginRoute
from sot_tui.engine.prompts.queues import PromptQueueStore, hold_after_interrupt
from sot_tui.engine.prompts.route import PromptReadiness
from sot_tui.engine.prompts.server_route import ServerRoute
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.agent_keys import PLUGIN
from sot_tui.fleet.evidence import derive_state_ignoring_background_tasks
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.states import State
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

STOP_SECS = 8.0
POLL_SECS = 0.1


class TurnInterrupter:
    """Stops agents' turns and background work. It tracks the stops under way, to allow one per agent."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._clock = core.home.clock
        self._prompts = core.get(PromptDispatcher)
        self._stopping: set[str] = set()

    async def interrupt(self, to: str) -> CommandOutcome:
        """Stop an agent's turn, hold its queue, and return what happened. Raises RefusedError.

        It returns only when the turn is over, so that a correction is not held with the older prompts.
        """
        async with self._prompts.open_queues_for_editing() as queues:
            agent = await self._prompts.find_agent(to)
        name = labels.display_name(self._core.fleet, agent)
        if agent.id in self._stopping:  # a second Esc would open the agent's menu of earlier prompts
            raise RefusedError(f"{name} is already being stopped")
        self._stopping.add(agent.id)
        try:
            stopped = await self._stop_turn(agent, queues)
        except RefusedError as refused:
            raise RefusedError(f"{name} was not stopped: {refused.message}") from refused
        finally:
            self._stopping.discard(agent.id)
        before, after = ("Stopped ", "") if stopped else ("", " has no turn to stop")
        if going_on := self._describe_background_work(agent):
            after += f". Still running in the background: {going_on}"
        queue = queues.queues.get(agent.queue_key)
        if queue and queue.pause_reason:
            after += ". Its queue is paused"
        return CommandOutcome.about_agent(before, name, after, succeeded=True)

    async def stop_background_work(self, agent: AgentView) -> None:
        """End the sub-agents and background commands that outlive a stopped turn. Raises RefusedError."""
        agent = get_roster(self._core.fleet).refresh(agent)
        route = self._choose_route(agent)
        if isinstance(route, PluginRoute):
            await asyncio.gather(*(route.stop_task(part.id) for part in agent.evidence.report.parts))
        elif isinstance(route, ServerRoute):
            await route.stop_background_commands()

    def _describe_background_work(self, before: AgentView) -> str:
        """Name the sub-agents and commands that outlive a stop, or return "". `before` is the agent before the stop.

        A command that the stop itself has moved to the background and ended may still show, and is left out.
        """
        earlier = {part.id for part in before.evidence.best_status_report.parts if part.command}
        parts = get_roster(self._core.fleet).refresh(before).evidence.best_status_report.parts
        left = [part for part in parts if not part.command or part.id in earlier]
        return ", ".join("a command" if part.command else "a sub-agent" for part in left)

    async def _stop_turn(self, agent: AgentView, queues: PromptQueueStore) -> bool:
        """Hold the queue and interrupt the agent until it is idle. Return whether there was a turn to stop.

        A prompt that is being sent is waited for, because it is about to begin a turn. Raises RefusedError.
        """
        if agent.is_resting or agent.is_setting_up:
            return False
        route = self._choose_route(agent)
        key = agent.queue_key
        # Before the interrupt, or else a turn that ends meanwhile would start the next prompt.
        await queues.update_queue(key, hold_after_interrupt)
        deadline = self._clock.monotonic() + STOP_SECS
        was_asked = False
        while self._clock.monotonic() < deadline:
            agent = get_roster(self._core.fleet).refresh(agent)
            is_sending = queues.is_sending(key)
            if (await route.check_readiness()).busy or agent.has_open_dialog(self._clock.now()):
                was_asked = was_asked or await route.interrupt()
            elif not is_sending:
                return was_asked
            await asyncio.sleep(POLL_SECS)
        raise RefusedError("it has not reacted; press Esc in its terminal")

    def _choose_route(self, agent: AgentView) -> PluginRoute | ServerRoute | _EscapeKey:
        session = agent.session
        plugin = self._prompts.plugins.get_route_for_pid(session.pid) if session else None
        if plugin:
            return plugin
        if session and session.channel == BY_SERVER and not (agent.row and session.maybe_left):
            return ServerRoute(self._core.get(create_session_watcher), session.id)
        if agent.row and agent.accepts_prompts:
            return _EscapeKey(self._core, agent, agent.row.id)
        if session and agent.accepts_prompts and catalog.get_agent_definition(session.agent).prompts_by == PLUGIN:
            raise RefusedError("it runs without the sot-tui plugin; press Esc in its terminal")
        raise RefusedError("it can only be interrupted in its own terminal")


class _EscapeKey:
    """Interrupts an agent that has no usable plugin or server, by pressing Esc in its terminal."""

    def __init__(self, core: EngineCore, agent: AgentView, row: str) -> None:
        self._core = core
        self._agent = agent
        self._row = row

    async def check_readiness(self) -> PromptReadiness:
        agent = get_roster(self._core.fleet).refresh(self._agent)
        state = derive_state_ignoring_background_tasks(agent.evidence.best_status_report)
        return PromptReadiness(busy=state is State.WORKING and not agent.end_reason)

    async def interrupt(self) -> bool:
        return await escape_key.press_escape(await self._core.get(TerminalServices).wait_for_rows(), self._row)
