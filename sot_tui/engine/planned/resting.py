"""Stops the agents of planned tasks whose work is checked. They stay listed, and a prompt or Enter resumes them.

It leaves an agent alone whenever anything could be lost: the user has used its terminal, something runs in the
background or serves a port, or its conversation is not on disk.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base import processes
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.rows.row import TerminalRequestRefused
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.agent_view import AgentView

POLL_SECS = 2.0
GRACE_SECS = 10.0
"""How long an agent must have been finished. Its hooks, its log and a first reply all come within that."""
RETRY_SECS = 60.0


class FinishedAgentStopper:
    def __init__(self, core: EngineCore) -> None:
        self._core, self._store, self._clock = core, core.get(TaskStore), core.home.clock
        self._due: dict[str, float] = {}
        """When to try to stop each finished agent, by terminal."""

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        await self._core.get(TerminalServices).checked.wait()
        changed = asyncio.Event()
        unsubscribe = self._core.subscribe_to_changes(changed.set)
        try:
            while True:
                changed.clear()
                async with self._store:
                    await self._store.forget_terminals_except(self._core.fleet.rows)
                    rows = [stored.row for stored in self._store.contents.finished if not stored.was_entered]
                mono = self._clock.monotonic()
                self._due = {
                    row: self._due.get(row, mono + GRACE_SECS) for row in rows if self._find_finished_agent(row)
                }
                for row in [row for row, due in self._due.items() if due <= mono]:
                    self._due[row] = mono + RETRY_SECS
                    await self._stop_if_unused(row)
                mark_healthy()
                await wait_for_next_poll(POLL_SECS)
                if not (self._due or self._store.tasks):
                    await changed.wait()
        finally:
            unsubscribe()

    def _find_finished_agent(self, row: str) -> AgentView | None:
        agent, now = get_roster(self._core.fleet).find_in_terminal(row), self._clock.now()
        if not (agent and agent.row and agent.row.phase == "ready" and agent.session and agent.session.transcript):
            return None
        check = get_current_check(agent, now)
        # One that was resumed and has had no turn since was resumed to be read.
        is_checked = check and check.is_final and check.finished_at >= agent.row.started
        is_idle = agent.status(now).state in {State.DONE, State.IDLE} and not readiness.takes_a_place(agent, now)
        has_more = agent.queue.due_prompts or agent.mail.unread or agent.evidence.best_status_report.parts
        return agent if is_checked and is_idle and not has_more and row not in self._core.fleet.hand_overs else None

    async def _stop_if_unused(self, row: str) -> None:
        rows = self._core.get(TerminalServices).require_rows()
        if not (agent := self._find_finished_agent(row)) or not agent.session:
            return
        if await self._core.pool.run(partial(_may_serve_a_port, agent.work_folder, agent.session.pid)):
            return
        screen = await rows.screens.read_screen(row)
        if not isinstance(screen, TerminalRequestRefused) and not screen.inputs:
            await rows.restarts.rest_agent(row, agent.session, lambda: self._find_finished_agent(row) is not None)


def _may_serve_a_port(folder: str, agent_pid: int) -> bool:
    """Go by the folder, because a server may have left its agent's family, or be a child of Codex's daemon."""
    pids = processes.find_processes_in_folder(folder)
    return not isinstance(pids, list) or any(processes.list_listening_ports(pid) for pid in pids if pid != agent_pid)
