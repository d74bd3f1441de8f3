"""Decides whether a dashboard runs the engine itself (host), connects to a running one (client), or is read-only.

The process that holds a file lock runs the engine, so no work is done twice. If that engine goes away, all clients try
to take the lock at once, and those that fail connect to the winner. This runs on the engine thread, so a dashboard can
take over even while its terminal is blocked.

A dashboard waits for an engine that is slow or suspended, and says so. It may also be unable to connect, because the
engine uses another mail folder or is of another build. It then runs a read-only engine of its own, shows the reason,
and keeps retrying. If the engine has only moved to a new build first, the dashboard waits to follow it (`outdated.py`).
"""

import asyncio
import os
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, closing

from sot_tui.base import about, processes
from sot_tui.client import daemon_lock, start_lock, waiting
from sot_tui.engine.daemon.hosting import EngineWriteLock, get_read_only_reason
from sot_tui.engine.daemon.takeover import DaemonTakeover
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.service import Engine
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_any_event, wait_for_event
from sot_tui.engine.window import socket_client
from sot_tui.engine.window.outdated import OutdatedClient
from sot_tui.engine.window.socket_client import EngineConnectFailure, EngineSocketClient
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.identity import ancestry
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.values.fleet import Fleet

SETTLE_SECS = 2.0
"""How long the holder of the lock may rest without listening, before this window observes on its own."""
RACE_SECS = 0.1
"""Pause between attempts to find an engine; a lost one must be replaced within three seconds."""
RECONNECT_SECS = 1.0
"""Pause between the connection attempts of a window that only observes."""
LOAD_SECS = 3.0
"""How long a closing dashboard waits for an engine that has just started, to learn whether a daemon is needed."""

type Transport = Engine | EngineSocketClient | OutdatedClient


