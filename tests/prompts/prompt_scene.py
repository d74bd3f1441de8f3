"""One agent and its prompt queue on the simulated engine, with stand-ins for terminals, sessions and its route."""

import asyncio
import errno
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import ERROR, IDLE, REPORT, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.sessions.usage import SessionUsage
from sot_tui.base.disk import Disk
from sot_tui.comm.home import CommHome
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.engine.prompts import dispatcher
from sot_tui.engine.prompts.route import DeliveryResult, DeliveryStatus, PromptReadiness
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.row import Row, TerminalPhase
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.planned.conditions import AT, StartCondition
from sot_tui.fleet.queue_file import StoredPrompt, StoredPromptQueue
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.terminals import RowSnapshot
from tests.support.definitions import KnowsBuiltInAgents
from tests.support.fake_system import EPOCH

API = "row:api"
ENDED = TerminalPhase.ENDED.value
LATER = StartCondition(AT, 2**32)
SESSION = Session("claude", "one", pid=7)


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


class Terminals(KnowsBuiltInAgents):
    def __init__(self):
        self.by_id = {"api": Row("api", "api", "api", "/", 1, "claude", phase=TerminalPhase.READY, run="first")}
        self.has_finished_startup_checks = True
        self.hidden_ids = set()

    def find_terminal(self, row):
        return self.by_id.get(row)


class PromptScene:
    """Its one agent, `API`, is an idle Claude Code in a terminal."""

    def __init__(self, core):
        self.core = core
        self.clock = core.home.clock
        self.disk = core.home.disk
        self.route = ScriptedRoute()
        self.terminals = Terminals()
        self.sessions = SimpleNamespace(rescan_and_wait=lambda: asyncio.sleep(0))
        core.provide(create_session_watcher, self.sessions)
        self.services = core.get(TerminalServices)
        self.services.rows = self.terminals
        self.services.loaded.set()
        self.services.checked.set()
        self.prompts = core.get(dispatcher.PromptDispatcher)
        self.run_command = core.context.run_command
        self.show()

    def show(self, state=IDLE, says="", *, age=60, kind="", parts=(), session=None, **fields):
        """Have the agent report a state, which began `age` seconds ago. `fields` are those of its `RowSnapshot`."""
        report = StatusReport(state, says, REPORT, self.clock.now() - age, kind, parts=parts)
        row = RowSnapshot("api", "api", "api", "/", "claude", "ready", report=report, is_agent=True)
        row = row.replace(**{"is_woken": fields.get("agent", "claude") == "claude"} | fields)
        self.core.update_fleet(rows={"api": row}, sessions={API: session} if session else {})

    def show_limit(self, resets_in, *, age=60, continues_at_reset=False, **fields):
        usage = SessionUsage(refused_until=self.clock.now() + resets_in, continues_at_reset=continues_at_reset)
        self.show(ERROR, "You've hit your limit", age=age, session=SESSION.replace(usage=usage), **fields)

    def show_outside(self, session):
        """Replace the agent with one that runs in the user's own terminal, and return it."""
        key = f"session:{session.agent}:{session.id}"
        self.core.update_fleet(rows={}, sessions={key: session})
        return get_roster(self.core.fleet).find(key)

    async def start_prompts(self):
        self.core.start_service(self.prompts)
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
        return self.core.get(open_user_store).load_drafts().drafts


def make_prompt(name="next", **fields):
    return StoredPrompt(name, name, EPOCH).replace(**fields)


@pytest.fixture
async def stopped_engine(simulation, comm_home, tmp_path, monkeypatch):
    """An engine in which no service runs yet."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    engine = PromptScene(simulation.make_core(home=CommHome(str(comm_home), FillingDisk())))
    monkeypatch.setattr(dispatcher, "PromptRouter", lambda *_: engine.route)
    return engine


@pytest.fixture
async def engine(stopped_engine):
    await stopped_engine.start_prompts()
    return stopped_engine
