"""What the night's services decide for a given fleet. The clock is fake, and no agent is started."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.agents.sessions.usage import RateLimitWindow
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import ResumeRow
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.planned import recovery, resources, scheduler
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.planned.time_limits import TimeLimits
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.lifecycle.first_starts import FirstStarts
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.lifecycle.status import get_task_status, list_passed_tasks
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.planned.conditions import AFTER, AT, IN_TURN, StartCondition
from sot_tui.fleet.planned.followers import judge_follower
from sot_tui.fleet.planned.task_file import RUNNING, STARTING, WAITING, StoredTask
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from tests.support.screens.fleets import NOW
from tests.support.screens.night import Night, find_folder
from tests.support.simulated_engine import simulation

__all__ = ["simulation"]

ROW = "shop-wt-tax"
AGENT = "row:shop-wt-tax"
WHEN_FREE = StartCondition(IN_TURN)


def make_task(name, when=WHEN_FREE, **fields):
    return PlannedTask(
        f"task:{name}", name, "/src/shop", "/src/shop", find_folder(name), name, "claude", when, **fields
    )


def make_scene(activity):
    return Night([("tax", "Round tax", activity, "")])


def make_fleet(activity, session=(), **row):
    fleet = make_scene(activity).fleet
    sessions = {AGENT: fleet.sessions[AGENT].replace(**dict(session))}
    return fleet.replace(sessions=sessions, rows={ROW: fleet.rows[ROW].replace(**row)})


@pytest.fixture
async def engine(simulation, monkeypatch):
    """An engine's core, in which the starts of tasks and the commands are only recorded."""
    simulation.clock.wall = NOW
    core = simulation.make_core(Fleet())
    started = []
    commands = []

    async def start(task):
        started.append(task._task.short_name)

    async def run_command(_context, command):
        commands.append(command)

    async def wait_for_queues(_dispatcher):
        return SimpleNamespace(has_user_removed_continue=lambda _: False)

    async def store(fleet, *tasks):
        core.fleet = fleet
        async with core.get(TaskStore):
            await core.get(TaskStore).save(*tasks)

    async def schedule(rounds=1):
        """Run the scheduler, a minute passing after each round. Return the stage and the note of each task."""
        ends = asyncio.Queue()

        def end_round():
            core.home.clock.advance(60)
            ends.put_nowait(None)

        service = asyncio.create_task(scheduler.TaskScheduler(core).run(end_round))
        service.add_done_callback(ends.put_nowait)
        for _ in range(rounds):
            assert await ends.get() is None, service.exception()
        await cancel_and_wait(service)
        return [(stored.stage, stored.task.note) for stored in core.get(TaskStore).tasks.values()]

    monkeypatch.setattr(scheduler.TaskStart, "run", start)
    monkeypatch.setattr(resources, "describe_shortage", lambda _: "")
    monkeypatch.setattr(CommandContext, "run_command", run_command)
    monkeypatch.setattr(PromptDispatcher, "wait_until_running", wait_for_queues)
    monkeypatch.setattr(TerminalServices, "require_rows", lambda _: None)
    core.get(TerminalServices).checked.set()
    return SimpleNamespace(core=core, store=store, schedule=schedule, started=started, commands=commands)


async def test_tasks_start_in_order_and_not_before_their_time_if_slots_are_few(engine):
    free = int(engine.core.settings.config.values["max_working"]) - 1
    tasks = [make_task("later", StartCondition(AT, NOW + 3600))]
    tasks += (make_task(f"t{at}", planned_at=at) for at in range(free + 1))
    await engine.store(make_fleet("* Working"), *map(StoredTask, tasks))
    assert await engine.schedule() == [(WAITING, ""), *[(STARTING, "starting")] * free, (WAITING, "next")]
    assert engine.started == [f"t{at}" for at in range(free)]


