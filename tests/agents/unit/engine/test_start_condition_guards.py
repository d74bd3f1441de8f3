"""A prompt that waits is sent when its condition is met and no earlier, and a first task is never lost."""

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import (
    CommandOutcome,
    DeleteDraft,
    ReschedulePrompt,
    SaveDraft,
    SendMessage,
    SendPrompt,
    SendPromptResult,
)
from sot_tui.engine.commands import HANDLERS, CommandContext, CommandHandler
from sot_tui.engine.conditions import prompt_intake, waiting_prompts
from sot_tui.engine.conditions.judge import SETTLE_SECS, ConditionJudge
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.fleet.planned.conditions import AFTER, AT, IN_TURN, MERGED, RESET, ConditionVerdict, StartCondition
from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import PromptQueue, QueuedPrompt
from sot_tui.work import awaited
from sot_tui.work.awaited import AwaitedWork
from tests.support.state_scene import (
    LIMIT,
    NOW,
    StateScene,
    in_fake_time,
    make_entry,
    make_fleet,
    make_row,
    read_log,
    running,
)

AFTER_R = StartCondition(AFTER, NOW, "r", "/work/r")
ON_BRANCH, LANDED = AwaitedWork(base="main"), AwaitedWork(base="main", is_merged=True)
UNREADABLE = UnreadableError("git failed")

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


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

    monkeypatch.setattr(awaited, "AwaitedWorkReader", create_reader)
    return state


def queue(*conditions, **fields):
    return PromptQueue(
        tuple(QueuedPrompt(f"p{number}", "go", when=when) for number, when in enumerate(conditions)), **fields
    )


def find(core, name="r"):
    return get_roster(core.fleet).find_in_terminal(name)


# -- accepting a condition --------------------------------------------------------------------------------------------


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
@in_fake_time
async def test_condition_when_it_could_never_be_met_then_it_is_refused(scene, git, condition, work, waiter, refusal):
    git.work = work
    with pytest.raises(RefusedError, match=refusal):
        await ConditionJudge(scene.make_core(make_fleet(make_row()))).resolve(condition, waiter, preview=True)


@pytest.mark.usefixtures("git")
@pytest.mark.parametrize(("preview", "checked"), [(True, []), (False, ["/work/r"])])
@in_fake_time
async def test_condition_when_only_previewed_then_no_check_is_requested(scene, preview, checked):
    requested = []

    async def request_checks(folder):
        requested.append(folder)

    core = scene.make_core(make_fleet(make_row()), {CheckStore: SimpleNamespace(request_checks=request_checks)})
    await ConditionJudge(core).resolve(AFTER_R, preview=preview)
    assert requested == checked


@in_fake_time
async def test_reset_when_the_agent_has_named_its_time_then_that_is_waited_for(scene):
    core = scene.make_core(make_fleet(make_row("error", says=f"{LIMIT} · resets 11:59pm (UTC)")))
    condition = await ConditionJudge(core).resolve(StartCondition(RESET), "/work/r")
    assert condition.at == find(core).status(NOW).until > NOW


@pytest.mark.usefixtures("git")
@in_fake_time
async def test_condition_when_it_brings_no_usable_time_then_none_from_before_or_infinity_is_stored(scene):
    judge = ConditionJudge(scene.make_core(make_fleet(make_row("error", says=LIMIT))))
    assert (await judge.resolve(StartCondition(MERGED, name="r"))).at == NOW
    assert (await judge.resolve(StartCondition(RESET), "/work/r")).at == 0


# -- judging it -------------------------------------------------------------------------------------------------------


async def judge_after_reading(judge, condition=AFTER_R):
    judge.judge_time_or_predecessor(condition)
    await asyncio.sleep(0.1)
    return judge.judge_time_or_predecessor(condition)


TASK = PlannedTask("task:1", "go", "/work", "/work", "/work/r", "r", "claude")
PREDECESSORS = {
    "merged": (make_fleet(make_row()), LANDED, True, ""),
    "merged, but working again": (make_fleet(make_row("working")), LANDED, False, ""),
    "not started": (make_fleet(planned={TASK.id: TASK}), AwaitedWork(is_gone=True), False, ""),
    "unreadable": (make_fleet(make_row("working")), UNREADABLE, False, "cannot be read"),
    "removed": (make_fleet(), AwaitedWork(is_gone=True), False, "was removed"),
    "without an agent": (make_fleet(), ON_BRANCH, False, "has no agent"),
}


