"""Sessions and screens for tests of requests, on a simulated engine whose clock only the test moves."""

import os

import pytest

from sot_tui.agents.report import StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.comm.home import CommHome
from sot_tui.wake.terminal import TerminalEmulator
from tests.support.fake_system import FakeMachine
from tests.support.screens.fleets import NOW, fleet, unread_summary
from tests.support.simulated_engine import simulate

SESSION = Session("claude", "s1", "/src/shop", "shop", StatusReport("blocked", "asks", "session file", NOW - 9), 4242)


@pytest.fixture
async def core(tmp_path):
    home = CommHome(str(tmp_path / "comm"), procs=FakeMachine().start())
    environ = {**os.environ, "XDG_STATE_HOME": str(tmp_path / "state")}
    no_agents = fleet(registry_entries={}, mail={"operator-box": unread_summary(0)})
    async with simulate(NOW, jumps=False) as simulation:
        yield simulation.make_core(no_agents, home=home, environ=environ)


def show_session(core, session=SESSION, **fields):
    core.update_fleet(sessions={f"session:{session.agent}:{session.id}": session}, **fields)


def show_terminals(core, scene):
    core.update_fleet(registry_entries=scene.fleet.registry_entries, mail=scene.fleet.mail, rows=scene.fleet.rows)


def draw_screen(text):
    terminal = TerminalEmulator(80, 14, history=0)
    terminal.feed(text.replace("\n", "\r\n").encode(), 0.0)
    return terminal.snapshot(0.0)


def returning(value):
    """Return a coroutine function that ignores its arguments."""

    async def give(*_, **__):
        return value

    return give
