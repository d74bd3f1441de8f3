"""When a task is stopped at its time limit, when its finished agent is put to rest, and when the machine may sleep."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import IDLE, SETTING_UP, WORKING, BackgroundTask
from sot_tui.base.errors import RefusedError
from sot_tui.engine.planned import resources, resting, stay_awake, time_limits
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.prompts.interrupting import TurnInterrupter
from sot_tui.engine.rows.row import TerminalRequestRefused
from sot_tui.engine.rows.terminal_values import TerminalSnapshot
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.fleet.planned.task_file import RUNNING, STARTING, StoredTask
from sot_tui.fleet.values import InboxSummary
from tests.unattended.stand_ins import (
    AGENT,
    CHECKING,
    FINISHED,
    NOW,
    ROW,
    engine,
    make_queue,
    make_task,
    settle,
)

__all__ = ["engine"]
pytestmark = [pytest.mark.guard, pytest.mark.shorten(resting, POLL_SECS=0)]

SCREEN = TerminalSnapshot(None, "ready", 0, False)
SERVER = BackgroundTask("1", WORKING, "npm start", FINISHED, command=True, port=80)
TASK = StoredTask(make_task(time_limit=120), RUNNING, row=ROW)
REASON = "stopped at its time limit of 2m"
STOP = [REASON, "interrupt", "stop background work"]
STOPPED = {"stop_reason": REASON, "interrupted": NOW - 60}


class Interrupter:
    def __init__(self, calls):
        self.calls, self.refuses, self.may_end = calls, False, asyncio.Event()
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
        calls, engine.terminals.calls[:] = engine.terminals.calls[:], []
        return calls

    polls, engine.terminals.screen = asyncio.Queue(), SCREEN
    monkeypatch.setattr(time_limits, "wait_for_next_poll", wait)
    interrupter = engine.use(TurnInterrupter, Interrupter(engine.terminals.calls))
    await engine.plan(TASK)
    service = asyncio.create_task(time_limits.TimeLimits(engine.core).run(lambda: None))
    yield SimpleNamespace(poll=poll, interrupter=interrupter)
    await cancel_and_wait(service)


async def test_turn_when_it_reaches_its_limit_then_it_is_marked_then_stopped_and_its_time_begins_anew(engine, limits):
    engine.show(state=WORKING)
    assert (await limits.poll(100), engine.on_disk.tasks[0].worked) == ([], 100)
    assert (await limits.poll(20), engine.on_disk.tasks[0].worked) == (STOP, 0)


@pytest.mark.parametrize("stored", [TASK._replace(task=make_task()), TASK._replace(stage=STARTING)])
async def test_turn_when_its_task_has_no_limit_or_has_not_started_then_it_goes_on(engine, limits, stored):
    engine.show(state=WORKING)
    await engine.plan(stored)
    assert await limits.poll(1000) == []


async def test_set_up_when_it_hangs_then_it_is_ended_but_the_users_shells_stay(engine, limits):
    engine.show(state=IDLE, report={"kind": SETTING_UP})
    assert await limits.poll(120) == [f"its set-up was {REASON}", "end the agent"]


async def test_turn_when_it_cannot_be_stopped_then_its_line_says_so(engine, limits):
    engine.show(state=WORKING)
    limits.interrupter.refuses = True
    assert "may still be running" in (await limits.poll(120))[-1]


async def test_stopped_task_when_it_goes_on_by_itself_then_it_is_stopped_once_for_each_time(engine, limits):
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
    engine.terminals.screen = SCREEN._replace(person_s=typed_ago)
    assert await limits.poll(1) == calls


async def test_stopped_task_when_its_screen_cannot_be_read_then_the_stop_is_not_lifted(engine, limits):
    engine.show(state=WORKING, row=STOPPED)
    engine.terminals.screen = TerminalRequestRefused("gone", "no answer")
    assert await limits.poll(1) == []


async def test_stopped_task_when_the_user_prompts_it_while_its_screen_is_read_then_it_goes_on(engine, limits):
    engine.show(state=WORKING, row=STOPPED)
    engine.terminals.on_read = lambda: engine.show(state=WORKING)
    assert await limits.poll(1) == []


@pytest.fixture
async def finished(engine, monkeypatch):
    """A finished task, with one process in its folder beside the agent. Another task keeps the service polling."""
    found = SimpleNamespace(pids=[7], ports=[])
    monkeypatch.setattr(resting.processes, "find_processes_in_folder", lambda _: found.pids)
    monkeypatch.setattr(resting.processes, "list_listening_ports", lambda _: found.ports)
    engine.show()
    engine.terminals.screen = SCREEN
    await engine.plan(TASK._replace(variables=(("PATH", "/bin"),)), StoredTask(make_task("b")), removed=[TASK.task.id])
    return found


async def rest(engine, rounds=2):
    await engine.run_rounds(resting.FinishedAgentStopper(engine.core), rounds, resting.GRACE_SECS)
    return engine.terminals.calls


@pytest.mark.usefixtures("finished")
async def test_finished_agent_is_put_to_rest_after_a_grace_and_not_again_at_once(engine):
    assert await rest(engine, 1) == []
    assert await rest(engine, 4) == ["rest"]


@pytest.mark.usefixtures("finished")
@pytest.mark.parametrize(
    "changes",
    [
        {"row": {"phase": "ending"}},
        {"session": {"transcript": ""}},
        {"check": CHECKING},
        {"row": {"started": FINISHED + 1}},
        {"state": ""},
        {"queue": make_queue(paused="by you")},
        {"mail": {AGENT: InboxSummary(unread=1)}},
        {"report": {"parts": (SERVER,)}},
        {"hand_overs": {ROW: "codex"}},
    ],
    ids=["ending", "no log", "checking", "resumed to be read", "no signal", "prompt", "mail", "server", "handed over"],
)
async def test_agent_when_something_could_be_lost_then_it_keeps_running(engine, changes):
    engine.show(**changes)
    assert await rest(engine) == []


@pytest.mark.parametrize("sign", ["entered", "typed", "unreadable", "port", "processes unknown", "new turn"])
async def test_finished_agent_when_it_may_be_in_use_then_it_keeps_running(engine, finished, sign):
    screens = {"typed": SCREEN._replace(inputs=1), "unreadable": TerminalRequestRefused("gone", "no answer")}
    engine.terminals.screen = screens.get(sign, SCREEN)
    finished.ports, finished.pids = [80] * (sign == "port"), None if sign == "processes unknown" else [7]
    if sign == "entered":
        await engine.core.get(TaskStore).mark_entered(ROW)
    elif sign == "new turn":
        engine.terminals.on_read = lambda: engine.show(state=WORKING)
    assert await rest(engine) == []


@pytest.mark.usefixtures("finished")
async def test_finished_task_when_its_terminal_is_removed_then_its_variables_are_forgotten(engine):
    engine.show(rows={})
    await rest(engine, 1)
    assert [(stored.row, stored.variables) for stored in engine.on_disk.finished] == [("", ())]


def test_disk_when_it_has_room_but_no_inodes_then_it_is_nearly_full(tmp_path, monkeypatch):
    disk = SimpleNamespace(f_favail=10, f_files=1 << 20, f_bavail=1 << 30, f_blocks=1 << 30, f_frsize=4096)
    monkeypatch.setattr(resources.os, "statvfs", lambda _: disk)
    assert resources.describe_shortage([str(tmp_path)], tmp_path) == "the disk is nearly full"


@pytest.mark.parametrize(
    ("code", "version", "desktop", "is_known"),
    [(0, 257, "", True), (1, 257, "", False), (0, 252, "", False), (0, 257, "GNOME", False)],
)
def test_plan_promises_no_sleep_only_with_a_lock_that_is_known_to_work(monkeypatch, code, version, desktop, is_known):
    def run(argv, *_, **__):
        return SimpleNamespace(code=code if argv[0] == "systemd-inhibit" else 1)

    runner = SimpleNamespace(run_program=run, run_and_capture_stdout=lambda *_, **__: f"systemd {version}")
    monkeypatch.setattr(stay_awake, "runner", runner)
    monkeypatch.setattr(stay_awake, "sys", SimpleNamespace(platform="linux"))
    assert stay_awake.can_prevent_sleep({"XDG_CURRENT_DESKTOP": desktop}) is is_known


async def test_machine_is_kept_awake_while_a_task_waits_and_a_little_longer(engine):
    guard, needs = stay_awake.SleepGuard(engine.core, is_mac=False), []
    await engine.plan(StoredTask(make_task()))
    for _ in range(3):
        needs.append(guard._is_needed())
        await engine.plan(removed=[stored.task.id for stored in engine.on_disk.tasks])
        engine.clock.advance(stay_awake.LINGER_SECS - 1)
    assert needs == [True, True, False]
    engine.show(away=True)
    assert stay_awake.SleepGuard(engine.core, is_mac=True)._is_needed()


@pytest.fixture
def sleep_lock(monkeypatch):
    async def start(*_, **__):
        if lock.error:
            raise lock.error
        return lock

    lock = SimpleNamespace(returncode=None, error=None, ends=[], wait=settle, kill=lambda: lock.ends.append("kill"))
    lock.stdin = SimpleNamespace(close=lambda: lock.ends.append("end of input"))
    monkeypatch.setattr(asyncio, "create_subprocess_exec", start)
    return lock


@pytest.mark.shorten(stay_awake, CHECK_SECS=0)
@pytest.mark.parametrize(("error", "words"), [(FileNotFoundError(), "could not be started"), (None, "exited with 1")])
async def test_sleep_lock_when_it_fails_then_that_is_reported(engine, sleep_lock, error, words):
    sleep_lock.returncode, sleep_lock.error = 1, error
    await engine.plan(StoredTask(make_task()))
    with pytest.raises(RefusedError, match=f"may fall asleep.*{words}"):
        await engine.run_rounds(stay_awake.SleepGuard(engine.core, is_mac=True), 1)


async def test_sleep_lock_when_no_work_is_left_then_its_program_is_ended(engine, sleep_lock):
    await stay_awake.SleepGuard(engine.core)._run_while_needed(("cat",), lambda: None)
    assert sleep_lock.ends == ["end of input", "kill"]
