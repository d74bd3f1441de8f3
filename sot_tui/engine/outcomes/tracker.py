"""Has each listed task's work kept and recorded when its turn ends, and reports the tasks whose folders are gone.

Each round compares the agents with what was last recorded, so a turn that ended while no engine ran is kept too.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import ServiceFailed
from sot_tui.engine.git.status import GitStatusService
from sot_tui.engine.lifecycle.store import DecisionStore
from sot_tui.engine.lifecycle.versions import VersionTracker
from sot_tui.engine.outcomes.missing_folders import UnrecordedLosses
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.service_supervisor import SHARED_TICK_SECS, wait_for_next_poll
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.turns.turn_numbers import TurnCounter
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.events import Turn
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.outcomes.keeper import WorkKeeper
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.lifecycle.records import MissingFolder
lazy from sot_tui.migrations.repository import start

_SERVICE = "task records"


class OutcomeTracker:
    """Keeps the repositories' records of tasks, and `Fleet.missing_folders`, in step with the listed agents."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._keeper: WorkKeeper | None = None
        self._losses = UnrecordedLosses()
        self._round = asyncio.Lock()
        self._changed = asyncio.Event()
        self._started_at = core.home.clock.now()
        self._has_loaded_stores = False
        self._is_migration_due = True

    async def catch_up(self) -> None:
        """Record all that has happened so far. Call it before reading the records, but not with the task store open."""
        if self._core.fleet.is_host:
            self._is_migration_due = True  # a repository may be new to us, or its disk mounted by now
            # A caller that gives up must not leave the keeper's thread running beside the next round's.
            await asyncio.shield(self._run_round())
            self._changed.set()  # the service may have worktrees to follow now

    async def notice_missing_folders(self) -> None:
        """Like `catch_up`, but only if a worktree has gone or come back. A command then waits for no other git."""
        keeper = self._keeper
        if keeper and keeper.follows_worktrees and await self._core.pool.run(keeper.has_any_folder_come_or_gone):
            await self.catch_up()

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        core = self._core
        await core.get(TurnCounter).load()
        await core.get(MessageFolderScanner).first_scan_done.wait()
        await core.get(TerminalServices).checked.wait()
        listener = asyncio.create_task(self._listen_to_turns())
        reported = None
        try:
            while True:
                self._changed.clear()
                await self._run_round()
                error = next(iter(self._keeper.errors.values()), None) if self._keeper else None
                if error is None:
                    mark_healthy()
                elif error != reported:  # the other worktrees must still be kept, so the service goes on
                    core.apply_event(ServiceFailed(_SERVICE, error, core.home.clock.now()))
                reported = error
                if self._keeper and self._keeper.follows_worktrees:
                    await wait_for_next_poll(SHARED_TICK_SECS, self._changed)
                else:
                    await self._changed.wait()
        finally:
            listener.cancel()

    async def _listen_to_turns(self) -> None:
        with self._core.turns.listen(Turn.STIRRED, Turn.ENDED) as events:
            while True:
                event = await events.get()
                if _may_have_task(event.agent):
                    self._changed.set()

    def _list_agents(self) -> list[AgentView]:
        return [agent for agent in get_roster(self._core.fleet) if _may_have_task(agent) and has_local_work(agent)]

    async def _run_round(self) -> None:
        core = self._core
        async with self._round:
            if not self._has_loaded_stores:
                await self._load_stores()
            if self._is_migration_due:
                self._is_migration_due = False
                await core.pool.run(self._migrate_repositories)
            agents = self._list_agents()
            if not (agents or self._keeper):
                return
            earlier = core.fleet.missing_folders
            missing = await core.pool.run(self._update, agents)
            if missing != earlier:
                core.update_fleet(missing_folders=missing)
        for folder in missing.keys() - earlier.keys():
            core.get(CheckService).note_possible_edits(folder)  # its pass no longer holds
        returned = [agent for agent in agents if agent.work_folder in earlier and agent.work_folder not in missing]
        for agent in returned:
            core.get(VersionTracker).read_again(agent.task_id)
            core.get(GitStatusService).request_refresh(agent.work_folder)
            core.get(CheckService).retry_unread(agent.work_folder)

    def _update(self, agents: list[AgentView]) -> dict[str, MissingFolder]:
        core = self._core
        self._keeper = self._keeper or WorkKeeper(core.home.clock, core.environ)
        self._losses.adopt(agents)
        return self._keeper.update(core.fleet, agents, core.get(TaskStore).contents)

    async def _load_stores(self) -> None:
        """Load what the keeper records of a task. The next round tries again if a store is unreadable."""
        core = self._core
        with suppress(SotError):  # the service that owns the store reports it
            async with core.get(TaskStore), core.get(DecisionStore):
                pass
            await core.get(CheckStore).load()
            self._has_loaded_stores = True

    def _migrate_repositories(self) -> None:
        start.migrate_repositories(self._core.home, self._core.environ, self._started_at)


def _may_have_task(agent: AgentView) -> bool:
    """Leave out mere addresses outside our worktrees, of which a shared registry can have a thousand."""
    return bool(agent.row or agent.session or agent.check or agent.decision) or "-wt-" in agent.root


add_service(_SERVICE, lambda core, healthy: core.get(OutcomeTracker).run(healthy))
