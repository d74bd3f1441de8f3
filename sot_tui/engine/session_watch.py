"""The sessions of this machine, kept in the fleet: each tick, and at once when a file or a server hints at a change.

It also keeps each row's conversation up to date, for agents whose hooks do not.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import aclosing, suppress
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from sot_tui.agents import catalog, conversations
from sot_tui.agents.report import IDLE
from sot_tui.agents.sessions import handle_links, unannounced
from sot_tui.agents.sessions.codex_plans import PlanFinder
from sot_tui.agents.sessions.discovery import Machine
from sot_tui.base import paths, processes
from sot_tui.comm import registry
from sot_tui.engine import folder_changes
from sot_tui.engine.doors.plan_door import PlanDoor
from sot_tui.engine.doors.server_door import ServerDoor
from sot_tui.engine.doors.subagent_dialogs import SubagentDialogs
from sot_tui.engine.duties import until
from sot_tui.engine.next_fleet import Faulted, Mended
from sot_tui.engine.upkeep.watched_turns import WatchedTurns
from sot_tui.fleet import session_lines
from sot_tui.fleet.untold_changes import FILES_DUTY
from sot_tui.fleet.values import Stance

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.agents.sessions.codex_server import Asked, Server
    from sot_tui.agents.sessions.session import Session
    from sot_tui.engine.core import Core
    from sot_tui.engine.doors.requests import Requests
    from sot_tui.engine.rows.dialogs import Dialogs
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.fleet.values import Fleet

T = TypeVar("T")

STEP_MS = 150
"""Milliseconds between two looks of a watcher that cannot rest; each costs while nothing happens."""

PAUSE_SECS = 0.1
"""Seconds after a look before the next: a session's log grows by many lines a second."""

FOLLOW_UP_SECS = 0.5
"""Seconds until the look that follows a change: an agent writes its transcript a moment after its state."""