async def test_task_waits_for_the_reset_if_its_account_is_at_its_limit(engine):
    usage = make_fleet("+ Done").sessions[AGENT].usage.replace(windows=(RateLimitWindow(300, 100, NOW + 3600, NOW),))
    other_account = StoredTask(make_task("b", planned_at=1), login="/accounts/work")
    await engine.store(make_fleet("+ Done", {"usage": usage}), StoredTask(make_task("a")), other_account)
    (_, note), _ = await engine.schedule()
    assert (note.startswith("limited until"), engine.started) == (True, ["b"])
    engine.core.home.clock.advance(3600)
    assert (await engine.schedule())[0] == (STARTING, "starting")


async def test_follower_that_needed_the_user_still_does_in_a_new_engine(engine):
    follower = make_task("b", StartCondition(AFTER, 0, "a", find_folder("a")), held_since=NOW - 600)
    await engine.store(Fleet(), StoredTask(follower))
    await engine.schedule()
    assert engine.core.fleet.planned_tasks[follower.id].held_since == NOW - 600


async def test_start_is_finished_although_the_scheduler_fails_meanwhile(engine, monkeypatch):
    async def start(_task):
        await asyncio.sleep(0.01)
        engine.started.append("a")

    def fail():
        raise RefusedError("No space left on device")

    monkeypatch.setattr(scheduler.TaskStart, "run", start)
    await engine.store(Fleet(), StoredTask(make_task("a")))
    with pytest.raises(RefusedError, match="No space"):
        await scheduler.TaskScheduler(engine.core).run(fail)
    assert engine.started == ["a"]


async def test_only_the_user_starts_a_task_if_the_disk_is_nearly_full(engine, monkeypatch):
    monkeypatch.setattr(resources, "describe_shortage", lambda _: "the disk is nearly full")
    await engine.store(Fleet(), StoredTask(make_task("a")), StoredTask(make_task("b", StartCondition())))
    assert await engine.schedule() == [(WAITING, "held: the disk is nearly full"), (STARTING, "starting")]


@pytest.mark.parametrize(
    ("row", "restarts", "is_resumed"),
    [
        ({}, 0, True),
        ({}, recovery.MAX_RESTARTS, False),
        ({"stop_reason": "stopped at its time limit of 2h"}, 0, False),
        ({"end_reason": f"it was {recovery.ENDED_BY_USER}"}, 0, False),
    ],
)
async def test_task_cut_off_by_a_reboot_is_resumed_unless_it_was_stopped(engine, row, restarts, is_resumed):
    cut_off = {"phase": "ended_no_respawn", "end_reason": "the machine restarted", "interrupted_at": NOW - 300}
    fleet = make_fleet("* Working", **cut_off | row).replace(sessions={})
    later = StoredTask(make_task("later", StartCondition(AT, NOW + 3600)))  # without a task, no round would follow
    await engine.store(fleet, StoredTask(make_task("tax"), RUNNING, row=ROW, restarts=restarts), later)
    await engine.schedule(rounds=2)
    assert engine.commands == [ResumeRow(ROW)] * is_resumed


@pytest.mark.parametrize(("title", "prompt"), [("Round tax", "continue"), ("", "tax")])
async def test_resumed_task_is_continued_or_given_again(engine, monkeypatch, title, prompt):
    async def send(_dispatcher, _agent, text, *_, **__):
        sent.append(text)

    sent = []
    fleet = make_fleet("o Idle", {"title": title}, interrupted_at=NOW - 300, started_at=NOW - 100)
    monkeypatch.setattr(PromptDispatcher, "send_prompt_next", send)
    monkeypatch.setattr(recovery.TaskRecovery, "_get_environment", lambda *_: engine.core.environ)
    await engine.store(fleet, StoredTask(make_task("tax"), RUNNING, row=ROW, run_started_at=NOW - 900))
    await engine.schedule(rounds=3)
    assert sent == [prompt]


async def test_follower_waits_while_its_predecessor_is_only_starting_or_awaits_permission(engine, monkeypatch):
    follower = make_task("b", StartCondition(AFTER, 0, "a", find_folder("a")))
    await engine.store(Fleet(), StoredTask(make_task("a")), StoredTask(follower))
    assert await engine.schedule() == [(STARTING, "starting"), (WAITING, "")]
    monkeypatch.setattr(scheduler.ListHolds, "find_hold", lambda *_: scheduler.Hold("others wait"))
    await engine.store(Fleet(), StoredTask(make_task("c")))
    assert (await engine.schedule())[-1] == (WAITING, "held: others wait")


