"""Runs the real control socket server in the test's event loop, with a real comm home and in-memory rows."""

import asyncio
import os
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from typing import Any, NamedTuple

from sot_tui.comm.home import CommHome
from sot_tui.engine.client import Command, TerminalUnavailable
from sot_tui.engine.control_socket.server import ControlServer, ControlServerConfig
from sot_tui.engine.mail.filer import OfferToLinks
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.identity import ancestry
from tests.support.fake_row_supervisor import FakeRowSupervisor

DEADLINE_S = 60.0


class FakeEngine:
    """A fake engine for the socket ops. It has a fleet and records the commands that it receives."""

    def __init__(self, home: CommHome) -> None:
        self.home = home
        self.fleet = Fleet(home=home.path, host="atlas", doubt_secs=300)
        self.commands: list[object] = []
        self.outcome: object = None
        self.listeners: list[Callable[[], None]] = []
        self.on_next_now: Callable[[], None] | None = None
        """A callback that runs once, at the next call of `now`."""

    def now(self) -> float:
        callback = self.on_next_now
        self.on_next_now = None
        if callback is not None:
            callback()
        return self.home.clock.now()

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        self.listeners.append(changed)
        return lambda: self.listeners.remove(changed)

    async def run_command(self, command: Command[Any], _origin: object = None) -> Any:
        self.commands.append(command)
        return self.outcome

    def log_refused_caller(self, *_: object) -> None:
        pass

    async def open_viewer(self, row: str) -> TerminalUnavailable:
        return TerminalUnavailable(f"no capsule answers for {row}")

    def change(self) -> None:
        self.fleet = self.fleet.replace(revision=self.fleet.revision + 1)
        for changed in tuple(self.listeners):
            changed()


class InProcessDaemon(NamedTuple):
    """A running test server and the objects behind it."""

    home: CommHome
    server: ControlServer
    rows: FakeRowSupervisor
    engine: FakeEngine
    log: list[tuple[str, bool]]

    @property
    def path(self) -> str:
        return self.server.config.path


@asynccontextmanager
async def daemon(
    home: CommHome,
    *,
    rows: FakeRowSupervisor | None = None,
    environ: Mapping[str, str] | None = None,
    offers: OfferToLinks | None = None,
    why_not_user: Callable[[CommHome, int], str] = ancestry.explain_why_process_is_not_user,
    path: str = "",
) -> AsyncIterator[InProcessDaemon]:
    """Run the server for the duration of the `async with` block."""
    path = path or f"{os.environ['XDG_RUNTIME_DIR']}/sot/sessions/sot.sock"
    engine = FakeEngine(home)
    log = []
    supervisor = rows or FakeRowSupervisor()
    config = ControlServerConfig(home, environ or dict(os.environ), "atlas", path, "9.9")
    server = ControlServer(
        config,
        supervisor,
        engine,
        lambda text, good: log.append((text, good)),
        offers=offers,
        why_not_user=why_not_user,
    )
    server_task = asyncio.create_task(server.serve(lambda: None))
    ready = asyncio.create_task(server.ready.wait())
    await asyncio.wait([server_task, ready], timeout=DEADLINE_S, return_when=asyncio.FIRST_COMPLETED)
    ready.cancel()
    if server_task.done():
        server_task.result()
    try:
        yield InProcessDaemon(home, server, supervisor, engine, log)
    finally:
        if not server_task.done():
            server_task.cancel()
        await asyncio.gather(server_task, return_exceptions=True)
        server.close()
