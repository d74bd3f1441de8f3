"""A stand-in for the engine's core, for tests of one service."""

import asyncio
import os
from collections import defaultdict
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.engine.git import reviews, status
from sot_tui.fleet.values import EngineRole
from tests.support.fake_system import JumpingClock
from tests.support.screens.fleets import NOW, agents, entry, fleet


class InlinePool:
    """Runs functions at once instead of in a thread, so that a test needs no waiting."""

    def __init__(self, *_):
        pass

    async def run(self, function, *args, **options):
        return function(*args, **options)

    def close(self):
        pass


class StubCore:
    """Lists the agent `here` in `folder`, and `away` on another machine. Other services only record their calls."""

    def __init__(self, folder):
        self.home = CommHome(os.environ["SOT_COMM_HOME"], clock=JumpingClock(NOW))
        self.environ = os.environ
        listed = agents({"here": entry(root=str(folder)), "away": entry("atlas", root="/away")})
        self.fleet = fleet(agents=listed, stance=EngineRole.HOST)
        self.pool = InlinePool()
        self.services = defaultdict(Mock)
        self.log_event = Mock()
        self.context = SimpleNamespace(
            core=self,
            get=self.get,
            in_thread=self.pool.run,
            home=self.home,
            environ=os.environ,
            origin=Mock(),
        )

    def get(self, service):
        return self.services[service]

    def update_fleet(self, **fields):
        self.fleet = self.fleet._replace(**fields)

    async def run_in_thread(self, _pool, function, *args):
        return function(*args)


async def run_ready_tasks():
    """Let the other tasks run until they wait. None of them may wait for a thread or a timer."""
    for _ in range(20):
        await asyncio.sleep(0)


def raise_disk_error(*_, **__):
    raise OSError(5, "disk error")


@pytest.fixture
def folder(tmp_path):
    (tmp_path / ".git").mkdir()
    for name in ("HEAD", "description"):
        (tmp_path / ".git" / name).touch()
    return str(tmp_path)


@pytest.fixture
def core(folder, monkeypatch):
    for module in (reviews, status):
        monkeypatch.setattr(module, "GrowingThreadPool", InlinePool)
    return StubCore(folder)


def replace_worktree(folder):
    os.utime(f"{folder}/.git/description", (1, 1))
