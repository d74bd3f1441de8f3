"""A dashboard's place at the engine: it hosts it when none runs, is a client of the one that does, or only looks.

A kernel lock decides who hosts, so no duty is ever done twice. A client that loses its engine races for the lock at
once; whoever loses that race is a client of the winner, and what a person asks for meanwhile waits. One that is not let
in (another comm home, a distant version, a daemon that is not ours) looks by itself and says why, and asks again. Only
who hosts hands the duties over when it leaves.
"""

from __future__ import annotations

import asyncio
from importlib import import_module
from typing import TYPE_CHECKING, Self, TypeVar

from sot_tui.base.errors import Refused
from sot_tui.engine import socket_client
from sot_tui.engine.duties import until, until_any
from sot_tui.engine.executors import Pool
from sot_tui.engine.hand_over import Leaving
from sot_tui.engine.hosting import Hosting, why_only_look
from sot_tui.fleet.values import Fleet, Stance
from sot_tui.session import ancestry, person

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from types import TracebackType

    from sot_tui.comm.home import Home
    from sot_tui.engine.client import Client, Command, NotLive, Viewer
    from sot_tui.engine.service import Engine

T = TypeVar("T")

SETTLE_SECS = 2.0
"""Seconds in which an engine that has the lock has to be reached before this one looks by itself."""
RACE_SECS = 0.1
"""Seconds between attempts to find an engine; a lost one must be replaced within three."""
AGAIN_SECS = 1.0
"""Seconds between two tries of who looks by itself."""
WAIT_SECS = 5.0
"""Seconds for which a command waits while there is no engine."""
THREADS = 4


