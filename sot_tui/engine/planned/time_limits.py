"""Counts each planned task's working time, and stops its turn at the limit. The agent keeps running.

Every turn counts, whoever began it, and also after the task's first result. Time spent waiting for the user, a usage
limit, the network or a check does not. Only the user can let a stopped task go on, and it then gets its time anew.
"""

import asyncio
from collections.abc import Callable

from sot_tui.agents.report import WORKING, StatusReport
from sot_tui.base.errors import RefusedError
from sot_tui.engine.planned import leftovers
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.prompts.interrupting import TurnInterrupter
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.fleet.planned.readiness import is_at_work
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask
from sot_tui.fleet.planned.values import format_time_limit
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

POLL_SECS = 2.0
SAVE_SECS = 30.0
"""The most working time that is forgotten if the engine is killed."""


class TimeLimits:
    """Adds up the working time of the tasks that have a limit, and stops each one that reaches it."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(TaskStore)
        self._clock = core.home.clock
        self._terminals = core.get(TerminalServices)
        self._unsaved: dict[str, float] = {}
        """By task id, the seconds of work that have not been added to the stored total yet."""
        self._stopping: set[str] = set()
        """The terminals whose turn is being stopped right now."""
        self._reports: dict[str, StatusReport] = {}
        """What each stopped agent had reported when we last looked."""

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        await self._terminals.checked.wait()
        async with asyncio.TaskGroup() as stops:
            while True:
                mark_healthy()
                await self._wait_until_needed()
                began = self._clock.monotonic()
                await wait_for_next_poll(POLL_SECS)
                for agent, limit in await self._count(self._clock.monotonic() - began):
                    self._stopping.add(agent.workspace_id)
                    stops.create_task(self._stop(agent, limit))

    async def _wait_until_needed(self) -> None:
        """Nothing is polled while all tasks have finished and their agents rest."""
        changed = asyncio.Event()
        with self._core.listening(changed.set):
            while not (
                self._store.tasks
                or any(not (agent.is_resting or agent.end_reason) for _, agent in self._list_limited())
            ):
                await changed.wait()
                changed.clear()

    def _list_limited(self) -> list[tuple[StoredTask, AgentView]]:
        """List the started tasks that have a time limit, each with its agent."""
        roster = get_roster(self._core.fleet)
        contents = self._store.contents
        started = (
            candidate
            for candidate in (*contents.tasks, *contents.finished)
            if candidate.stage == RUNNING and candidate.row
        )
        pairs = ((stored, roster.find_in_terminal(stored.row)) for stored in started if stored.task.time_limit_secs)
        return [(stored, agent) for stored, agent in pairs if agent]

    async def _count(self, elapsed: float) -> list[tuple[AgentView, int]]:
        """Add `elapsed` seconds to each task that works. Return the agents to stop, each with its limit in seconds."""
        async with self._store:
            now = self._clock.now()
            due = []
            to_save = {}
            earlier = self._unsaved
            self._unsaved = {}
            for stored, agent in self._list_limited():
                task_id = stored.task.id
                limit = stored.task.time_limit_secs
                if await self._has_gone_on_by_itself(stored.row):
                    due.append((agent, limit))
                unsaved = earlier.get(task_id, 0.0)
                if not is_at_work(agent, now) or agent.evidence.is_retrying:
                    self._unsaved[task_id] = unsaved
                elif stored.worked_secs + unsaved + elapsed >= limit:
                    to_save[task_id] = 0.0  # if the user lets the task go on, it gets its full time again
                    due.append((agent, limit))
                elif unsaved + elapsed >= SAVE_SECS:
                    to_save[task_id] = stored.worked_secs + unsaved + elapsed
                else:
                    self._unsaved[task_id] = unsaved + elapsed
            if to_save:
                await self._store.save_working_times(to_save)
        return due

    def _find_stopped_agent(self, row: str) -> AgentView | None:
        """Return an agent that we have stopped, unless a prompt of the user's is on its way to it."""
        agent = get_roster(self._core.fleet).find_in_terminal(row)
        if not (agent and agent.evidence.stop_reason) or row in self._stopping:
            return None
        return None if any(prompt.is_sending for prompt in agent.queue.prompts) else agent

    async def _has_gone_on_by_itself(self, row: str) -> bool:
        """Return whether a stopped agent works again without the user, and so must be stopped again.

        A timer, mail or the end of a sub-agent can begin a turn. If the user has typed in the terminal since the stop,
        the stop is lifted instead.
        """
        agent = self._find_stopped_agent(row)
        if not agent:
            return False
        report = agent.evidence.best_status_report
        if self._reports.get(row) == report:
            return False
        self._reports[row] = report
        screen = await self._terminals.require_rows().screens.read_screen(row)
        if not (isinstance(screen, TerminalSnapshot) and self._find_stopped_agent(row)):
            return False
        stopped_at = agent.evidence.interrupted or 0.0
        if screen.person_s is not None and self._clock.now() - screen.person_s > stopped_at:
            self._terminals.forget_interrupted_turn(row)
            return False
        return report.state == WORKING or bool(report.parts)

    async def _stop(self, agent: AgentView, limit: int) -> None:
        row = agent.workspace_id
        interrupter = self._core.get(TurnInterrupter)
        where = f"at its time limit of {format_time_limit(limit)}"
        reason = f"its set-up was stopped {where}" if agent.is_setting_up else f"stopped {where}"
        self._terminals.mark_stopped(row, reason)  # first, or its half-done work would be checked as finished
        try:
            if agent.is_setting_up:  # it has no turn to stop, and begins again at the next start
                await self._terminals.require_rows().stop_agent(row, reason, keeps_shells=True)
            else:
                await interrupter.interrupt(agent.id)
                await interrupter.stop_background_work(agent)
                await self._end_detached_commands(agent)
        except RefusedError:
            self._terminals.mark_stopped(row, f"{where}, and may still be running: press Esc in its terminal")
        finally:
            self._stopping.discard(row)

    async def _end_detached_commands(self, agent: AgentView) -> None:
        row = agent.workspace_id
        if any(stored.was_entered for stored, _ in self._list_limited() if stored.row == row):
            return  # the user may have started them
        await self._core.pool.run(leftovers.end_detached_commands, self._core.home, row, agent.work_folder)
