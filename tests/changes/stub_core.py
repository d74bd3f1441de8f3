"""A stand-in for the engine's core, for tests of one service."""

import asyncio
import os
from collections import defaultdict
from types import SimpleNamespace
from unittest.mock import Mock

from sot_tui.comm.home import CommHome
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
        self.home, self.environ = CommHome(os.environ["SOT_COMM_HOME"], clock=JumpingClock(NOW)), os.environ
        listed = agents({"here": entry(root=str(folder)), "away": entry("atlas", root="/away")})
        self.fleet = fleet(agents=listed, stance=EngineRole.HOST)
        self.pool, self.services, self.log_event = InlinePool(), defaultdict(Mock), Mock()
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
