"""One task's agent as a fleet, and terminals and prompts for the simulated engine that only record their calls."""

import asyncio
import os
import subprocess
from types import SimpleNamespace

import pytest
from msgspec.structs import asdict

from sot_tui.agents.report import DONE, ERROR, REPORT, StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.sessions.usage import SessionUsage
from sot_tui.engine.client import CommandOutcome, SendPromptResult
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.terminals.environment import planned_environment
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.engine.turns.turn_numbers import number_turns
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.conditions import IN_TURN, StartCondition
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.queue_file import StoredPromptQueue
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.merges import records
from tests.support.definitions import KnowsBuiltInAgents
from tests.support.fake_system import EPOCH as NOW
from tests.support.simulated_engine import simulate

ROW = "tax"
AGENT = "row:tax"
FOLDER = "/src/worktrees/shop-wt-tax"
REPOSITORY = "/src/shop/.git"
STARTED = NOW - 900
FINISHED = NOW - 300
PASS = WorkCheck(CheckState.PASSED, "", FINISHED, FINISHED, "wt/tax", "main", "c1", REPOSITORY, turn_ended_at=FINISHED)
UNCHECKED, CHECKING, FAILS = ({"state": CheckState[name]} for name in ("AFTER_TURN", "CHECKING", "FAILED"))
NO_TURN = {"turn_started": 0.0, "finished": 0.0, "answer": ""}
EXITED = {"phase": "ended_no_respawn", "end_reason": "it exited with 1"}


def make_fleet(state=DONE, *, report=(), row=(), session=(), check=(), queue=None, **fields):
    """Return a fleet with one agent, whose turn has passed its check. The parts take changes, or None to be absent."""
    status = StatusReport(state, "", REPORT, FINISHED).replace(**dict(report))
    terminal = RowSnapshot(ROW, ROW, ROW, FOLDER, "claude", "ready", report=status, is_agent=True, started_at=STARTED)
    terminal = terminal.replace(**{"task_first_line": "tax", "is_woken": True} | dict(row))
    talk = Session("claude", "s1", terminal.root, row=ROW, transcript="/logs/s1", title="Round tax", answer="Done.")
    talk = talk.replace(turn_started=STARTED, finished=FINISHED)
    return Fleet(
        host="box",
        rows={ROW: terminal},
        sessions={} if session is None else {AGENT: talk.replace(**dict(session))},
        checks={} if check is None else {AGENT: PASS.replace(**dict(check))},
        queues={AGENT: queue} if queue else {},
    ).replace(**fields)


def with_numbered_turns(fleet, after=None, now=NOW):
    """Return a fleet as an engine publishes it, whose last fleet was `after`."""
    if after:
        fleet = fleet.replace(turns=after.turns, last_turn_number=after.last_turn_number)
    return fleet.replace(**asdict(number_turns(fleet, now)))


def make_agent(**changes):
    return get_roster(make_fleet(**changes)).find(AGENT)


def at_limit(until):
    """Return the changes for an agent that a usage limit has stopped."""
    session = {"usage": SessionUsage(refused_until=until)}
    return {"state": ERROR, "report": {"summary": "You've hit your usage limit"}, "session": session}


def make_queue(text="Now the refunds", *, sending=False, **state):
    return PromptQueue((QueuedPrompt("p1", text, is_sending=sending),), **state)


def make_task(name="tax", **fields):
    folder = FOLDER.replace("tax", name)
    task = PlannedTask(f"task:{name}", name, "/src/shop", "/src/shop", folder, name, "claude", StartCondition(IN_TURN))
    return task.replace(**fields)


def git(folder, *args):
    command = ["git", "-c", "user.name=T", "-c", "user.email=t@example.com", "-c", "maintenance.auto=false", *args]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True).stdout.strip()


def commit(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    git(folder, "add", "-A")
    git(folder, "commit", "-qm", "Work")


def make_repository(folder, files=None):
    folder.mkdir()
    git(folder, "init", "-qb", "main", "--template=")
    commit(folder, files or {"cart.py": "vat = 19\n"})
    return folder


def record_merge(home, common, **fields):
    """Make this the repository's latest merge."""
    merge = records.MergeRecord("1", "", "the user", "merge", "wt/tax", "", "", "main", "", "").replace(**fields)
    os.makedirs(records.locking.get_merge_state_folder(str(common)), exist_ok=True)
    records.add_merge_records(home, str(common), [merge])


class Terminals(KnowsBuiltInAgents):
    def __init__(self):
        self.checked = asyncio.Event()
        self.calls = []
        self.listed = []
        self.screens = self.restarts = self
        self.screen = None
        self.on_read = lambda: None
        self.checked.set()

    def require_rows(self):
        return self

    async def wait_for_rows(self):
        return self

    def list_rows(self):
        return self.listed

    def find_terminal(self, _row):
        return SimpleNamespace(started_at=STARTED)

    def get_start_environment(self, _row):
        return {"FROM": "the agent's start"}

    async def require_environment(self, row):
        return self.get_start_environment(row)

    async def read_screen(self, _row):
        self.on_read()
        return self.screen

    async def rest_agent(self, _row, _session, is_still_due):
        if is_still_due():
            self.calls.append("rest")
        return "rest" in self.calls

    async def restart_agent(self, _row):
        self.calls.append("restart")

    async def stop_agent(self, _row, _reason, *, keeps_shells):
        self.calls.append("end the agent" if keeps_shells else "end the agent and its shells")

    def mark_stopped(self, _row, reason):
        self.calls.append(reason)

    def forget_interrupted_turn(self, _row):
        self.calls.append("lift the stop")


class Prompts:
    def __init__(self):
        self.sent = []
        self.removed = []
        self.queue = StoredPromptQueue()
        self.is_continue_removed = False
        self.refusal = ""
        self.on_send = lambda: None

    async def wait_until_running(self):
        return self

    def has_user_removed_continue(self, _agent):
        return self.is_continue_removed

    async def update_queue(self, _agent, change):
        self.queue = change(self.queue)

    async def edit_prompt(self, prompt_id, **_):
        self.removed.append(prompt_id)

    async def send_prompt(self, _agent, text, _prompt_id, **_):
        self.on_send()
        self.sent += [text] * (not self.refusal)
        return SendPromptResult(not self.refusal, refusal=self.refusal)

    send_prompt_next = send_prompt


class TaskScene:
    """The stores are real. Commands that one handler sends to another are recorded in `commands`."""

    def __init__(self, core):
        self.core = core
        self.clock = core.home.clock
        self.terminals = core.provide(TerminalServices, Terminals())
        self.prompts = core.provide(PromptDispatcher, Prompts())
        self.commands = []
        self.outcome = CommandOutcome(succeeded=True)
        self.lacks = ""

    def show(self, **changes):
        before = self.core.fleet
        fleet = make_fleet(**changes).replace(planned_tasks=before.planned_tasks, started_tasks=before.started_tasks)
        self.core.fleet = with_numbered_turns(fleet, before, self.clock.now())

    async def plan(self, *tasks, **options):
        async with self.core.get(TaskStore):
            await self.core.get(TaskStore).save(*tasks, **options)

    @property
    def on_disk(self):
        return task_file.TASK_FILE.load(self.core.home.disk, os.environ)


@pytest.fixture
async def engine(tmp_path, monkeypatch):
    async def record(_context, command):
        made.commands.append(command)
        return made.outcome

    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(CommandContext, "run_command", record)
    monkeypatch.setattr(planned_environment, "restore_environment", lambda *_: ({}, made.lacks))
    async with simulate() as simulation:
        made = TaskScene(simulation.make_core())
        yield made
