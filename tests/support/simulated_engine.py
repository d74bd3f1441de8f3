"""The engine's real core without threads, in simulated time.

Use the `simulation` fixture, or `simulate` in a feature's own fixture. `asyncio.sleep(600)` then returns at once, after
the services have done all that they would do in ten minutes. The clock does not wait for threads or child processes.
"""

import asyncio
import os
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.engine.commands import HANDLERS, CommandContext
from sot_tui.engine.core import EngineCore
from sot_tui.engine.executors import GrowingThreadPool, SingleThreadExecutor
from sot_tui.fleet.values.fleet import Fleet
from tests.support.fake_system import EPOCH, JumpingClock

_MAX_JUMPS = 20_000
"""Ends a test that waits in vain while a service polls."""
_CLOCK_RESOLUTION_SECS = 1e-6
_MOST_ROUNDS = 100_000


async def run_inline(function, /, *args, **kwargs):
    """Run a worker thread's job in this thread. Other tasks get a turn first, as they would with a real one."""
    await asyncio.sleep(0)
    return function(*args, **kwargs)


async def settle():
    """Let the other tasks run until they wait for a timer or an event. No simulated time passes."""
    ready = asyncio.get_running_loop()._ready
    for _ in range(_MOST_ROUNDS):
        await asyncio.sleep(0)
        if not ready:
            return
    raise AssertionError(f"the tasks never came to rest; still to run: {list(ready)[:5]}")


class _LastRound(BaseException):
    """Ends a service as a cancellation would, without its handling of errors."""


class SimulatedCore(EngineCore):
    """The real core, with methods to drive it. `Simulation.make_core` creates it."""

    def __init__(self, home, environ, fleet):
        super().__init__(home, environ, fleet)
        self.tasks = []

    @property
    def context(self):
        return CommandContext(self)

    @property
    def log(self):
        return "\n".join(line.text for line in self.event_buffer.get_lines_after(0))

    def provide(self, component, stand_in):
        """Make `get(component)` return the stand-in, and return it too."""
        self._components[component] = stand_in
        return stand_in

    def configure(self, **settings):
        config = self.settings.config
        self.settings.config = config.replace(values={**config.values, **settings})

    async def handle(self, command):
        """Run a command's handler, which raises its refusal."""
        return await HANDLERS[type(command)].run(self.context, command)

    def start_service(self, service):
        self.tasks.append(asyncio.create_task(service.run(lambda: None)))

    async def start(self, work):
        """Run a coroutine until it waits, and return its task."""
        task = asyncio.create_task(work)
        self.tasks.append(task)
        await settle()
        return task

    async def advance(self, secs=0.0):
        """Move the clock in one step, and run whatever is then due."""
        self.home.clock.advance(secs)
        await settle()

    async def run_rounds(self, service, count, secs=0):
        """Run a service until it has reported its health `count` times. Each report moves the clock by `secs`."""
        rounds = 0

        def end_round():
            nonlocal rounds
            rounds += 1
            self.home.clock.advance(secs)
            if rounds == count:
                raise _LastRound

        with suppress(_LastRound):
            await service.run(end_round)

    def take_error(self, task):
        """Return the error of a task that was meant to fail, so that `stop_tasks` does not raise it."""
        self.tasks.remove(task)
        return task.exception()

    async def stop_tasks(self):
        """Cancel what the test has started, and raise the error of any task that has failed."""
        tasks = self.tasks
        self.tasks = []
        for task in tasks:
            task.cancel()
        for result in await asyncio.gather(*tasks, return_exceptions=True):
            if isinstance(result, Exception):
                raise result


class Simulation:
    """One clock, which the event loop and every core share."""

    def __init__(self, clock, cleanups):
        self.clock = clock
        self._cleanups = cleanups
        self._jumps = 0

    def make_core(self, fleet=None, *, home=None, environ=os.environ):
        """Return a core that is closed when the simulation ends."""
        home = home or CommHome(os.environ["SOT_COMM_HOME"])
        core = SimulatedCore(home.replace(clock=self.clock), environ, fleet or Fleet(host="box"))
        self._cleanups.push_async_callback(core.close)
        self._cleanups.push_async_callback(core.stop_tasks)
        return core

    def select_or_jump(self, select, timeout):
        """Replace the event loop's wait: if no file is ready, jump to the next timer."""
        ready = select(0)
        if ready or timeout == 0:
            return ready
        self._jumps += 1
        if timeout is None or self._jumps > _MAX_JUMPS:
            self._jumps = 0  # the clean-up may need timers too
            pytest.fail("The test waits for ever.")
        self.clock.advance(max(timeout, _CLOCK_RESOLUTION_SECS))
        return []


def _replace_threads(patch):
    """Patch the executors' classes, because many services create their own."""

    async def run(_executor, function, /, *args, **kwargs):
        return await run_inline(function, *args, **kwargs)

    async def close(_executor, _within):
        return True

    patch.setattr(GrowingThreadPool, "run", run)
    patch.setattr(SingleThreadExecutor, "run", run)
    patch.setattr(SingleThreadExecutor, "__init__", lambda _executor, _name: None)
    patch.setattr(SingleThreadExecutor, "close", close)


@asynccontextmanager
async def simulate(now=EPOCH, *, jumps=True):
    """Put the running event loop on a simulated clock, and run all executors' jobs inline.

    The clock jumps to the next timer whenever every task waits. With `jumps=False` only the test moves it, so that no
    timeout can end a wait that something else should have ended.
    """
    loop = asyncio.get_running_loop()
    async with AsyncExitStack() as cleanups:
        patch = cleanups.enter_context(pytest.MonkeyPatch.context())
        simulation = Simulation(JumpingClock(now), cleanups)
        _replace_threads(patch)
        patch.setattr(loop, "time", simulation.clock.monotonic)
        if jumps:
            patch.setattr(loop._selector, "select", partial(simulation.select_or_jump, loop._selector.select))
        yield simulation


@pytest.fixture
async def simulation():
    async with simulate() as simulation:
        yield simulation
