"""A prompt that waits is released when its condition is met, and no earlier."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.planned.judge import SETTLE_SECS, ConditionJudge
from sot_tui.engine.planned.places import RESERVATION_SECS, Places
from sot_tui.engine.prompts import waiting_prompts
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.fleet.planned.conditions import AFTER, AT, IN_TURN, MERGED, RESET, ConditionVerdict, StartCondition
from sot_tui.fleet.planned.values import STARTING_NOTE, PlannedTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.git.awaited import AwaitedWork
from tests.support.state_scene import LIMIT, NOW, make_fleet, make_row, running, scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


AFTER_R = StartCondition(AFTER, NOW, "r", "/work/r")
ON_BRANCH = AwaitedWork(base="main")
LANDED = AwaitedWork(base="main", is_merged=True)
UNREADABLE = UnreadableError("git failed")


@pytest.fixture
def git(monkeypatch):
    """Stand in for what git says about a predecessor: `git.work`, as it was when the wait began."""
    state = SimpleNamespace(work=ON_BRANCH)

    def create_reader(*_):
        def read(*_):
            if isinstance(work, Exception):
                raise work
            return work

        work = state.work
        return SimpleNamespace(read=read)

    monkeypatch.setattr("sot_tui.engine.planned.judge.AwaitedWorkReader", create_reader)
    return state


def queue(*conditions, **fields):
    return PromptQueue(
        tuple(QueuedPrompt(f"p{number}", "go", when=when) for number, when in enumerate(conditions)), **fields
    )


def find(core, name="r"):
    return get_roster(core.fleet).find_in_terminal(name)


@pytest.mark.parametrize(
    ("condition", "work", "waiter", "refusal"),
    [
        (StartCondition("eclipse"), ON_BRANCH, "", "unknown here"),
        (StartCondition(AT, NOW * 2), ON_BRANCH, "", "more than a year"),
        (AFTER_R, ON_BRANCH, "/work/r", "cycle"),
        (AFTER_R, AwaitedWork(), "", "no worktree"),
        (AFTER_R, UNREADABLE, "", "git failed"),
    ],
)
async def test_condition_that_could_never_be_met_is_refused(scene, git, condition, work, waiter, refusal):
    git.work = work
    with pytest.raises(RefusedError, match=refusal):
        await ConditionJudge(scene.make_core(make_fleet(make_row()))).resolve(condition, waiter, preview=True)


@pytest.mark.usefixtures("git")
@pytest.mark.parametrize(("preview", "checked"), [(True, []), (False, ["/work/r"])])
async def test_previewing_a_condition_requests_no_check(scene, preview, checked):
    requested = []

    async def request_checks(folder):
        requested.append(folder)

    core = scene.make_core(make_fleet(make_row()), {CheckStore: SimpleNamespace(request_checks=request_checks)})
    await ConditionJudge(core).resolve(AFTER_R, preview=preview)
    assert requested == checked


async def test_reset_condition_waits_for_the_time_that_the_agent_named(scene):
    core = scene.make_core(make_fleet(make_row("error", summary=f"{LIMIT} · resets 11:59pm (UTC)")))
    condition = await ConditionJudge(core).resolve(StartCondition(RESET), "/work/r")
    assert condition.at == find(core).status(NOW).until > NOW


@pytest.mark.usefixtures("git")
async def test_condition_without_a_usable_time_stores_neither_an_old_time_nor_infinity(scene):
    judge = ConditionJudge(scene.make_core(make_fleet(make_row("error", summary=LIMIT))))
    assert (await judge.resolve(StartCondition(MERGED, name="r"))).at == NOW
    assert (await judge.resolve(StartCondition(RESET), "/work/r")).at == 0


async def judge_after_reading(judge, condition=AFTER_R):
    judge.judge_time_or_predecessor(condition)
    await asyncio.sleep(0.1)
    return judge.judge_time_or_predecessor(condition)


TASK = PlannedTask("task:1", "go", "/work", "/work", "/work/r", "r", "claude")
PREDECESSORS = {
    "merged": (make_fleet(make_row()), LANDED, True, ""),
    "merged, but working again": (make_fleet(make_row("working")), LANDED, False, ""),
    "not started": (make_fleet(planned_tasks={TASK.id: TASK}), AwaitedWork(is_gone=True), False, ""),
    "unreadable": (make_fleet(make_row("working")), UNREADABLE, False, "cannot be read"),
    "removed": (make_fleet(), AwaitedWork(is_gone=True), False, "was removed"),
    "without an agent": (make_fleet(), ON_BRANCH, False, "has no agent"),
}


@pytest.mark.parametrize(("fleet", "work", "is_met", "obstacle"), PREDECESSORS.values(), ids=PREDECESSORS)
async def test_predecessor_that_stays_stuck_needs_the_user(scene, git, fleet, work, is_met, obstacle):
    git.work = work
    judge = ConditionJudge(scene.make_core(fleet))
    assert not (await judge_after_reading(judge)).needs_user, "it may be between two steps"
    await asyncio.sleep(SETTLE_SECS + 1)
    verdict = await judge_after_reading(judge)
    assert (verdict.is_met, verdict.needs_user) == (is_met, bool(obstacle))
    assert obstacle in verdict.obstacle


@pytest.mark.usefixtures("git")
async def test_obstacle_that_comes_back_gets_a_new_grace_period(scene):
    core = scene.make_core(make_fleet())
    judge = ConditionJudge(core)
    for rows in ({}, {"r": make_row("working")}, {}):
        core.update_fleet(rows=rows)
        assert not (await judge_after_reading(judge)).needs_user
        await asyncio.sleep(SETTLE_SECS)


@pytest.mark.usefixtures("git")
async def test_closed_judge_leaves_no_read_running(scene):
    judge = ConditionJudge(scene.make_core(make_fleet()))
    judge.judge_time_or_predecessor(AFTER_R)
    (reading,) = asyncio.all_tasks() - {asyncio.current_task()}
    judge.close()
    await asyncio.wait([reading])
    assert reading.cancelled()


@pytest.mark.parametrize("is_new_wait", [True, False])
async def test_merge_from_before_this_wait_or_turn_releases_nothing(scene, git, is_new_wait):
    git.work = LANDED
    core = scene.make_core(make_fleet(make_row()))
    judge = ConditionJudge(core)
    condition = AFTER_R.replace(kind=MERGED)
    assert (await judge_after_reading(judge, condition)).is_met
    if not is_new_wait:
        core.update_fleet(rows={"r": make_row("done")})
    assert not judge.judge_time_or_predecessor(condition.replace(at=NOW + is_new_wait)).is_met


async def test_condition_is_not_met_if_it_is_unknown_or_the_limit_continues(scene):
    core = scene.make_core(make_fleet(make_row("error", summary=LIMIT)))
    assert await ConditionJudge(core).judge(StartCondition(RESET, NOW - 1), find(core)) == ConditionVerdict()
    verdict = await ConditionJudge(core).judge(StartCondition("eclipse"), find(core))
    assert (verdict.is_met, verdict.needs_user) == (False, True)


async def test_slot_that_was_just_given_out_is_not_given_out_again_at_once(scene):
    core = scene.make_core(make_fleet(make_row(name="a"), make_row(name="b")), max_working=1)
    judge = ConditionJudge(core)
    assert (await judge.judge(StartCondition(IN_TURN), find(core, "a"))).is_met
    assert [(await judge.judge(StartCondition(IN_TURN), find(core, "b"))).is_met for _ in range(2)] == [False, False]
    assert core.get(Places).count_free_places() == 0
    await asyncio.sleep(RESERVATION_SECS + 1)
    assert core.get(Places).count_free_places() == 1


async def test_slot_of_a_task_whose_worktree_is_being_created_is_not_given_to_a_prompt(scene):
    task = PlannedTask("task:t", "Tax", "/shop", "/shop", "/work/t", "t", "claude", note=STARTING_NOTE)
    core = scene.make_core(make_fleet(make_row(), planned_tasks={task.id: task}), max_working=1)
    assert not (await ConditionJudge(core).judge(StartCondition(IN_TURN), find(core))).is_met


def test_agent_keeps_its_slot_between_two_prompts(scene):
    core = scene.make_core(make_fleet(make_row(), queues={"row:r": queue(StartCondition())}), max_working=1)
    assert core.get(Places).count_free_places() == 0
    core.update_fleet(queues={})
    assert core.get(Places).count_free_places() == 0


TURN = StartCondition(IN_TURN)


@pytest.mark.parametrize(
    ("row", "prompts", "released"),
    [
        (make_row(), queue(TURN, TURN), ["p0"]),
        (make_row("working"), queue(TURN), []),
        (make_row("error", summary=f"{LIMIT} · resets 11:59pm (UTC)"), queue(TURN), []),
        (make_row(), queue(TURN, pause_reason="by you"), []),
        (make_row(), queue(StartCondition(), TURN), []),
    ],
    ids=["idle", "working", "limited", "paused", "another is due"],
)
async def test_prompt_waiting_for_a_slot_is_not_released_if_its_agent_cannot_start(scene, row, prompts, released):
    met = []

    async def record_verdict(prompt, _, verdict):
        met.extend([prompt] * verdict.is_met)

    async def wait_until_running():
        return SimpleNamespace(changed=asyncio.Event(), record_verdict=record_verdict)

    dispatcher = SimpleNamespace(wait_until_running=wait_until_running)
    core = scene.make_core(make_fleet(row, queues={"row:r": prompts}), {PromptDispatcher: dispatcher})
    async with running(waiting_prompts.release_waiting_prompts, core):
        await asyncio.sleep(waiting_prompts.START_SECS - 0.1)
        assert met == [], "a new engine does not know yet who works"
        await asyncio.sleep(0.2)
    assert met == released