class EngineProvider:
    """Connects a dashboard to an engine, which runs either in this process or in another one reached by socket.

    Whenever it switches engines, it passes the new one to the `use` callback. If it has none for a while, it tells
    `show_wait` what it waits for. It stops when the `closed` event is set.
    """

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        use: Callable[[Transport | None], None],
        closed: asyncio.Event,
        *,
        show_wait: Callable[[str], None],
        readonly: bool,
        why_not_user: Callable[[CommHome, int], str] | None,
    ) -> None:
        self._home = home
        self._environ = environ
        self._set_transport = use
        self._closed = closed
        self._show_wait = show_wait
        self._why_not_user = why_not_user or ancestry.explain_why_process_is_not_user
        read_only_reason = get_read_only_reason(home, requested=readonly) if readonly or why_not_user is None else ""
        self._hosting = EngineWriteLock(home, environ, read_only_reason)
        self._pool = GrowingThreadPool("connect", 4)
        self._takeover = DaemonTakeover(home, environ, self._pool.run)
        self._last_fleet: Fleet | None = None
        self._hosted: Engine | None = None
        """The engine that held the lock when this dashboard closed."""
        self._expects_other_dashboard = False
        self.is_restarting = False
        """Whether this process becomes a new dashboard after closing, so that no daemon has to take over."""

    async def run(self, initial_fleet: Fleet | None) -> str:
        """Supply the dashboard with an engine until it closes, and return the message to print on exit.

        `initial_fleet` is the list of agents to show until an engine has loaded the current one.
        """
        self._last_fleet = initial_fleet
        with closing(self._pool):
            try:
                await self._run_or_connect_to_engine()
            finally:
                self._hosting.release()
            if self._hosted and not self._takeover.has_started_daemon:
                await self._reconsider_daemon(self._hosted)
            await self._takeover.wait_for_daemon()
        return self._takeover.exit_message

    def describe_unfinished_exit(self) -> str:
        """Return the message to print if the dashboard exits before `run` has returned. Any thread may call this."""
        return self._takeover.describe_unfinished_exit()

    async def _run_or_connect_to_engine(self) -> None:
        """Host the engine if its lock is free, or else be the holder's client. Decide again whenever that is lost."""
        while not self._closed.is_set():
            client = await self._find_engine_and_show_wait()
            if client is None:
                async with self._run_local_engine():
                    await self._closed.wait()
                return
            if isinstance(client, EngineConnectFailure):
                client = None if self._closed.is_set() else await self._run_without_connection(client.reason)
            if client is not None:
                await self._run_as_client(client)

    async def _find_engine_and_show_wait(self) -> EngineSocketClient | EngineConnectFailure | None:
        showing = asyncio.create_task(self._show_wait_when_late())
        try:
            return await self._find_engine()
        finally:
            showing.cancel()

    async def _show_wait_when_late(self) -> None:
        while True:
            await asyncio.sleep(socket_client.LATE_SECS)
            self._show_wait(waiting.describe_wait(await self._pool.run(self._find_lock_holder)))

    async def _find_engine(self) -> EngineSocketClient | EngineConnectFailure | None:
        """Connect to the holder of the lock. Return None if this window hosts, or may only ever read."""
        now = asyncio.get_running_loop().time
        deadline = now() + SETTLE_SECS
        while True:
            decided = await self._pool.run(self._hosting.try_lock_and_decide_role)
            if decided.role is not EngineRole.VIEWER:
                return None
            client = await self._connect()
            # An engine takes the lock before it listens, and on a busy machine long before.
            may_start = isinstance(client, EngineConnectFailure) and client.may_start_soon
            if not may_start or self._hosting.is_other_daemon_listening:
                return client
            if await self._pool.run(self._is_lock_holder_held_up):
                deadline = now() + SETTLE_SECS
            if now() >= deadline or await wait_for_event(self._closed, RACE_SECS):
                return client

    async def _connect(self) -> EngineSocketClient | EngineConnectFailure:
        """Connect, however long the engine takes to answer, unless the dashboard closes first."""
        path = self._hosting.path
        connect = asyncio.create_task(socket_client.connect_to_engine(self._home, self._environ, path, self._pool.run))
        close = asyncio.create_task(self._closed.wait())
        try:
            await asyncio.wait([connect, close], return_when=asyncio.FIRST_COMPLETED)
        finally:
            await cancel_and_wait(connect, close)
        return EngineConnectFailure("this dashboard is closing") if connect.cancelled() else connect.result()

    def _find_lock_holder(self) -> int:
        """Return the process that holds the daemon lock, or 0 if that is not known."""
        return int(daemon_lock.find_current_lock_holder(self._home, self._environ).pid or 0)

    def _is_lock_holder_held_up(self) -> bool:
        pid = self._find_lock_holder()
        return pid not in {0, os.getpid()} and processes.is_held_up(pid)

    @asynccontextmanager
    async def _run_local_engine(self) -> AsyncIterator[Engine]:
        """Run an engine in this process.

        If it holds the daemon lock when it stops and no other dashboard can take over, a background daemon is started
        in its place if one is needed.
        """
        engine = Engine(
            self._home,
            self._environ,
            hosting=self._hosting,
            last=self._last_fleet,
            why_not_user=self._why_not_user,
            reads_git=True,
        )
        async with engine:
            self._set_transport(engine)
            try:
                yield engine
            finally:
                if engine.fleet.is_host and not self.is_restarting:
                    await self._prepare_takeover(engine)
                self._set_transport(None)

    async def _prepare_takeover(self, engine: Engine) -> None:
        self._hosted = engine
        self._expects_other_dashboard = _can_other_dashboard_take_over(engine)
        if not self._expects_other_dashboard:
            is_loaded = await engine.wait_until_loaded(LOAD_SECS)
            on_leave = engine.config.get_str("on_leave")
            await self._takeover.start_daemon_if_needed(engine.fleet, on_leave, is_complete=is_loaded)

    async def _reconsider_daemon(self, stopped: Engine) -> None:
        """Decide again, after the engine has stopped, whether a daemon must take over.

        Meanwhile a last request may have planned a task, or the other dashboard may have closed.
        """
        if self._expects_other_dashboard and await self._takeover.wait_for_other_engine():
            return
        await self._takeover.start_daemon_if_needed(stopped.fleet, stopped.config.get_str("on_leave"))

    async def _run_as_client(self, client: EngineSocketClient) -> None:
        start_lock.release()
        self._hosting.rejection_reason = ""
        self._set_transport(client)
        # Called as the connection breaks, so that no command is sent into it afterwards.
        client.subscribe_to_changes(lambda: self._set_transport(None) if client.lost.is_set() else None)
        try:
            await wait_for_any_event(client.lost, self._closed)
            if self._closed.is_set():
                await self._takeover.set_agents_still_running_message(client.fleet)
        finally:
            await client.close()
            self._set_transport(None)
            self._last_fleet = client.fleet

    async def _run_without_connection(self, reason: str) -> EngineSocketClient | None:
        # Only a dashboard that has been connected has an agent's terminal or a text box to keep open.
        if not (self._last_fleet and self._last_fleet.is_host and await self._pool.run(self._has_engine_moved_on)):
            return await self._run_read_only_engine(reason)
        self._set_transport(OutdatedClient(self._home, self._environ, self._last_fleet, self._pool.run))
        while await self._pool.run(self._has_engine_moved_on):
            if await wait_for_event(self._closed, RECONNECT_SECS):
                break
        self._set_transport(None)
        return None

    def _has_engine_moved_on(self) -> bool:
        """Return whether the engine runs a newer build of this dashboard's own installation."""
        engine = daemon_lock.find_current_lock_holder(self._home, self._environ)
        return engine.installation == about.INSTALLATION and about.get_running_build().is_older_than(engine.build)

    async def _run_read_only_engine(self, reason: str) -> EngineSocketClient | None:
        """Run a read-only engine in this process, and keep trying to connect to the main engine.

        Returns the client once it connects, or None when the dashboard closes. It stops trying if the local engine
        takes over as the main one.
        """
        self._hosting.rejection_reason = reason
        async with self._run_local_engine() as engine:
            while not await wait_for_event(self._closed, RECONNECT_SECS) and _is_read_only_engine(engine):
                client = await self._connect()
                if isinstance(client, EngineConnectFailure):
                    self._hosting.rejection_reason = client.reason
                elif _is_read_only_engine(engine):
                    return client
                else:  # the local engine became the host while we connected
                    await client.close()
            await self._closed.wait()
        return None


def _is_read_only_engine(engine: Engine) -> bool:
    return engine.fleet.role is EngineRole.VIEWER


def _can_other_dashboard_take_over(engine: Engine) -> bool:
    """Return whether another dashboard can take over the engine. One that is suspended or on another machine cannot."""
    peers = engine.server.roster.list_clients() if engine.server else ()
    return any(peer.window and not peer.hello.remote and not processes.is_stopped_by_signal(peer.pid) for peer in peers)
