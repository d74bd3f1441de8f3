"""Keeps this machine's agent sessions up to date in the fleet, on every tick and after file or server events.

It also tracks each row's current conversation, for agents whose hooks do not.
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
"""The polling step where inotify is unavailable. Each step uses CPU even while nothing happens."""

PAUSE_SECS = 0.1
"""The minimum pause between two scans, because a session's log grows by many lines a second."""

FOLLOW_UP_SECS = 0.5
"""The delay of the extra scan after a change, because an agent writes its transcript shortly after its state."""


class SessionWatch:
    """The service that discovers agent sessions on this machine and publishes them in the fleet."""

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
        """The pid and conversation id last seen in each row."""
        self._lines: tuple[int, list[tuple[str, str]]] = (0, [])
        self._turns = WatchedTurns(core.home, core.environ)
        self._watched: list[Session] = []
        """The sessions whose turn, according to the last scan, ended while the user was watching."""
        self._door = ServerDoor(requests, self.speak, SubagentDialogs(core, dialogs, rows))
        self._plan_door, self._plan_finder = PlanDoor(requests, dialogs, rows), PlanFinder(core.home.disk, core.environ)
        self._next_look = asyncio.Event()

    async def look_again(self) -> None:
        """Request a scan, and wait for one that began after this call."""
        self._machine.scan_next_time()
        self._hint.set()
        await self._next_look.wait()

    async def speak(self, function: Callable[[], T]) -> T:
        """Run a function in the thread that owns the server connections, then rescan, since it may have read events."""
        try:
            return await self._core.run("sessions", function)
        finally:
            self._hint.set()

    def servers(self) -> list[Server]:
        """Return the connected Codex servers. Use them only in the sessions thread."""
        return list(self._machine.servers.values())

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Scan for sessions until cancelled."""
        core, watched = self._core, set[str]()
        watcher: asyncio.Task[bool] | None = None
        unsubscribe = core.listen(self._fleet_changed)
        try:
            while True:
                self._hint.clear()
                scan_done, self._next_look = self._next_look, asyncio.Event()
                try:
                    sessions, linked, requests = await core.run("sessions", partial(self._look, core.fleet))
                finally:
                    scan_done.set()
                by_line = session_lines.by_line(core.fleet, sessions, linked, core.home.clock.now())
                has_changed = by_line != core.fleet.sessions
                if has_changed or linked != core.fleet.links:
                    core.update(sessions=by_line, links=linked)
                self._door.seen(requests)
                await self._update_plans(sessions)
                if self._machine.fault:
                    core.tell(Faulted(FILES_DUTY, self._machine.fault, core.home.clock.now()))
                elif core.fleet.faults:
                    core.tell(Mended(FILES_DUTY))
                await self._clear_watched()
                mark_healthy()
                folders = self._machine.watched | ({handle_links.folder(core.environ)} if linked else set())
                if folders != watched or (watcher and watcher.done() and watcher.result()):
                    await _end(watcher)
                    watched, watcher = folders, asyncio.create_task(self._watch(folders)) if folders else None
                    self._hint.set()  # catch changes made before the watcher starts
                # The watcher reports everything except a kill, and an idle session's kill can wait one more tick.
                all_idle = watcher and not watcher.done() and all(session.report.state == IDLE for session in sessions)
                pause = 2 * self._tick_s if all_idle else self._tick_s
                await self._rest(min(pause, FOLLOW_UP_SECS) if has_changed else pause)
        finally:
            unsubscribe()
            await _end(watcher)
            self._machine.close()

    async def _update_plans(self, sessions: list[Session]) -> None:
        core = self._core
        may_have_one = core.fleet.stance is Stance.HOST and any(session.finished for session in sessions)
        plans = await core.run("sessions", partial(self._plan_finder.find, sessions)) if may_have_one else []
        await self._plan_door.update(plans, core.fleet)

    async def _clear_watched(self) -> None:
        """Clear the registry's `done` flag for turns that ended while the user was watching."""
        core, ids = self._core, {session.id for session in self._watched}
        for handle, session in core.fleet.sessions.items():
            if session.id in ids and handle in core.fleet.agents:
                clear = partial(registry.clear_done, core.home, handle, core.fleet.host)
                await core.written("our own write (clear done)", clear)
                core.look_hint.set()

    def _fleet_changed(self) -> None:
        """Request a scan when a handle or row appears or disappears, or a row's turn or dialog starts or ends."""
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
        sessions = [item._replace(unseen=False) if item in self._watched else item for item in sessions]
        if fleet.stance is Stance.HOST:
            by_row = {item.row: item for item in sessions if item.row in fleet.rows and self._is_own(item, fleet)}
            for row, item in by_row.items():
                if self._kept.get(row) != (item.pid, item.id):
                    agent = fleet.rows[row].agent
                    conversations.follow(home, paths.row_folder(environ, row), agent, item.id, _folder_of(item))
            self._kept = {row: (item.pid, item.id) for row, item in by_row.items()}
        requests = [(server, item) for server in self.servers() for item in server.asked.values()]
        return sessions, handle_links.read(home, environ, fleet.agents), requests

    def _is_own(self, session: Session, fleet: Fleet) -> bool:
        """Return whether a session belongs to its row's own agent, rather than to one that the agent ran as a tool.

        A user-defined agent may start a known agent under another name. That process is recognised by the conversation
        id that the row chose.
        """
        agent, core = fleet.rows[session.row].agent, self._core
        if session.agent in unannounced.TABLES:  # their conversation is found when the run ends, with better evidence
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
        """Request a scan after each file change. Return True if a folder itself changed and must be watched again."""
        # A folder may vanish, or the system may run out of watches. Polling is authoritative.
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
    """Return the folder in which a session's process stores its conversations; empty if unknown."""
    table = catalog.table_of(session.agent)
    variables = processes.variables_of(session.pid, ("HOME", table.folder_variable))
    return os.path.join(session.folder, table.folder_in(variables)) if variables else ""


async def _end(watcher: asyncio.Task[bool] | None) -> None:
    if watcher is not None:
        watcher.cancel()
        await asyncio.wait({watcher})