@pytest.mark.parametrize(("fleet", "work", "is_met", "obstacle"), PREDECESSORS.values(), ids=PREDECESSORS)
@in_fake_time
async def test_predecessor_when_it_stays_stuck_then_the_user_is_needed(scene, git, fleet, work, is_met, obstacle):
    git.work, judge = work, ConditionJudge(scene.make_core(fleet))
    assert not (await judge_after_reading(judge)).needs_user, "it may be between two steps"
    await asyncio.sleep(SETTLE_SECS + 1)
    verdict = await judge_after_reading(judge)
    assert (verdict.is_met, verdict.needs_user) == (is_met, bool(obstacle))
    assert obstacle in verdict.obstacle


@pytest.mark.usefixtures("git")
@in_fake_time
async def test_obstacle_when_it_comes_back_then_it_gets_time_to_pass_again(scene):
    core = scene.make_core(make_fleet())
    judge = ConditionJudge(core)
    for rows in ({}, {"r": make_row("working")}, {}):
        core.update_fleet(rows=rows)
        assert not (await judge_after_reading(judge)).needs_user
        await asyncio.sleep(SETTLE_SECS)


@pytest.mark.usefixtures("git")
@in_fake_time
async def test_judge_when_closed_then_it_leaves_no_reading_behind(scene):
    judge = ConditionJudge(scene.make_core(make_fleet()))
    judge.judge_time_or_predecessor(AFTER_R)
    (reading,) = asyncio.all_tasks() - {asyncio.current_task()}
    judge.close()
    await asyncio.wait([reading])
    assert reading.cancelled()


@pytest.mark.parametrize("is_new_wait", [True, False])
@in_fake_time
async def test_merge_when_it_was_before_this_wait_or_turn_then_it_releases_nothing(scene, git, is_new_wait):
    git.work, core = LANDED, scene.make_core(make_fleet(make_row()))
    judge, condition = ConditionJudge(core), AFTER_R._replace(kind=MERGED)
    assert (await judge_after_reading(judge, condition)).is_met
    if not is_new_wait:
        core.update_fleet(rows={"r": make_row("done")})
    assert not judge.judge_time_or_predecessor(condition._replace(at=NOW + is_new_wait)).is_met


@in_fake_time
async def test_condition_when_unknown_or_the_limit_holds_on_then_it_is_not_met(scene):
    core = scene.make_core(make_fleet(make_row("error", says=LIMIT)))
    assert await ConditionJudge(core).judge(StartCondition(RESET, NOW - 1), find(core)) == ConditionVerdict()
    verdict = await ConditionJudge(core).judge(StartCondition("eclipse"), find(core))
    assert (verdict.is_met, verdict.needs_user) == (False, True)


@in_fake_time
async def test_place_when_just_given_then_it_is_not_given_again_at_once(scene):
    core = scene.make_core(make_fleet(make_row(name="a"), make_row(name="b")), max_working=1)
    judge = ConditionJudge(core)
    assert (await judge.judge(StartCondition(IN_TURN), find(core, "a"))).is_met
    assert [(await judge.judge(StartCondition(IN_TURN), find(core, "b"))).is_met for _ in range(2)] == [False, False]
    assert judge.count_free_places() == 0
    await asyncio.sleep(SETTLE_SECS + 1)
    assert judge.count_free_places() == 1


def test_place_when_its_agent_is_between_two_prompts_then_it_is_kept(scene):
    core = scene.make_core(make_fleet(make_row(), queues={"row:r": queue(StartCondition())}), max_working=1)
    judge = ConditionJudge(core)
    assert judge.count_free_places() == 0
    core.update_fleet(queues={})
    assert judge.count_free_places() == 0


TURN = StartCondition(IN_TURN)


@pytest.mark.parametrize(
    ("row", "prompts", "released"),
    [
        (make_row(), queue(TURN, TURN), ["p0"]),
        (make_row("working"), queue(TURN), []),
        (make_row("error", says=f"{LIMIT} · resets 11:59pm (UTC)"), queue(TURN), []),
        (make_row(), queue(TURN, paused="by you"), []),
        (make_row(), queue(StartCondition(), TURN), []),
    ],
    ids=["idle", "working", "limited", "paused", "another is due"],
)
@in_fake_time
async def test_prompt_in_turn_when_its_agent_cannot_start_then_it_is_not_released(scene, row, prompts, released):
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


# -- taking in a prompt -----------------------------------------------------------------------------------------------