class SessionWatch:
    """The duty."""

    def __init__(
        self,
        core: Core,
        requests: Requests,
        more_folders: str,
        tick_s: float,
        dialogs: Dialogs,
        rows: Callable[[], Rows | None],
    ) -> None:
        self._core, self._tick_s = core, tick_s
        self._machine = Machine(core.home, core.environ, more_folders)
        self._hint = asyncio.Event()
        self._kept: dict[str, tuple[int, str]] = {}
        """The process and the conversation that each row was last seen in."""
        self._lines: tuple[int, list[tuple[str, str]]] = (0, [])
        self._turns = WatchedTurns(core.home, core.environ)
        self._watched: list[Session] = []
        """The sessions whose turn the last look found to have ended before the user's eyes."""
        self._door = ServerDoor(requests, self.speak, SubagentDialogs(core, dialogs, rows))
        self._plan_door, self._plan_finder = PlanDoor(requests, dialogs, rows), PlanFinder(core.home.disk, core.environ)
        self._next_look = asyncio.Event()

    async def look_again(self) -> None:
        """Return after a look that began after this call."""
        self._machine.scan_next_time()
        self._hint.set()
        await self._next_look.wait()

    async def speak(self, function: Callable[[], T]) -> T:
        """Run what speaks to a server, in the thread that has their connections; it may hear news on the way."""
        try:
            return await self._core.run("sessions", function)
        finally:
            self._hint.set()

    def servers(self) -> list[Server]:
        """Return the servers of Codex, for work in that thread."""
        return list(self._machine.servers.values())

    async def run(self, well: Callable[[], None]) -> None:
        """Look for ever."""
        core, watched = self._core, set[str]()
        watcher: asyncio.Task[bool] | None = None
        unheard = core.listen(self._fleet_changed)
        try:
            while True:
                self._hint.clear()
                looked, self._next_look = self._next_look, asyncio.Event()
                try:
                    sessions, linked, asked = await core.run("sessions", partial(self._look, core.fleet))
                finally:
                    looked.set()
                by_line = session_lines.by_line(core.fleet, sessions, linked, core.home.clock.now())
                has_changed = by_line != core.fleet.sessions
                if has_changed or linked != core.fleet.links:
                    core.update(sessions=by_line, links=linked)
                self._door.seen(asked)
                await self._update_plans(sessions)
                if self._machine.fault:
                    core.tell(Faulted(FILES_DUTY, self._machine.fault, core.home.clock.now()))
                elif core.fleet.faults:
                    core.tell(Mended(FILES_DUTY))
                await self._clear_watched()
                well()
                folders = self._machine.watched | ({handle_links.folder(core.environ)} if linked else set())
                if folders != watched or (watcher and watcher.done() and watcher.result()):
                    await _end(watcher)
                    watched, watcher = folders, asyncio.create_task(self._watch(folders)) if folders else None
                    self._hint.set()  # for what happens until it watches
                # The watcher tells of all but a kill, and that of a session at rest can wait for another tick.
                at_rest = watcher and not watcher.done() and all(one.report.state == IDLE for one in sessions)
                pause = 2 * self._tick_s if at_rest else self._tick_s
                await self._rest(min(pause, FOLLOW_UP_SECS) if has_changed else pause)
        finally:
            unheard()
            await _end(watcher)
            self._machine.close()

    async def _update_plans(self, sessions: list[Session]) -> None:
        core = self._core
        may_have_one = core.fleet.stance is Stance.HOST and any(session.finished for session in sessions)
        plans = await core.run("sessions", partial(self._plan_finder.find, sessions)) if may_have_one else []
        await self._plan_door.update(plans, core.fleet)

    async def _clear_watched(self) -> None:
        """Clear the `done` that hooks have put into the registry for the turns that were watched."""
        core, ids = self._core, {session.id for session in self._watched}
        for handle, session in core.fleet.sessions.items():
            if session.id in ids and handle in core.fleet.agents:
                clear = partial(registry.clear_done, core.home, handle, core.fleet.host)
                await core.written("our own write (clear done)", clear)
                core.look_hint.set()

    def _fleet_changed(self) -> None:
        """Look again when a handle or a row has come or gone, or a row's turn or dialog has begun or ended."""
        fleet = self._core.fleet
        lines = (len(fleet.agents), [(row.report.state, row.screen.kind) for row in fleet.rows.values()])
        if lines != self._lines:
            self._lines = lines
            self._hint.set()

    def _look(self, fleet: Fleet) -> tuple[list[Session], dict[str, handle_links.Link], list[tuple[Server, Asked]]]:
        home, environ = self._core.home, self._core.environ
        self._machine.attends = fleet.stance is Stance.HOST
        sessions = self._machine.look()
        self._watched = self._turns.mark(sessions, away=fleet.away) if fleet.stance is Stance.HOST else []
        sessions = [one._replace(unseen=False) if one in self._watched else one for one in sessions]
        if fleet.stance is Stance.HOST:
            now = {one.row: one for one in sessions if one.row in fleet.rows and self._is_own(one, fleet)}
            for row, one in now.items():
                if self._kept.get(row) != (one.pid, one.id):
                    agent = fleet.rows[row].agent
                    conversations.follow(home, paths.row_folder(environ, row), agent, one.id, _folder_of(one))
            self._kept = {row: (one.pid, one.id) for row, one in now.items()}
        asked = [(server, one) for server in self.servers() for one in server.asked.values()]
        return sessions, handle_links.read(home, environ, fleet.agents), asked

    def _is_own(self, session: Session, fleet: Fleet) -> bool:
        """Tell whether a session is that of its row's own agent, and not of one that this has called as a tool.

        A person's file may start a known agent under another name: that process has had the id which the row chose.
        """
        agent, core = fleet.rows[session.row].agent, self._core
        if session.agent in unannounced.TABLES:  # theirs is found when the run ends, with better evidence
            return False
        if agent in catalog.SHIPPED:
            return agent == session.agent
        if session.row in self._kept:
            return self._kept[session.row][0] == session.pid
        try:
            return conversations.of_row(core.home, paths.row_folder(core.environ, session.row), agent) in {
                "",
                session.id,
            }
        except OSError:
            return False

    async def _rest(self, secs: float) -> None:
        loop, servers = asyncio.get_running_loop(), self._machine.descriptors
        began = loop.time()
        for descriptor in servers:
            loop.add_reader(descriptor, self._hint.set)
        try:
            await until(self._hint, secs)
        finally:
            for descriptor in servers:
                loop.remove_reader(descriptor)
        await asyncio.sleep(max(0.0, began + PAUSE_SECS - loop.time()))

    async def _watch(self, folders: set[str]) -> bool:
        """Give hints. Return True when a folder itself has changed: one that was made anew has to be watched anew."""
        # A folder may go, or no watch be left: the tick is the truth.
        with suppress(OSError, RuntimeError, ExceptionGroup):
            async with aclosing(folder_changes.batches(folders, None, secs=60, step_ms=STEP_MS, most_ms=1)) as batches:
                async for changed in batches:
                    if changed & folders:
                        break
                    if changed:
                        self._hint.set()
            self._hint.set()
            return True
        return False


def _folder_of(session: Session) -> str:
    """Return the folder in which a session's process keeps its conversations; empty when that is not known."""
    table = catalog.table_of(session.agent)
    said = processes.variables_of(session.pid, ("HOME", table.folder_variable))
    return os.path.join(session.folder, table.folder_in(said)) if said else ""


async def _end(watcher: asyncio.Task[bool] | None) -> None:
    if watcher is not None:
        watcher.cancel()
        await asyncio.wait({watcher})
