"""A planned task starts once, in its own folder, on the right base; a start that fails keeps the task."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.json_file import StateFile
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import StartRowResult
from sot_tui.engine.limits.auto_continue import AutoContinuer
from sot_tui.engine.planned import missing_programs, resources, scheduler, starting
from sot_tui.engine.planned.places import Places
from sot_tui.engine.reviews.reviewers import ReviewerService
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.terminals.row import TerminalPhase, TerminalRequestRefused
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.conditions import IN_TURN, ConditionVerdict, StartCondition
from sot_tui.fleet.planned.task_file import FAILED, RUNNING, STARTING, WAITING, StoredTask, TaskFileContents
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from tests.planned.stand_ins import AGENT, FOLDER, NOW, ROW, STARTED, engine, make_task
from tests.support.simulated_engine import settle

__all__ = ["engine"]
pytestmark = [pytest.mark.guard, pytest.mark.shorten(scheduler, POLL_SECS=0, _PAUSE_SECS=0)]


class Starter:
    """Stands for git, the terminals and the services that a start calls on."""

    def __init__(self, engine, monkeypatch):
        self.engine = engine
        self.worktrees = []
        self.agents = []
        self.continued = []
        self.reviews = []
        self.worktree = SimpleNamespace(path=FOLDER, errors=())
        self.result = StartRowResult(True, "", ROW)
        self.is_readable = True
        engine.core.provide(AutoContinuer, self)
        engine.core.provide(ReviewerService, self)
        monkeypatch.setattr(starting, "start_terminal", self.start_terminal)
        monkeypatch.setattr(starting, "send_first_task", lambda _, *prompt: engine.prompts.send_prompt(*prompt))
        monkeypatch.setattr(starting.new_row, "create_worktree", self.create_worktree)
        monkeypatch.setattr(starting.worktrees, "list_created_worktrees", lambda _: [FOLDER] * len(self.worktrees))

    def create_worktree(self, _home, _environ, request, stack_on):
        assert self.engine.on_disk.tasks[0].owns_folder, "a start that is killed now could not go on"
        self.worktrees.append((request.base, stack_on))
        return self.worktree

    async def start_terminal(self, _core, _rows, request, environ):
        self.agents.append(request.root)
        self.launch = (request.account, request.arguments, environ)
        return self.result

    async def enable(self, agent):
        if not self.is_readable:
            raise UnreadableError("its file is damaged")
        self.continued.append(agent)

    async def request(self, folder, *, after_check):
        self.reviews.append((folder, after_check))

    async def start(self, task=None, **fields):
        stored = StoredTask(task or make_task(), STARTING, **fields)
        await self.engine.plan(stored)
        await starting.TaskStart(self.engine.core, stored).run()
        return self.engine.on_disk.tasks[0]


@pytest.fixture
def starter(engine, monkeypatch):
    return Starter(engine, monkeypatch)


def make_row(**fields):
    row = {"id": ROW, "root": FOLDER, "beside": "", "task": "tax", "phase": TerminalPhase.READY}
    return SimpleNamespace(**row | fields)


@pytest.mark.parametrize("review", [False, True])
async def test_started_task_is_running_checked_and_holds_a_slot(engine, starter, review):
    free = engine.core.get(Places).count_free_places()
    engine.terminals.listed += [make_row(root="/src/other"), make_row(beside="other")]
    stored = await starter.start(make_task(max_tries=3, wants_review=review))
    assert (stored.stage, stored.row, stored.run_started_at) == (RUNNING, ROW, STARTED)
    assert (starter.agents, engine.prompts.sent, starter.continued) == ([FOLDER], ["tax"], [AGENT])
    assert (engine.core.get(CheckStore).requests[FOLDER].tries, starter.reviews) == (3, [(FOLDER, True)] * review)
    assert engine.core.get(Places).count_free_places() == free - 1


async def test_start_has_the_account_arguments_and_variables_of_its_plan(starter, monkeypatch):
    monkeypatch.setattr(starting.planned_environment, "restore_environment", lambda *_: ({"KEY": "1"}, "lacks A"))
    await starter.start(make_task(account="work", arguments=("--model", "opus")), lacks="lacks A")
    assert starter.launch == ("work", ("--model", "opus"), {"KEY": "1"})


async def test_repeated_start_reuses_the_prompt_id_so_that_it_arrives_once(starter, monkeypatch):
    def send(*args):
        ids.append(args[-1])
        return starter.engine.prompts.send_prompt(*args[1:])

    ids = []
    monkeypatch.setattr(starting, "send_first_task", send)
    for _ in range(2):
        await starter.start(owns_folder=True)
    assert ids == ["task-tax"] * 2


@pytest.mark.parametrize("obstacle", ["variables", "worktree", "terminal", "prompt"])
async def test_task_keeps_its_text_and_needs_the_user_if_a_start_step_fails(engine, starter, obstacle):
    engine.lacks, engine.prompts.refusal = (obstacle * (obstacle == name) for name in ("variables", "prompt"))
    if obstacle == "worktree":
        starter.worktree = TerminalRequestRefused("no_worktree", obstacle)
    elif obstacle == "terminal":
        starter.result = StartRowResult(False, obstacle)
    stored = await starter.start()
    assert (stored.stage, stored.task.text, stored.task.held_since, engine.prompts.sent) == (FAILED, "tax", NOW, [])
    assert stored.task.note.endswith(obstacle)


@pytest.mark.parametrize(("row", "owns_folder"), [({}, False), ({"task": "Other work"}, True), ({"task": ""}, True)])
async def test_start_sends_no_prompt_to_another_agent_in_its_folder(engine, starter, row, owns_folder):
    engine.terminals.listed.append(make_row(**row))
    stored = await starter.start(owns_folder=owns_folder)
    assert (stored.task.note.endswith("is in use"), engine.prompts.sent, starter.agents) == (True, [], [])


async def test_ended_agent_in_the_projects_folder_does_not_block_a_start(engine, starter):
    engine.terminals.listed.append(make_row(root="/src/shop", phase=TerminalPhase.ENDED))
    assert (await starter.start(make_task(folder="/src/shop"))).stage == RUNNING


@pytest.mark.parametrize(("phase", "calls"), [(TerminalPhase.READY, []), (TerminalPhase.ENDED, ["restart"])])
async def test_start_repeated_after_a_kill_reuses_its_agent(engine, starter, phase, calls):
    engine.terminals.listed.append(make_row(phase=phase))
    stored = await starter.start(owns_folder=True)
    assert (stored.stage, stored.run_started_at, starter.agents, engine.terminals.calls) == (RUNNING, None, [], calls)


async def test_start_makes_no_second_worktree_after_a_kill(starter):
    starter.worktrees.append("earlier")
    await starter.start(owns_folder=True)
    assert (starter.worktrees, starter.agents) == (["earlier"], [FOLDER])


@pytest.mark.parametrize(("repository", "start"), [(".", ("wt/coupons", "c1")), ("..", ("main", ""))])
async def test_follower_is_stacked_only_on_work_in_its_own_repository(
    starter, tmp_path, monkeypatch, repository, start
):
    monkeypatch.setattr(starting.repos, "find_common_git_folder", lambda _: str(tmp_path))
    verdict = ConditionVerdict(True, repository=f"{tmp_path}/{repository}", base="wt/coupons", stack_on="c1")
    await starter.start(make_task(base="main"), verdict=verdict)
    assert starter.worktrees == [start]


async def test_task_runs_even_if_the_files_of_other_features_are_damaged(engine, starter):
    async def refuse(*_):
        raise RefusedError("its file is damaged")

    starter.is_readable = False
    engine.core.provide(CheckStore, SimpleNamespace(request_checks=refuse))
    assert (await starter.start()).stage == RUNNING


@pytest.fixture
def starts(monkeypatch):
    """The starts that the scheduler has begun, each as a future that ends it."""

    async def run(_start):
        begun.append(asyncio.get_running_loop().create_future())
        await begun[-1]

    begun = []
    monkeypatch.setattr(starting.TaskStart, "run", run)
    monkeypatch.setattr(resources, "describe_shortage", lambda _: "")
    return begun


async def schedule(engine, rounds=3):
    await engine.core.run_rounds(scheduler.TaskScheduler(engine.core), rounds)
    return [(stored.stage, stored.task.note) for stored in engine.on_disk.tasks]


async def test_slow_start_is_begun_once_and_ends_with_the_service(engine, starts):
    await engine.plan(StoredTask(make_task()))
    assert await schedule(engine) == [(STARTING, "starting")]
    assert [start.cancelled() for start in starts] == [True]


async def test_tasks_wait_while_their_program_is_missing_and_start_when_it_is_back(engine, starter, request, tmp_path):
    program = tmp_path / "claude"
    starter.result = StartRowResult(False, "not found", code="unsupported_agent_on_this_host", cause=str(program))
    stored = await starter.start()
    assert (stored.stage, engine.prompts.sent) == (WAITING, [])

    starts = request.getfixturevalue("starts")
    await engine.plan(stored, StoredTask(make_task("vat")))
    engine.clock.advance(missing_programs.RETRY_SECS)
    held = f"held: {program} is not installed; it starts once that is back"
    assert (await schedule(engine), starts) == ([(WAITING, held)] * 2, [])

    program.touch(0o755)
    assert (await schedule(engine))[0] == (STARTING, "starting")


@pytest.mark.usefixtures("starts")
async def test_place_is_taken_while_its_tasks_start_is_being_saved(engine, monkeypatch):
    places = engine.core.get(Places)
    free = places.count_free_places()
    await engine.plan(StoredTask(make_task()))
    while_saving = []
    monkeypatch.setattr(StateFile, "save", lambda *_: while_saving.append(places.count_free_places()))
    await schedule(engine)
    assert (while_saving, places.count_free_places()) == ([free - 1], free - 1)


@pytest.mark.usefixtures("starts")
@pytest.mark.parametrize(("paused", "stage"), [("", WAITING), ("by you", STARTING)])
async def test_last_place_is_left_to_a_prompt_that_waits_for_nothing_else(engine, paused, stage):
    engine.show(queue=PromptQueue((QueuedPrompt("p", "Rebase", when=StartCondition(IN_TURN)),), paused))
    places = engine.core.get(Places).count_free_places()
    await engine.plan(*(StoredTask(make_task(f"t{number}", planned_at=number)) for number in range(places)))
    assert (await schedule(engine))[-1][0] == stage


async def test_scheduler_service_fails_if_a_start_cannot_be_saved(engine, monkeypatch):
    async def run(_start):
        raise RefusedError("the disk is full")

    monkeypatch.setattr(starting.TaskStart, "run", run)
    await engine.plan(StoredTask(make_task(), STARTING))
    with pytest.raises(RefusedError, match="disk is full"):
        await schedule(engine)


@pytest.mark.parametrize("is_inherited", [False, True])
async def test_scheduler_starts_nothing_until_it_knows_who_is_working(engine, starts, is_inherited):
    if is_inherited:
        task_file.TASK_FILE.save(
            engine.core.home.disk, engine.core.environ, TaskFileContents((StoredTask(make_task()),))
        )
        await engine.plan()
    else:
        await engine.plan(StoredTask(make_task()))
        engine.terminals.checked.clear()
    service = asyncio.create_task(scheduler.TaskScheduler(engine.core).run(lambda: None))
    await settle()
    await cancel_and_wait(service)
    assert starts == []


@pytest.mark.usefixtures("starts")
async def test_failed_task_is_tried_by_a_new_engine_only_if_it_lacked_variables(engine):
    await engine.plan(StoredTask(make_task("a"), FAILED), StoredTask(make_task("b"), FAILED, lacks="API_KEY"))
    assert await schedule(engine) == [(FAILED, ""), (STARTING, "starting")]


@pytest.mark.usefixtures("starts")
async def test_only_the_user_starts_more_once_starts_and_allowed_agents_fill_the_slots(engine):
    places = engine.core.get(Places).count_free_places()
    engine.core.fleet = engine.core.fleet.replace(allowed_request_ids=tuple(map(str, range(places - 1))))
    begun = StoredTask(make_task("a", note="starting"), STARTING)
    at_once = make_task("c", when=StartCondition())
    await engine.plan(begun, StoredTask(make_task("b")), StoredTask(at_once))
    assert (await schedule(engine))[1:] == [(WAITING, "next"), (STARTING, "starting")]


@pytest.mark.usefixtures("starts")
async def test_task_waits_and_says_so_if_its_limit_has_no_known_reset(engine):
    engine.show(session={"usage": SessionUsage(windows=(RateLimitWindow(300, 100, 0, NOW),))})
    await engine.plan(StoredTask(make_task("a")))
    ((stage, note),) = await schedule(engine)
    assert (stage, note.endswith("is at its limit")) == (WAITING, True)
