"""When the dashboard closes, a daemon takes over whatever still waits, and the exit message is true."""

import asyncio
import os
from types import SimpleNamespace

import pytest

from sot_tui.client.daemon_lock import DaemonLockHolder
from sot_tui.comm.home import CommHome
from sot_tui.engine.daemon import takeover
from sot_tui.fleet.merges import MergeQueueEntry
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.status.reviews import RUNNING, AgentReview
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.git.checks.results import CheckState, WorkCheck
from tests.prompts.prompt_scene import ENDED, SESSION
from tests.support.fake_system import EPOCH
from tests.support.programs import QUOTED_COMMAND
from tests.support.simulated_engine import run_inline

pytestmark = [pytest.mark.guard, pytest.mark.shorten(takeover, POLL_SECS=1.0)]

ROW = RowSnapshot("api", "api", "api", "/", "claude", "ready")
RUNNING_AGENT = Fleet(rows={"api": ROW})
OUTSIDE = "session:claude:one"
WORKING = {OUTSIDE: SESSION.replace(report=SESSION.report.replace(state="working", since=EPOCH))}


def test_daemon_is_needed_if_anything_waits_for_one():
    waiting = [
        {"is_away": True},
        {"planned_tasks": {"1": PlannedTask("1", "task", "/", "api", "/", "task", "claude")}},
        {"hand_overs": {"api": "codex"}},
        {"rows": {"api": ROW.replace(phase=ENDED, last_session=SESSION)}},
        {"rows": {"api": ROW}},
        {"sessions": WORKING, "queues": {"process:claude:7": PromptQueue((QueuedPrompt("1", "next"),))}},
        {"sessions": WORKING, "checks": {OUTSIDE: WorkCheck()}},
        {"checks": {"row:api": WorkCheck(CheckState.CHECKING)}},
        {"reviews": {"/": AgentReview(state=RUNNING)}},
        {"merges": {"1": MergeQueueEntry("1", "row:api", "api", "wt/api", "main")}},
    ]
    assert [fields for fields in waiting if not takeover.is_daemon_needed_after_exit(Fleet(**fields), EPOCH)] == []
    assert not takeover.is_daemon_needed_after_exit(Fleet(sessions=WORKING), EPOCH)


@pytest.fixture
def leave(simulation, comm_home, monkeypatch):
    """Return a function that closes a dashboard, and returns whether it started a daemon and its exit message."""

    async def leave(fleet=RUNNING_AGENT, on_leave="rows", is_complete=True, **changes):
        def start_daemon(*_):
            if system.error:
                raise system.error
            started.append(SimpleNamespace(pid=5, returncode=system.code, poll=lambda: system.code))
            return started[0]

        defaults = {"program": "sotd", "error": None, "code": None, "listens": True, "holder": DaemonLockHolder("5")}
        system = SimpleNamespace(**defaults | changes)
        started = []
        monkeypatch.setattr(takeover.services, "find_sotd_executable", lambda: system.program)
        monkeypatch.setattr(takeover.restart, "start_daemon", start_daemon)
        monkeypatch.setattr(takeover.endpoints, "is_engine_listening", lambda *_: system.listens)
        monkeypatch.setattr(takeover.daemon_lock, "read_last_lock_holder", lambda *_: system.holder)
        handover = takeover.DaemonTakeover(CommHome(str(comm_home), clock=simulation.clock), os.environ, run_inline)
        await handover.start_daemon_if_needed(fleet, on_leave, is_complete=is_complete)
        await handover.wait_for_daemon()
        await handover.set_agents_still_running_message(fleet)
        return bool(started), handover.exit_message

    return leave


async def test_unwanted_or_unneeded_daemon_is_not_started(leave):
    assert await leave(Fleet()) == (False, "")
    is_started, message = await leave(on_leave="never")
    assert (is_started, "until you open sot-tui again" in message) == (False, True)


async def test_exit_message_says_if_the_daemon_has_not_taken_over(leave):
    for system, words in (
        ({}, "Run sot-tui to come back"),
        ({"program": ""}, "there is no `sotd`"),
        ({"error": OSError("no memory")}, "no memory"),
        ({"listens": False, "code": 3}, "ended with 3"),
        ({"listens": False}, "still starting"),
        ({"holder": DaemonLockHolder("6")}, "still starting"),
    ):
        assert words in (await leave(**system))[1]


async def test_dashboard_that_closes_before_its_fleet_has_loaded_starts_a_daemon(leave):
    assert await leave(Fleet(), is_complete=False) == (True, "Any agents and tasks go on. Run sot-tui to come back")


async def test_stopping_engine_finishes_the_delivery_under_way_and_begins_no_other(engine):
    deliver = engine.route.deliver

    async def deliver_slowly(prompt):
        await asyncio.sleep(2)
        return await deliver(prompt)

    engine.route.deliver = deliver_slowly
    await engine.enqueue("first", "second")
    await asyncio.sleep(1)
    await engine.prompts.finish_deliveries()
    assert engine.queued == ["second"]
    await asyncio.sleep(30)
    assert engine.route.sent == ["first"]
    assert not engine.queue.prompts[0].attempt


async def test_way_back_has_the_full_path_if_the_command_is_not_on_the_path(leave, monkeypatch):
    monkeypatch.setenv("PATH", "/absent")
    _, message = await leave(Fleet(), is_complete=False)
    assert message.endswith(f"Run {QUOTED_COMMAND} to come back")
