"""The check service, driven one round at a time, with workers whose results the test provides."""

import asyncio
import os
from types import SimpleNamespace

import pytest

from sot_tui.engine.checks import base_trial, jobs, lapses, service
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.fleet.checks.check_file import read_checks
from sot_tui.fleet.merges import MergeQueueEntry
from sot_tui.git.checks.results import CheckState, WorkCheck
from sot_tui.git.checks.values import CheckDetails, CheckInputs, CheckReport
from tests.planned.stand_ins import AGENT, FINISHED, FOLDER, REPOSITORY, make_fleet, with_numbered_turns
from tests.support.simulated_engine import settle

PASSED, FAILED, CHECKING, AFTER_TURN, NOT_RUN = (
    CheckState[name] for name in ("PASSED", "FAILED", "CHECKING", "AFTER_TURN", "NOT_RUN")
)
NEXT_TURN = {"session": {"finished": FINISHED + 60}}
MERGE = {"merges": {"1": MergeQueueEntry("1", "row:b", "", "", "", "/src/shop")}}
INPUTS = CheckInputs(FOLDER, files="a")


class Checks:
    """Drives the service one round at a time, and stands for its workers."""

    def __init__(self, engine):
        self.engine = engine
        self.runs = []
        self.checks_turns = True
        self.inputs = INPUTS
        self.unread_log = None
        """Changes of the session that only the next scan of sessions will find."""

    async def rescan_and_wait(self):
        if self.unread_log:
            self.publish(session=self.unread_log)
            self.unread_log = None

    async def read_environment(self, _pid):
        return {}

    async def run(self, _type, environ, task, **_):
        self.runs.append(SimpleNamespace(environ=environ, task=task, end=asyncio.get_running_loop().create_future()))
        return await self.runs[-1].end

    @property
    def running(self):
        return [run for run in self.runs if not run.end.done()]

    @property
    def store(self):
        return self.engine.core.get(CheckStore)

    @property
    def saved(self):
        return read_checks(self.engine.core.home, os.environ).get(AGENT)

    def publish(self, **changes):
        before = self.engine.core.fleet
        self.engine.core.fleet = with_numbered_turns(make_fleet(**{"checks": before.checks} | changes), before)

    async def show(self, **changes):
        self.publish(**changes)
        return await self.tick()

    async def tick(self, secs=0):
        """Run a round, and return the saved state of the check."""
        self.engine.clock.advance(secs)
        await self.store.load()
        await self.engine.core.get(CheckService)._run_round()
        await settle()
        return self.saved and self.saved.state

    async def end(self, result):
        (run,) = self.running
        (run.end.set_exception if isinstance(result, Exception) else run.end.set_result)(result)
        await settle()
        return await self.tick()

    async def finish(self, state, **details):
        return await self.end(CheckReport(WorkCheck(state), CheckDetails(fix_prompt="Fix it", **details)))

    async def fail_with_tries(self, **changes):
        await self.store.request_checks(FOLDER, 3)
        await self.show(**changes)
        await self.finish(FAILED)


@pytest.fixture
def checks(engine, monkeypatch):
    def read_inputs(_before):
        if isinstance(made.inputs, Exception):
            raise made.inputs
        return made.inputs

    made = Checks(engine)
    engine.core.provide(create_session_watcher, made)
    monkeypatch.setattr(jobs, "WorkerLauncher", lambda *_: made)
    monkeypatch.setattr(base_trial, "WorkerLauncher", lambda *_: made)
    monkeypatch.setattr(service, "find_repository_without_git", lambda folder: REPOSITORY * ("shop" in folder))
    monkeypatch.setattr(service.approval, "checks_turns", lambda _: made.checks_turns)
    monkeypatch.setattr(lapses, "read_inputs_again", read_inputs)
    monkeypatch.setattr(jobs, "read_inputs_again", read_inputs)
    return made
