"""An engine's real services in simulated time, with stand-ins for terminals, sessions and the route to the agent."""

import asyncio
import errno
import os
from contextlib import suppress
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import ERROR, IDLE, REPORT, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.sessions.usage import SessionUsage
from sot_tui.base.disk import Disk
from sot_tui.comm.home import CommHome
from sot_tui.engine import core as core_module
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.prompts import dispatcher
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness
from sot_tui.engine.rows.row import Row, TerminalPhase
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.window_state_store import open_window_store
from sot_tui.fleet.planned.conditions import AT, StartCondition
from sot_tui.fleet.queue_file import StoredPrompt, StoredPromptQueue
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import Fleet, RowSnapshot
from tests.support.fake_system import EPOCH

API = "row:api"
ENDED = TerminalPhase.ENDED.value
LATER = StartCondition(AT, 2**32)
SESSION = Session("claude", "one", pid=7)
MAX_WAIT_SECS = 900


class SimulatedClock:
    """The event loop's clock. It jumps to the next timer when every task waits, so tests must start no threads."""

    def __init__(self):
        self.elapsed = self._waited = 0.0

    def now(self):
        return EPOCH + self.elapsed

    def monotonic(self):
        return 1000 + self.elapsed

    def skip_wait(self, secs):
        self._waited += MAX_WAIT_SECS if secs is None else secs
        if self._waited >= MAX_WAIT_SECS:
            self._waited = 0.0
            pytest.fail("The test waits for ever.")
        self.elapsed += secs
        return []


@pytest.fixture
async def clock():
    loop = asyncio.get_running_loop()
    clock = SimulatedClock()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(loop, "time", clock.monotonic)
        patch.setattr(loop._selector, "select", clock.skip_wait)
        yield clock


async def run_inline(function, *args, **kwargs):
    await asyncio.sleep(0)
    return function(*args, **kwargs)


class FillingDisk(Disk):
    """The real disk. Files whose path contains `full` cannot be replaced."""

    full = ""

    def replace(self, temp_path, path, *args, **kwargs):
        if self.full and self.full in path:
            raise OSError(errno.ENOSPC, "No space left on device")
        super().replace(temp_path, path, *args, **kwargs)


class ScriptedRoute:
    """Both a router and the route that it chooses."""

    def __init__(self):
        self.route_id = "plugin:1"
        self.readiness = PromptReadiness()
        self.result = DeliveryResult(DeliveryStatus.DELIVERED)
        self.recoveries = []
        self.prompts = []

    @property
    def sent(self):
        return [prompt.text for prompt in self.prompts]

    def report(self, **readiness):
        self.readiness = PromptReadiness(**readiness)

    def choose_route(self, _agent, _prompt):
        return self

    async def check_readiness(self):
        return self.readiness

    async def deliver(self, prompt):
        self.prompts.append(prompt)
        return self.result

    async def recover_interrupted_delivery(self, *_):
        return self.recoveries.pop(0) if self.recoveries else None


class Terminals:
    def __init__(self):
        self.by_id = {"api": Row("api", "api", "api", "/", 1, "claude", phase=TerminalPhase.READY, run="first")}
        self.has_finished_startup_checks = True

    def find_terminal(self, row):
        return self.by_id.get(row)


class SimulatedEngine:
    """Its one agent, `API`, is an idle Claude Code in a terminal."""

    def __init__(self, home):
        self.core = core = core_module.EngineCore(home, os.environ, Fleet(host="box"))
        self.clock = home.clock
        self.disk = home.disk
        self.route = ScriptedRoute()
        self.terminals = Terminals()
        self.sessions = SimpleNamespace(rescan_and_wait=lambda: asyncio.sleep(0))
        core._components[create_session_watcher] = self.sessions
        self.services = core.get(TerminalServices)
        self.services.rows = self.terminals
        self.services.loaded.set()
        self.services.checked.set()
        self.prompts = core.get(dispatcher.PromptDispatcher)
        self.run_command = CommandContext(core).run_command
        self.tasks = []
        self.show()

    def show(self, state=IDLE, says="", *, age=60, kind="", parts=(), session=None, **fields):
        """Have the agent report a state, which began `age` seconds ago. `fields` are those of its `RowSnapshot`."""
        report = StatusReport(state, says, REPORT, self.clock.now() - age, kind, parts=parts)
        row = RowSnapshot("api", "api", "api", "/", "claude", "ready", report=report, is_agent=True)._replace(**fields)
        self.core.update_fleet(rows={"api": row}, sessions={API: session} if session else {})

    def show_limit(self, resets_in, *, age=60, continues_at_reset=False, **fields):
        usage = SessionUsage(refused_until=self.clock.now() + resets_in, continues_at_reset=continues_at_reset)
        self.show(ERROR, "You've hit your limit", age=age, session=SESSION._replace(usage=usage), **fields)

    def show_outside(self, session):
        """Replace the agent with one that runs in the user's own terminal, and return it."""
        key = f"session:{session.agent}:{session.id}"
        self.core.update_fleet(rows={}, sessions={key: session})
        return get_roster(self.core.fleet).find(key)

    def start(self, service):
        self.tasks.append(asyncio.create_task(service.run(lambda: None)))

    async def start_prompts(self):
        self.start(self.prompts)
        self.store = await self.prompts.wait_until_running()

    async def enqueue(self, *prompts, key=API, **fields):
        """Store a queue. A string stands for a prompt with that id and text."""
        stored = tuple(make_prompt(prompt) if isinstance(prompt, str) else prompt for prompt in prompts)
        await self.store.update_queue(key, lambda _: StoredPromptQueue(stored, "api", **fields))

    @property
    def agent(self):
        return get_roster(self.core.fleet).find(API)

    @property
    def queue(self):
        return self.store.queues.get(API, StoredPromptQueue())

    @property
    def queued(self):
        return [prompt.text for queue in self.store.queues.values() for prompt in queue.prompts]

    @property
    def drafts(self):
        return self.core.get(open_window_store).load_drafts().drafts

    @property
    def log(self):
        return "\n".join(line.text for line in self.core.event_buffer.get_lines_after(0))

    async def close(self):
        """Stop the services, and raise the error of any that has failed."""
        for task in self.tasks:
            task.cancel()
        for task in self.tasks:
            with suppress(asyncio.CancelledError):
                await task


def make_prompt(name="next", **fields):
    return StoredPrompt(name, name, EPOCH)._replace(**fields)


@pytest.fixture
async def stopped_engine(clock, comm_home, tmp_path, monkeypatch):
    """An engine in which no service runs yet."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    for threads in ("SingleThreadExecutor", "GrowingThreadPool"):
        monkeypatch.setattr(core_module, threads, lambda *_: SimpleNamespace(run=run_inline))
    engine = SimulatedEngine(CommHome(str(comm_home), FillingDisk(), clock))
    monkeypatch.setattr(dispatcher, "PromptRouter", lambda *_: engine.route)
    yield engine
    await engine.close()


@pytest.fixture
async def engine(stopped_engine):
    await stopped_engine.start_prompts()
    return stopped_engine
