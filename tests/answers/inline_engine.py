"""An engine core without threads, on an event loop whose time passes only when the test says so."""

import asyncio
import os

import pytest

from sot_tui.agents.report import StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.comm.home import CommHome
from sot_tui.engine.core import EngineCore
from sot_tui.wake.terminal import TerminalEmulator
from tests.support.fake_system import FakeMachine, JumpingClock
from tests.support.screens.fleets import NOW, fleet, unread_summary

_ROUNDS = 100
SESSION = Session("claude", "s1", "/src/shop", "shop", StatusReport("blocked", "asks", "session file", NOW - 9), 4242)


class InlineExecutor:
    """Runs each job at once, in the caller's thread."""

    def __init__(self, *_):
        pass

    async def run(self, function, /, *args, **kwargs):
        return function(*args, **kwargs)

    def close(self):
        pass


class InlineCore(EngineCore):
    def __init__(self, folder):
        self.machine = FakeMachine()
        home = CommHome(str(folder / "comm"), clock=JumpingClock(NOW), procs=self.machine.start())
        environ = {**os.environ, "XDG_STATE_HOME": str(folder / "state")}
        super().__init__(home, environ, fleet(agents={}, mail={"operator-box": unread_summary(0)}))
        self.executors = dict.fromkeys(self.executors, InlineExecutor())
        self.tasks = []

    def provide(self, key, component):
        """Make `get(key)` return a stand-in."""
        self._components[key] = component

    def show_session(self, session=SESSION, **fields):
        self.update_fleet(sessions={f"session:{session.agent}:{session.id}": session}, **fields)

    def show_terminals(self, scene):
        self.update_fleet(agents=scene.fleet.agents, mail=scene.fleet.mail, rows=scene.fleet.rows)

    async def start(self, work):
        """Run a coroutine until it waits, and return its task."""
        self.tasks.append(task := asyncio.create_task(work))
        await self.advance()
        return task

    async def advance(self, seconds=0.0):
        """Let time pass, and run whatever is then due."""
        self.home.clock.advance(seconds)
        for _ in range(_ROUNDS):
            await asyncio.sleep(0)

    async def stop_tasks(self):
        for task in self.tasks:
            task.cancel()
        await asyncio.gather(*self.tasks, return_exceptions=True)


@pytest.fixture(name="core")
async def inline_core(tmp_path):
    core = InlineCore(tmp_path)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(asyncio.get_running_loop(), "time", core.home.clock.monotonic)
        yield core
        await core.stop_tasks()
        await core.advance()


def draw_screen(text):
    terminal = TerminalEmulator(80, 14, history=0)
    terminal.feed(text.replace("\n", "\r\n").encode(), 0.0)
    return terminal.snapshot(0.0)


def returning(value):
    """Return a coroutine function that ignores its arguments."""

    async def give(*_, **__):
        return value

    return give