class Seat:
    """The client of a dashboard, whoever hosts; an asynchronous context that is alive while it is entered."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        *,
        only_look: str = "",
        shown: Fleet | None = None,
        no_person: Callable[[Home, int], str] = ancestry.not_a_person,
    ) -> None:
        """`only_look` is why this dashboard may neither host nor be a client; empty when it may.

        `shown` is what the window lists already: it stays until an engine has looked.
        """
        self._shown = shown
        self._home, self._environ, self._no_person = home, environ, no_person
        self._hosting = Hosting(home, environ, only_look)
        self._pool = Pool("seat", THREADS)
        self._group = asyncio.TaskGroup()
        self._client: Client | None = None
        self._unlisten: Callable[[], None] | None = None
        self._listeners: list[Callable[[], None]] = []
        self._seated, self._ended = asyncio.Event(), asyncio.Event()
        self.leaving = Leaving(home, environ, self._pool.run)
        """What becomes of the duties when this dashboard ends."""

    # -- life --------------------------------------------------------------------------------------------------------

    async def __aenter__(self) -> Self:
        """Take a place: as the host, as a client, or as one who looks."""
        await self._group.__aenter__()
        self._group.create_task(self._keep(), name="sot-seat")
        try:
            await self._seated.wait()
        except asyncio.CancelledError as fault:
            # Whoever waits is cancelled also when the keeping failed: what it failed with is told, not that.
            await self.__aexit__(type(fault), fault, fault.__traceback__)
            raise
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, fault: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Give the place up, and see the duties go on where they are to."""
        self._ended.set()
        try:
            await self._group.__aexit__(kind, fault, trace)
        finally:
            self._pool.close()

    async def _keep(self) -> None:
        """Sit where there is a place, until the end."""
        clock = self._home.clock
        try:
            deadline = clock.monotonic() + SETTLE_SECS
            while not self._ended.is_set():
                stands = await self._pool.run(self._hosting.settle)
                if stands.stance is not Stance.VIEWER:
                    await self._run_engine()
                    return
                found: socket_client.SocketClient | socket_client.Unserved | None = await self._reached()
                if isinstance(found, socket_client.Unserved):
                    if found.yet and not self._hosting.is_served_by_another and clock.monotonic() < deadline:
                        await until(self._ended, RACE_SECS)
                        continue
                    found = await self._look(found.why)
                if isinstance(found, socket_client.SocketClient):
                    await self._be_served(found)
                    deadline = clock.monotonic() + SETTLE_SECS
        finally:
            self._hosting.release()

    async def _reached(self) -> socket_client.SocketClient | socket_client.Unserved:
        return await socket_client.connect(self._home, self._environ, self._hosting.path, self._pool.run)

    async def _run_engine(self) -> None:
        """Run the engine here until the end: with the duties, or without them where none can run."""
        async with self._engine() as engine:
            self._sit(engine)
            await self._stay(engine)
        await self.leaving.settle()

    def _engine(self) -> Engine:
        from sot_tui.engine.service import Engine  # noqa: PLC0415  (as above)

        last = self._shown if self._client is None else self._client.fleet
        return Engine(self._home, self._environ, hosting=self._hosting, last=last, no_person=self._no_person)

    async def _stay(self, engine: Engine) -> None:
        """Wait for the end, and let a daemon come for the duties if no other window is there to take them over."""
        await self._ended.wait()
        if engine.fleet.stance is Stance.HOST and not engine.windows:
            await self.leaving.begin(engine.fleet, engine.config.of("on_leave"))

    async def _be_served(self, client: socket_client.SocketClient) -> None:
        """Be a client until the engine is gone, or the end."""
        self._hosting.unserved = ""
        self._sit(client)
        try:
            await until_any(client.lost, self._ended)
        finally:
            if self._ended.is_set():
                await self.leaving.leave_to(client.fleet)
            else:
                self._seated.clear()
            await client.close()

    async def _look(self, why: str) -> socket_client.SocketClient | None:
        """Look by itself, and say why, until an engine lets this window in; None when it was the end, or hosted."""
        self._hosting.unserved = why
        async with self._engine() as engine:
            self._sit(engine)
            while _only_looks(engine) and not self._ended.is_set():
                await until(self._ended, AGAIN_SECS)
                found = await self._reached()
                if isinstance(found, socket_client.Unserved):
                    self._hosting.unserved = found.why
                elif _only_looks(engine) and not self._ended.is_set():
                    self._sit(found)
                    return found
                else:
                    await found.close()
            await self._stay(engine)
        await self.leaving.settle()
        return None

    # -- the client --------------------------------------------------------------------------------------------------

    def _sit(self, client: Client) -> None:
        if self._unlisten is not None:
            self._unlisten()
        self._client, self._unlisten = client, client.listen(self._changed)
        self._seated.set()
        self._changed()

    def _changed(self) -> None:
        for changed in tuple(self._listeners):
            changed()

    @property
    def fleet(self) -> Fleet:
        """Return the newest fleet."""
        return Fleet(home=self._home.path) if self._client is None else self._client.fleet

    def now(self) -> float:
        """Return the moment that ages are taken against."""
        return self._home.clock.now()

    def listen(self, changed: Callable[[], None]) -> Callable[[], None]:
        """Have `changed` called after each visible change; return what ends that."""
        self._listeners.append(changed)
        return lambda: self._listeners.remove(changed)

    async def do(self, command: Command[T]) -> T:
        """Carry out a command and return its outcome; while there is no engine it waits for the next one."""
        if command.is_user_only():
            why = await self._pool.run(lambda: person.why_not(self._home, self._environ, self._home.procs.pid()))
            if why:
                return command.failed(f"this dashboard cannot answer: {why}")
        return await (await self._served_by()).do(command)

    async def viewer(self, row: str) -> Viewer | NotLive:
        """Open the live terminal of a row of this box, by the row's id."""
        return await (await self._served_by()).viewer(row)

    async def load_viewer(self) -> None:
        """Load what opens a terminal: after the list is drawn, but before an upgrade can replace its files."""
        await self._pool.run(lambda: import_module("sot_tui.engine.rows.open_terminal"))

    async def _served_by(self) -> Client:
        if isinstance(self._client, socket_client.SocketClient) and self._client.lost.is_set():
            self._seated.clear()
        await until(self._seated, WAIT_SECS)
        if self._client is None:
            raise Refused("there is no engine")
        return self._client


def _only_looks(engine: Engine) -> bool:
    return engine.fleet.stance is Stance.VIEWER


def seat_here(home: Home, environ: Mapping[str, str], *, readonly: bool, shown: Fleet | None = None) -> Seat:
    """Return the seat of a dashboard in this process; it only looks when that is asked for, or below an agent."""
    return Seat(home, environ, only_look=why_only_look(home, asked=readonly), shown=shown)