async def test_no_agent_starts_in_a_folder_that_already_exists(engine, tmp_path, monkeypatch):
    monkeypatch.setattr(TerminalServices, "require_rows", lambda _: SimpleNamespace(list_rows=list))
    start = scheduler.TaskStart(engine.core, StoredTask(make_task("a").replace(folder=str(tmp_path))))
    with pytest.raises(RefusedError, match="is in use"):
        await start._start()


@pytest.mark.parametrize(("activity", "is_due"), [("* Working", True), ("? make db", False)])
async def test_time_limit_counts_only_working_time(engine, activity, is_due):
    await engine.store(make_fleet(activity), StoredTask(make_task("tax", time_limit_secs=100), RUNNING, row=ROW))
    limits = TimeLimits(engine.core)
    assert [len(await limits._count(60)) for _ in range(2)] == [0, is_due]


@pytest.mark.parametrize(
    ("activity", "session", "has_passed"),
    [("+ Done", {}, True), ("! Done", {}, False), ("+ Done", {"finished": NOW - 1}, False)],
    ids=["passed", "failed", "an earlier turn passed"],
)
def test_work_is_offered_and_followed_only_if_its_last_turn_passed(activity, session, has_passed):
    fleet = make_fleet(activity, session)
    agent = get_roster(fleet).find(AGENT)
    assert judge_follower(fleet, StartCondition(AFTER, 0, "tax"), agent, NOW).is_met is has_passed
    assert list_passed_tasks(fleet, agent.check.repository, NOW) == [agent] * has_passed


def test_wait_that_would_form_a_cycle_is_detected():
    tasks = [make_task(name, StartCondition(AFTER, 0, other, find_folder(other))) for name, other in ("ba", "cb")]
    fleet = Fleet(planned_tasks={task.id: task for task in tasks})
    assert readiness.would_wait_for_itself(fleet, find_folder("a"), find_folder("c"))
    assert not readiness.would_wait_for_itself(fleet, find_folder("c"), find_folder("a"))


@pytest.mark.parametrize(("held_since", "is_awake"), [(0.0, True), (NOW, False)])
def test_machine_is_kept_awake_only_for_a_task_that_can_start_without_the_user(held_since, is_awake):
    fleet = Fleet(planned_tasks={"task:a": make_task("a", held_since=held_since)})
    assert readiness.has_unattended_work(fleet, NOW, counts_running=False) is is_awake


async def test_first_task_of_a_list_starts_alone(engine):
    await engine.store(make_fleet("+ Done"), StoredTask(make_task("a")), StoredTask(make_task("b")))
    assert await engine.schedule() == [(STARTING, "starting"), (WAITING, "waits for the first task's agent to start")]


@pytest.mark.parametrize(
    ("stages", "must_wait"), [([STARTING], True), ([RUNNING], False), ([STARTING, RUNNING], False)]
)
def test_others_wait_only_until_one_task_of_their_list_has_started(stages, must_wait):
    started = [StoredTask(make_task(f"t{number}"), stage) for number, stage in enumerate(stages)]
    assert FirstStarts(Fleet(), started).must_wait(make_task("next")) is must_wait


def test_others_wait_while_the_first_agent_has_yet_to_take_its_task():
    first = StoredTask(make_task("tax"), RUNNING, row=ROW)
    fleet = make_fleet("* Working").replace(
        started_tasks={AGENT: StartedTask("task:tax", prompt_id="p1")},
        queues={AGENT: PromptQueue((QueuedPrompt("p1", "Round tax"),))},
    )
    assert FirstStarts(fleet, [first]).must_wait(make_task("next"))


@pytest.mark.parametrize(("held_since", "phase"), [(None, Phase.PLANNED), (NOW, Phase.NEEDS_YOU)])
def test_task_that_only_the_user_can_free_needs_them(held_since, phase):
    fleet = Fleet(planned_tasks={"task:a": make_task("a", held_since=held_since)})
    assert get_task_status(fleet, get_roster(fleet).find("task:a"), NOW).phase is phase
