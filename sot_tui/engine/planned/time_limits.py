"""Counts each planned task's working time, and stops its turn at the limit. The agent keeps running.

Time spent waiting for the user, a usage limit or a check does not count. Only the user can let a stopped task go on,
and it then gets its time anew.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from sot_tui.agents.report import WORKING, StatusReport
from sot_tui.base.errors import RefusedError
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.prompts.interrupting import TurnInterrupter
from sot_tui.engine.rows.terminal_values import TerminalSnapshot
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.planned.task_file import RUNNING
from sot_tui.fleet.planned.values import format_time_limit
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.agent_view import AgentView

POLL_SECS = 2.0
SAVE_SECS = 30.0
"""The most working time that is forgotten if the engine is killed."""


class TimeLimits:
    def __init__(self, core: EngineCore) -> None:
        self._core, self._store, self._clock = core, core.get(TaskStore), core.home.clock
        self._terminals = core.get(TerminalServices)
        self._unsaved: dict[str, float] = {}
        self._stopping: set[str] = set()
        self._reports: dict[str, StatusReport] = {}
        """What each stopped agent had reported when we last looked."""

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        await self._terminals.checked.wait()
        async with asyncio.TaskGroup() as stops:
            while True:
                mark_healthy()
                if not self._store.tasks:
                    self._store.changed.clear()
                    await self._store.changed.wait()
                began = self._clock.monotonic()
                await wait_for_next_poll(POLL_SECS)
                for agent, limit in await self._count(self._clock.monotonic() - began):
                    self._stopping.add(agent.workspace_id)
                    stops.create_task(self._stop(agent, limit))

    async def _count(self, elapsed: float) -> list[tuple[AgentView, int]]:
        """Add to the time of the tasks that work, and return those that have reached their limit."""
        async with self._store:
            roster, now, due, changed = get_roster(self._core.fleet), self._clock.now(), [], []
            self._unsaved = {key: secs for key, secs in self._unsaved.items() if key in self._store.tasks}
            for key, stored in self._store.tasks.items():
                agent, limit = roster.find_in_terminal(stored.row), stored.task.time_limit
                if not (agent and limit and stored.stage == RUNNING):
                    continue
                if await self._has_gone_on_by_itself(stored.row):
                    due.append((agent, limit))
                if agent.status(now).state is not State.WORKING and not agent.is_setting_up:
                    continue
                self._unsaved[key] = self._unsaved.get(key, 0.0) + elapsed
                if stored.worked + self._unsaved[key] >= limit:
                    del self._unsaved[key]
                    changed.append(stored._replace(worked=0.0))
                    due.append((agent, limit))
                elif self._unsaved[key] >= SAVE_SECS:
                    changed.append(stored._replace(worked=stored.worked + self._unsaved.pop(key)))
            if changed:
                await self._store.save(*changed)
        return due

    def _find_stopped_agent(self, row: str) -> AgentView | None:
        """Return an agent that we have stopped, unless a prompt of the user's is on its way to it."""
        agent = get_roster(self._core.fleet).find_in_terminal(row)
        if not (agent and agent.evidence.stop_reason) or row in self._stopping:
            return None
        return None if any(prompt.sending for prompt in agent.queue.prompts) else agent

    async def _has_gone_on_by_itself(self, row: str) -> bool:
        """A timer, mail or the end of a sub-agent can begin a turn. One that the user has typed lifts the stop."""
        agent = self._find_stopped_agent(row)
        if not agent or self._reports.get(row) == (report := agent.evidence.best_status_report):
            return False
        self._reports[row] = report
        screen = await self._terminals.require_rows().screens.read_screen(row)
        if not (isinstance(screen, TerminalSnapshot) and self._find_stopped_agent(row)):
            return False
        if screen.person_s is not None and self._clock.now() - screen.person_s > agent.evidence.interrupted:
            self._terminals.forget_interrupted_turn(row)
            return False
        return report.state == WORKING or bool(report.parts)

    async def _stop(self, agent: AgentView, limit: int) -> None:
        row, interrupter = agent.workspace_id, self._core.get(TurnInterrupter)
        where = f"at its time limit of {format_time_limit(limit)}"
        reason = f"{'its set-up was ' * agent.is_setting_up}stopped {where}"
        self._terminals.mark_stopped(row, reason)  # first, or its half-done work would be checked as finished
        try:
            if agent.is_setting_up:  # it has no turn to stop, and begins again at the next start
                await self._terminals.require_rows().stop_agent(row, reason, keeps_shells=True)
            else:
                await interrupter.interrupt(agent.id)
                await interrupter.stop_background_work(agent)
        except RefusedError:
            self._terminals.mark_stopped(row, f"{where}, and may still be running: press Esc in its terminal")
        finally:
            self._stopping.discard(row)
