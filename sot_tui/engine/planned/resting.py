"""Leaves nothing running once a planned task has finished: it stops the agent, and the commands that it left behind.

The task stays listed, and a prompt or Enter resumes its conversation. An agent is left alone if the user has started it
or entered its terminal, or if its conversation could not be resumed.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from sot_tui.agents import custom_agents
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.base.errors import RefusedError
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.client import EventTopic
from sot_tui.engine.planned import leftovers
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.prompts import keyboard
from sot_tui.engine.prompts.interrupting import TurnInterrupter
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.checks.turn_end import get_turn_end, read_turn_end
from sot_tui.fleet.lifecycle.facts import has_readable_conversation
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.git.checks.results import TurnEnd
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

POLL_SECS = 2.0
GRACE_SECS = 10.0
"""How long an agent must have been finished. Its hooks, its log and a first reply all come within that."""
RETRY_SECS = 60.0


def _is_running(agent: AgentView) -> bool:
    return agent.row is not None and agent.row.phase == "ready"


class FinishedAgentStopper:
    """Stops the agents of finished tasks after a grace period. Such an agent then *rests* until it is resumed.

    Nothing is stored, so a new engine starts the grace period again.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(TaskStore)
        self._clock = core.home.clock
        self._due: dict[str, float] = {}
        """When to try to stop each finished agent, by terminal."""
        self._cleared: dict[str, float] = {}
        """For agents that are not to be stopped: the start of the run whose commands were ended, by terminal."""

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        await self._core.get(TerminalServices).checked.wait()
        changed = asyncio.Event()
        with self._core.listening(changed.set):
            while True:
                changed.clear()
                async with self._store:
                    await self._store.forget_terminals_except({*self._core.fleet.rows, *self._core.fleet.hidden_rows})
                    rows = [stored.row for stored in self._store.contents.finished if stored.row]
                mono = self._clock.monotonic()
                self._due = {
                    row: self._due.get(row, mono + GRACE_SECS) for row in rows if self._find_finished_agent(row)
                }
                self._cleared = {row: self._cleared[row] for row in rows if row in self._cleared}
                for row in [row for row, due in self._due.items() if due <= mono]:
                    self._due[row] = mono + RETRY_SECS
                    if await self._has_command_just_ended(row):
                        continue  # its work is checked again first
                    with self._core.get(CheckService).stopping_agent(make_terminal_agent_id(row)):
                        await self._stop_if_unused(row)
                mark_healthy()
                await wait_for_next_poll(POLL_SECS)
                # Time alone can finish a task whose agent runs, as when a command in its background grows old.
                agents = filter(None, map(self._find_unentered_agent, rows))
                if not (self._store.tasks or self._due or any(map(_is_running, agents))):
                    await changed.wait()

    def _find_unentered_agent(self, row: str) -> AgentView | None:
        """Return a task's agent, unless the user has entered its terminal."""
        was_entered = any(stored.was_entered for stored in self._store.contents.finished if stored.row == row)
        return None if was_entered else get_roster(self._core.fleet).find_in_terminal(row)

    def _find_finished_agent(self, row: str) -> AgentView | None:
        """Return a terminal's agent if its task is finished and checked, and something may be left to end."""
        agent = self._find_unentered_agent(row)
        if not (agent and agent.row and (_is_running(agent) or agent.end_reason)):
            return None
        if not self._is_to_be_stopped(agent) and self._cleared.get(row) == agent.row.run_stamp:
            return None
        status = decide_agent_phase(self._core.fleet, agent, self._clock.now())
        return agent if status.is_finished and not status.is_being_checked else None

    def _is_to_be_stopped(self, agent: AgentView) -> bool:
        """Return whether a finished agent still runs from its turn. One that was resumed since is there to be read."""
        turn = get_turn(agent, self._clock.now())
        return agent.row is not None and _is_running(agent) and turn.run_started_at == agent.row.run_stamp

    async def _has_command_just_ended(self, row: str) -> bool:
        """Look once more at a hanging command, since one that we stop counts as cut off."""

        def is_hanging() -> bool:
            agent = self._find_unentered_agent(row)
            return agent is not None and bool(read_turn_end(agent, TurnEnd()).hanging_command)

        if not is_hanging():
            return False
        with suppress(TimeoutError):
            await asyncio.wait_for(self._core.get(create_session_watcher).rescan_and_wait(), GRACE_SECS)
        return not is_hanging()

    async def _may_hold_draft(self, row: str) -> bool:
        """Return whether keys have reached a terminal and may still be in it. Those that answered a dialog are not."""
        rows = self._core.get(TerminalServices).require_rows()
        screen = await rows.screens.read_screen(row)
        agent = self._find_unentered_agent(row)
        if agent is None or isinstance(screen, TerminalRequestRefused):
            return True
        return bool(screen.inputs) and not keyboard.is_at_empty_input_box(screen, rows.get_definition(agent.kind))

    async def _stop_if_unused(self, row: str) -> None:
        """End a finished task's leftover commands and, if it can be resumed, its agent.

        The commands outlive a terminal that was killed, so they are ended even if the agent has gone or was resumed.
        """
        agent = self._find_finished_agent(row)
        if agent is None or (_is_running(agent) and await self._may_hold_draft(row)):
            return
        agent = self._find_finished_agent(row)
        if not (agent and agent.row):
            return
        ended = await self._end_detached_commands(agent)
        if not self._is_to_be_stopped(agent):
            self._cleared[row] = agent.row.run_stamp
        elif await self._can_resume(agent):
            ended = await self._stop_agent(agent, ended)
        if ended:
            name = labels.display_name(self._core.fleet, agent)
            self._core.log_event(EventTopic.ROW, f"{name} has finished: ended {leftovers.describe_commands(ended)}")

    async def _can_resume(self, agent: AgentView) -> bool:
        if has_readable_conversation(agent):
            return bool(agent.session and agent.session.transcript)  # it may have been told to keep no log
        core = self._core
        known = await core.pool.run(custom_agents.load_agent_definitions, core.home.disk, core.environ)
        return agent.kind in known.tables and bool(known.tables[agent.kind].resume)

    async def _stop_agent(self, agent: AgentView, detached: list[str]) -> list[str]:
        """Stop an agent unless it has work again, and return all commands that were ended."""
        row = agent.workspace_id
        background = [part.summary or "a command" for part in agent.evidence.best_status_report.parts if part.command]
        if background and agent.evidence.session.channel == BY_SERVER:  # they are children of its server
            with suppress(RefusedError):
                await self._core.get(TurnInterrupter).stop_background_work(agent)
        ended = background + detached
        session = self._describe_session(agent).replace(ended_commands=leftovers.describe_commands(ended))
        rows = self._core.get(TerminalServices).require_rows()
        if not await rows.restarts.rest_agent(row, session, lambda: self._find_finished_agent(row) is not None):
            return detached
        survivors = await self._end_detached_commands(agent)
        return ended + [command for command in survivors if command not in ended]

    async def _end_detached_commands(self, agent: AgentView) -> list[str]:
        end = leftovers.end_detached_commands
        return await self._core.pool.run(end, self._core.home, agent.workspace_id, agent.work_folder)

    def _describe_session(self, agent: AgentView) -> Session:
        """Return what its line is to show while it rests. An agent whose sessions we cannot read gets a bare one."""
        if agent.session:
            return agent.session
        finished_at = get_turn(agent, self._clock.now()).mark.stamp or self._clock.now()
        end = get_turn_end(agent, self._clock.now())
        bare = Session(agent.kind, "", agent.work_folder, row=agent.workspace_id, finished=finished_at)
        return bare.replace(answer=end.answer, answer_end=end.answer_end, report_line=end.answer_end)
