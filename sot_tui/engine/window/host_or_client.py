"""Chooses a dashboard's role: it hosts the engine, is a client of the process that does, or only observes.

A kernel lock decides who hosts, so no work is done twice. A client that loses its engine races for the lock at once,
and the losers become clients of the winner. A window that is rejected (another comm home, an incompatible version, a
stopped host) runs a read-only engine of its own, shows the reason, and retries. All of this runs on the engine thread,
so a window whose terminal is blocked still takes over.
"""

from __future__ import annotations

from contextlib import asynccontextmanager, closing
from typing import TYPE_CHECKING

from sot_tui.base import processes
from sot_tui.engine import socket_client
from sot_tui.engine.duties import until, until_any
from sot_tui.engine.executors import Pool
from sot_tui.engine.hand_over import Leaving
from sot_tui.engine.hosting import Hosting, why_only_look
from sot_tui.engine.service import Engine
from sot_tui.engine.socket_client import SocketClient, Unserved
from sot_tui.fleet.values import Stance
from sot_tui.session import ancestry
from sot_tui.wire import client as wire, daemon_lock

if TYPE_CHECKING:
    import asyncio
    from collections.abc import AsyncIterator, Callable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.fleet.values import Fleet

SETTLE_SECS = 2.0
"""How long the holder of the lock gets to start listening, before this window observes on its own."""
RACE_SECS = 0.1
"""Pause between attempts to find an engine; a lost one must be replaced within three seconds."""
AGAIN_SECS = 1.0
"""Pause between the connection attempts of a window that only observes."""


class HostOrClient:
    """Provides one window with an engine until `closed` is set. Each new engine is passed to `use`."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        use: Callable[[Engine | SocketClient | None], None],
        closed: asyncio.Event,
        *,
        readonly: bool,
        no_person: Callable[[Home, int], str] | None,
    ) -> None:
        self._home, self._environ, self._use, self._closed = home, environ, use, closed
        self._no_person = no_person or ancestry.not_a_person
        read_only_reason = why_only_look(home, asked=readonly) if readonly or no_person is None else ""
        self._hosting = Hosting(home, environ, read_only_reason)
        self._pool = Pool("connect", 4)
        self._leaving = Leaving(home, environ, self._pool.run)
        self._last_fleet: Fleet | None = None

    async def run(self, initial_fleet: Fleet | None) -> str:
        """Run until closed, and return the exit message. `initial_fleet` is shown until an engine has read the disk."""
        self._last_fleet = initial_fleet
        with closing(self._pool):
            try:
                await self._keep_an_engine()
            finally:
                self._hosting.release()
            await self._leaving.settle()
        return self._leaving.sentence

    async def _keep_an_engine(self) -> None:
        clock = self._home.clock
        deadline = clock.monotonic() + SETTLE_SECS
        while not self._closed.is_set():
            if (await self._pool.run(self._hosting.settle)).stance is not Stance.VIEWER:
                async with self._local_engine():
                    await self._closed.wait()
                return
            client: SocketClient | Unserved | None = await self._connect()
            if isinstance(client, Unserved):
                if client.yet and not self._hosting.is_served_by_another and clock.monotonic() < deadline:
                    await until(self._closed, RACE_SECS)
                    continue
                client = await self._observe(client.why)
            if client is not None:
                await self._run_as_client(client)
                deadline = clock.monotonic() + SETTLE_SECS

    async def _connect(self) -> SocketClient | Unserved:
        # A stopped host accepts nothing, so retries would fill the backlog of its socket.
        if stopped := await self._pool.run(self._stopped_host):
            return Unserved(stopped)
        return await socket_client.connect(self._home, self._environ, self._hosting.path, self._pool.run)

    def _stopped_host(self) -> str | None:
        pid = daemon_lock.holder(self._home, self._environ).pid
        return wire.stopped_engine(int(pid)) if pid else None

    @asynccontextmanager
    async def _local_engine(self) -> AsyncIterator[Engine]:
        """Run an engine here. If it hosts at the end and no window can take over, hand its work to a daemon."""
        engine = Engine(
            self._home, self._environ, hosting=self._hosting, last=self._last_fleet, no_person=self._no_person
        )
        async with engine:
            self._use(engine)
            try:
                yield engine
            finally:
                if engine.fleet.stance is Stance.HOST and not _has_running_window(engine):
                    await self._leaving.begin(engine.fleet, engine.config.of("on_leave"))
                self._use(None)

    async def _run_as_client(self, client: SocketClient) -> None:
        self._hosting.unserved = ""
        self._use(client)
        # Called as the connection breaks, so that no command is sent into it afterwards.
        client.listen(lambda: self._use(None) if client.lost.is_set() else None)
        try:
            await until_any(client.lost, self._closed)
            if self._closed.is_set():
                await self._leaving.leave_to(client.fleet)
        finally:
            await client.close()
            self._use(None)
            self._last_fleet = client.fleet

    async def _observe(self, reason: str) -> SocketClient | None:
        """Run a read-only engine until the host accepts this window. It becomes the host if the lock is released."""
        self._hosting.unserved = reason
        async with self._local_engine() as engine:
            while not await until(self._closed, AGAIN_SECS) and _only_observes(engine):
                client = await self._connect()
                if isinstance(client, Unserved):
                    self._hosting.unserved = client.why
                elif _only_observes(engine):
                    return client
                else:
                    await client.close()
            await self._closed.wait()
        return None


def _only_observes(engine: Engine) -> bool:
    return engine.fleet.stance is Stance.VIEWER


def _has_running_window(engine: Engine) -> bool:
    """Return whether another window can take over the engine; a stopped process cannot."""
    peers = engine.server.peers() if engine.server else ()
    return any(peer.window and not processes.is_stopped(peer.pid) for peer in peers)
