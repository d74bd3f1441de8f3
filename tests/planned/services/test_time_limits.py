"""Stopping a task at its time limit, and when it may go on."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import (
    IDLE,
    NO_NETWORK,
    SCREEN as FROM_SCREEN,
    SETTING_UP,
    WORKING,
    BackgroundTask,
    StatusReport,
)
from sot_tui.base.errors import RefusedError
from sot_tui.engine.planned import time_limits
from sot_tui.engine.planned.places import Places
from sot_tui.engine.prompts.interrupting import TurnInterrupter
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.fleet.planned.task_file import RUNNING, STARTING, StoredTask
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.fleet.values.requests import MAIL, PendingAgentRequest
from tests.lifecycle.test_waits import ENTRY
from tests.planned.stand_ins import FINISHED, NOW, ROW, engine, make_queue, make_task
from tests.support.simulated_engine import settle

__all__ = ["engine"]
pytestmark = pytest.mark.guard

SCREEN = TerminalSnapshot(None, "ready", 0, False)
SERVER = BackgroundTask("1", WORKING, "npm start", FINISHED, command=True, port=80)
TASK = StoredTask(make_task(time_limit_secs=120), RUNNING, row=ROW)
REASON = "stopped at its time limit of 2m"
STOP = [REASON, "interrupt", "stop background work"]
STOPPED = {"stop_reason": REASON, "interrupted_at": NOW - 60}


class Interrupter:
    def __init__(self, calls):
        self.calls = calls
        self.refuses = False
        self.may_end = asyncio.Event()
        self.may_end.set()

    async def interrupt(self, _agent):
        if self.refuses:
            raise RefusedError("it did not stop")
        self.calls.append("interrupt")
        await self.may_end.wait()

    async def stop_background_work(self, _agent):
        self.calls.append("stop background work")


@pytest.fixture
async def limits(engine, monkeypatch):
    """Runs the service. `poll` lets time pass, and returns what was done to the terminal since the last call."""

    async def wait(_secs):
        engine.clock.advance(await polls.get())

    async def poll(*periods):
        for secs in periods:
            polls.put_nowait(secs)
            await settle()
        assert not service.done(), service.exception()
        calls = engine.terminals.calls[:]
        engine.terminals.calls[:] = []
        return calls

    polls = asyncio.Queue()
    engine.terminals.screen = SCREEN
    monkeypatch.setattr(time_limits, "wait_for_next_poll", wait)
    interrupter = engine.core.provide(TurnInterrupter, Interrupter(engine.terminals.calls))
    await engine.plan(TASK)
    service = asyncio.create_task(time_limits.TimeLimits(engine.core).run(lambda: None))
    yield SimpleNamespace(poll=poll, interrupter=interrupter)
    await cancel_and_wait(service)


async def test_turn_at_its_limit_is_marked_and_stopped_and_its_time_restarts(engine, limits):
    engine.show(state=WORKING)
    assert (await limits.poll(100), engine.on_disk.tasks[0].worked_secs) == ([], 100)
    assert (await limits.poll(20), engine.on_disk.tasks[0].worked_secs) == (STOP, 0)


@pytest.mark.parametrize("stored", [TASK.replace(task=make_task()), TASK.replace(stage=STARTING)])
async def test_turn_continues_if_its_task_has_no_limit_or_has_not_started(engine, limits, stored):
    engine.show(state=WORKING)
    await engine.plan(stored)
    assert await limits.poll(1000) == []


async def test_time_without_a_network_does_not_count_and_the_task_keeps_its_place(engine, limits):
    places = engine.core.get(Places)
    free = places.count_free_places()
    engine.show(state=WORKING, row={"screen_report": StatusReport(source=FROM_SCREEN, since=NOW, kind=NO_NETWORK)})
    assert await limits.poll(3600) == []
    assert places.count_free_places() == free - 1
    engine.show(state=WORKING)
    assert await limits.poll(119) == []
    assert await limits.poll(1) == STOP


async def test_hung_set_up_is_ended_but_the_users_shells_stay(engine, limits):
    engine.show(state=IDLE, report={"kind": SETTING_UP})
    assert await limits.poll(120) == [f"its set-up was {REASON}", "end the agent"]


async def test_set_up_keeps_its_place_until_its_limit(engine, limits):
    places = engine.core.get(Places)
    free = places.count_free_places()
    engine.show(state=IDLE, report={"kind": SETTING_UP})
    assert await limits.poll(60, 59) == []
    assert places.count_free_places() == free - 1
    assert "end the agent" in await limits.poll(1)


async def test_line_says_if_a_turn_cannot_be_stopped(engine, limits):
    engine.show(state=WORKING)
    limits.interrupter.refuses = True
    assert "may still be running" in (await limits.poll(120))[-1]


async def test_stopped_task_is_stopped_once_each_time_it_continues_by_itself(engine, limits):
    engine.show(state=WORKING)
    limits.interrupter.may_end.clear()
    await limits.poll(120)
    engine.show(state=WORKING, row=STOPPED)
    assert await limits.poll(1) == []
    limits.interrupter.may_end.set()
    assert await limits.poll(1, 1, 1) == STOP[2:] + STOP


@pytest.mark.parametrize(
    ("changes", "typed_ago", "calls"),
    [
        ({}, 600, STOP),
        ({"state": IDLE, "report": {"parts": (SERVER,)}}, None, STOP),
        ({"state": IDLE}, None, []),
        ({}, 5, ["lift the stop"]),
        ({"queue": make_queue(sending=True)}, None, []),
    ],
    ids=["typed before the stop", "background work", "idle", "typed since", "prompted"],
)
async def test_stopped_task_may_go_on_only_by_the_users_hand(engine, limits, changes, typed_ago, calls):
    engine.show(**{"state": WORKING, "row": STOPPED} | changes)
    engine.terminals.screen = SCREEN.replace(person_s=typed_ago)
    assert await limits.poll(1) == calls


async def test_stop_is_not_lifted_if_the_tasks_screen_cannot_be_read(engine, limits):
    engine.show(state=WORKING, row=STOPPED)
    engine.terminals.screen = TerminalRequestRefused("gone", "no answer")
    assert await limits.poll(1) == []


async def test_stopped_task_continues_if_the_user_prompts_it_while_its_screen_is_read(engine, limits):
    engine.show(state=WORKING, row=STOPPED)
    engine.terminals.on_read = lambda: engine.show(state=WORKING)
    assert await limits.poll(1) == []


async def test_turn_after_the_first_result_counts_against_the_same_limit(engine, limits):
    engine.show(state=WORKING)
    await limits.poll(100)
    await engine.plan(removed=[TASK.task.id])
    assert await limits.poll(20) == STOP
    assert engine.on_disk.finished[0].worked_secs == 0


@pytest.mark.parametrize(("state", "calls"), [(WORKING, STOP), (IDLE, [])])
async def test_time_counts_while_a_task_works_on_after_asking_the_user(engine, limits, state, calls):
    question = PendingAgentRequest("q", "tax", MAIL, FINISHED, "question", "Which rate?", (), ())
    mail = {"me": InboxSummary(questions=(question,))}
    engine.show(state=state, registry_entries={"tax": ENTRY}, operator="me", mail=mail)
    assert await limits.poll(120) == calls