class Intake:
    """Runs `SendPrompt` with stand-ins for the queue, the drafts and mail."""

    def __init__(self, scene, monkeypatch, fleet, *, accepts=False, refused=()):
        self.core = scene.make_core(fleet, {PromptDispatcher: self})
        self.queued, self.mailed, self.drafts = [], [], {}
        self._accepts, self._refused = accepts, refused
        for kind in (SaveDraft, DeleteDraft, SendMessage):
            monkeypatch.setitem(HANDLERS, kind, CommandHandler(self._handle, None, rescan=False))

    async def send(self, **fields):
        return await CommandContext(self.core).run_command(SendPrompt("row:r", "the task", "id1", **fields))

    async def find_agent(self, _key):
        return find(self.core)

    async def accept(self, prompt, **_):
        self.queued += [prompt] * self._accepts
        return SendPromptResult(good=self._accepts, sentence="queued" if self._accepts else "no queue")

    async def _handle(self, _, command):
        if type(command) in self._refused:
            return CommandOutcome.failure("the disk is full")
        if isinstance(command, SaveDraft):
            self.drafts[command.draft.slot] = command.draft.text
        elif isinstance(command, DeleteDraft):
            self.drafts.pop(command.slot, None)
        else:
            self.mailed.append(command.text)
        return CommandOutcome(good=True)


@in_fake_time
async def test_prompt_when_its_condition_is_refused_then_it_is_not_queued(scene, monkeypatch):
    intake = Intake(scene, monkeypatch, make_fleet(make_row()), accepts=True)
    assert "unknown here" in (await intake.send(when=StartCondition("eclipse"))).refusal
    assert intake.queued == []


@pytest.mark.parametrize(
    ("row", "refused", "drafts", "sentence"),
    [
        (make_row(), (), ["the task"], "kept as a draft"),
        (make_row(agent="none", is_agent=False), (), ["the task"], "kept as a draft"),
        (make_row(), (SaveDraft,), [], "the disk is full"),
    ],
)
@in_fake_time
async def test_first_task_when_not_queued_then_the_user_is_told_where_it_is(
    scene, monkeypatch, row, refused, drafts, sentence
):
    intake = Intake(scene, monkeypatch, make_fleet(row), refused=refused)
    result = await intake.send(first_task=True)
    assert (result.good, list(intake.drafts.values())) == (False, drafts)
    assert sentence in result.sentence


@pytest.mark.parametrize(("refused", "mailed", "drafts"), [((), ["the task"], []), ((SendMessage,), [], ["the task"])])
@in_fake_time
async def test_first_task_when_mailed_then_it_goes_once_and_stays_a_draft_until_then(
    scene, monkeypatch, refused, mailed, drafts
):
    fleet = make_fleet(make_row(agent="custom"), make_entry(workspace_id="r"))
    intake = Intake(scene, monkeypatch, fleet, refused=refused)
    for _ in range(2):
        await intake.send(first_task=True)
    await asyncio.sleep(prompt_intake.SESSION_SECS + 1)
    assert (intake.mailed, list(intake.drafts.values())) == (mailed, drafts)
    assert ("kept as a draft" in read_log(intake.core)) == bool(drafts)


@in_fake_time
async def test_first_task_when_the_engine_stops_before_it_is_mailed_then_it_stays_a_draft(scene, monkeypatch):
    intake = Intake(scene, monkeypatch, make_fleet(make_row(agent="custom"), make_entry(workspace_id="r")))
    await intake.send(first_task=True)
    await asyncio.sleep(prompt_intake.SESSION_SECS - 1)  # the agent may still turn out to take prompts
    intake.core.get(prompt_intake.FirstTaskSender).close()
    await asyncio.sleep(5)
    assert (intake.mailed, list(intake.drafts.values())) == ([], ["the task"])


@in_fake_time
async def test_prompt_when_rescheduled_then_its_queue_gets_the_new_condition(scene):
    conditions, when = {}, StartCondition(AT, NOW + 60)

    async def reschedule_prompt(prompt, condition):
        conditions[prompt] = condition

    queues = SimpleNamespace(find_recipient=lambda _: find(core), reschedule_prompt=reschedule_prompt)
    dispatcher = SimpleNamespace(open_queues_for_editing=lambda: nullcontext(queues))
    core = scene.make_core(make_fleet(make_row()), {PromptDispatcher: dispatcher})
    await CommandContext(core).run_command(ReschedulePrompt("p", when))
    assert conditions == {"p": when}
