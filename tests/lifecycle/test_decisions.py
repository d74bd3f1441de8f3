"""The engine's acceptances and rejections, with real files under git."""

import asyncio
import json
import os

import pytest
from msgspec.structs import asdict

from sot_tui.agents.report import BLOCKED, DONE, WORKING
from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import AcceptTask, RejectTask, ReopenTask, StopAgentTerminal
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.lifecycle import commands, versions
from sot_tui.engine.lifecycle.store import DecisionStore
from sot_tui.engine.lifecycle.versions import VersionTracker, read_version
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.turns.turn_numbers import number_turns
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.lifecycle.status import get_task_status, list_passed_tasks
from sot_tui.fleet.merges import MergeQueueEntry
from sot_tui.fleet.planned.conditions import AFTER, StartCondition
from sot_tui.fleet.planned.followers import judge_follower
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import get_reason_agent_needs_user
from sot_tui.git import checkout
from sot_tui.git.checks.results import TurnEnd
from sot_tui.git.decisions import guard
from sot_tui.git.decisions.decision_file import DECISION_FILE
from tests.planned.stand_ins import (
    AGENT,
    FAILS,
    REPOSITORY,
    ROW,
    commit,
    engine,
    git,
    make_fleet,
    make_repository,
    make_task,
)
from tests.support.simulated_engine import settle

__all__ = ["commands", "engine"]  # importing the first registers its handlers


class FinishedTask:
    """One planned task that has finished, and the service that follows its files."""

    def __init__(self, engine, folder):
        self.engine = engine
        self.core = engine.core
        self.folder = folder
        self.service = None
        self.began = engine.clock.now() - 60
        self.ended = engine.clock.now() - 30

    @property
    def agent(self):
        return get_roster(self.core.fleet).find(AGENT)

    @property
    def phase(self):
        return get_task_status(self.core.fleet, self.agent, self.engine.clock.now()).phase

    async def start_service(self):
        self.core.get(MessageFolderScanner).first_scan_done.set()
        self.service = asyncio.create_task(self.core.get(VersionTracker).run(lambda: None))
        await settle()

    async def show(self, state=DONE, *, check=()):
        fleet = make_fleet(
            state,
            row={"root": str(self.folder)},
            session={"turn_started": self.began, "finished": self.ended if state == DONE else 0.0},
            check={"turn_stamp": self.ended, "updated_at": self.ended} | dict(check),
        )
        self.core.update_fleet(rows=fleet.rows, sessions=fleet.sessions, checks=fleet.checks, queues=fleet.queues)
        self.core.update_fleet(**asdict(number_turns(self.core.fleet, self.engine.clock.now())))
        await settle()

    async def take_turn(self, text=None):
        self.engine.clock.advance(5)
        self.began = self.engine.clock.now()
        await self.show(WORKING)
        if text:
            (self.folder / "tax.py").write_text(text)
        self.engine.clock.advance(5)
        self.ended = self.engine.clock.now()
        await self.show()

    async def accept(self):
        return await self.engine.core.handle(AcceptTask(AGENT, await read_version(self.core, str(self.folder))))


@pytest.fixture
async def task(engine, tmp_path, monkeypatch):
    monkeypatch.setattr(versions, "PAUSE_SECS", 0)
    made = FinishedTask(engine, make_repository(tmp_path / "shop"))
    (made.folder / "tax.py").write_text("rate = 19\n")
    planned = make_task(project=str(made.folder), folder=f"{made.folder}/.")
    await engine.plan(StoredTask(planned, RUNNING, row=ROW, keys=("tax",)))
    await engine.plan(removed=[planned.id])
    await made.show()
    yield made
    await cancel_and_wait(*filter(None, [made.service]))


async def test_acceptance_in_a_shared_checkout_ends_only_with_a_turn_that_changes_its_files(
    task,
):
    await task.start_service()
    await task.accept()
    assert list(DECISION_FILE.load(task.core.home.disk, os.environ)) == ["task:tax"]
    await task.take_turn()
    assert task.phase is Phase.ACCEPTED
    await task.take_turn("rate = 20\n")
    assert (task.phase, DECISION_FILE.load(task.core.home.disk, os.environ)) == (Phase.TO_REVIEW, {})


async def test_acceptance_lasts_when_its_files_are_committed_as_a_landing_does(task):
    await task.start_service()
    await task.accept()
    commit(task.folder, {})
    await task.take_turn()
    assert task.phase is Phase.ACCEPTED


async def test_turn_whose_files_were_not_read_yet_is_not_accepted(task):
    await task.accept()
    await task.take_turn("rate = 20\n")
    assert task.phase is Phase.TO_REVIEW


async def test_version_that_has_changed_since_it_was_shown_is_refused(task):
    shown = await read_version(task.core, str(task.folder))
    (task.folder / "unread.py").write_text("")
    with pytest.raises(RefusedError, match="changed since you saw them"):
        await task.engine.core.handle(AcceptTask(AGENT, shown))


@pytest.fixture
async def worktree_task(task):
    """The same task in a worktree, which has committed its work."""
    task.main = task.folder
    task.folder = task.main.parent / "shop-wt-tax"
    (task.main / "tax.py").unlink()
    git(task.main, "worktree", "add", "-qb", "wt/tax", str(task.folder))
    commit(task.folder, {"tax.py": "rate = 19\n"})
    await task.show()
    await task.start_service()
    await task.accept()
    return task


def read_clearance(task):
    return guard.read_clearance(Disk(), checkout.find_checkout(str(task.folder)), "main")


async def test_work_that_a_turn_has_changed_lands_only_once_it_is_accepted_again(worktree_task):
    for text in ("rate = 21\n", "rate = 22\n"):
        await worktree_task.take_turn(text)
        assert worktree_task.phase is Phase.TO_REVIEW
        assert "has changed since you accepted it: tax.py" in read_clearance(worktree_task).late_change
    await worktree_task.accept()
    assert worktree_task.phase is Phase.ACCEPTED
    assert read_clearance(worktree_task).is_accepted


@pytest.mark.parametrize("method", ["--no-ff", "--squash"])
async def test_acceptance_of_work_that_has_landed_does_not_bind_the_next_work_in_its_worktree(worktree_task, method):
    git(worktree_task.main, "merge", method, "wt/tax")
    commit(worktree_task.main, {"other.py": ""})
    await worktree_task.take_turn("rate = 21\n")
    assert worktree_task.agent.decision is None


async def test_acceptance_settles_a_failure_that_was_there_but_not_a_later_one(task):
    await task.show(check=FAILS)
    assert task.phase is Phase.NEEDS_YOU
    await task.accept()
    assert task.phase is Phase.ACCEPTED
    await task.show(check=FAILS | {"updated_at": task.engine.clock.now() + 1})
    assert task.phase is Phase.NEEDS_YOU


async def test_task_keeps_its_id_and_its_acceptance_when_an_undo_gives_it_a_new_terminal(task):
    await task.accept()
    store = task.core.get(TaskStore)
    async with store:
        await store.forget_terminals_except({})
        assert task.phase is Phase.TO_REVIEW
        await store.relist("task:tax", ROW)
    assert (task.agent.task_id, task.phase) == ("task:tax", Phase.ACCEPTED)


async def test_task_that_changed_its_tests_counts_as_passed_once_it_is_accepted(task):
    await task.show(check={"changed_tests": ("test_tax.py",)})
    assert list_passed_tasks(task.core.fleet, REPOSITORY, task.engine.clock.now()) == []
    await task.accept()
    assert list_passed_tasks(task.core.fleet, REPOSITORY, task.engine.clock.now()) == [task.agent]


async def test_rejected_task_needs_nobody_holds_its_follower_and_can_be_reopened(task):
    await task.engine.core.handle(RejectTask(AGENT))
    fleet = task.core.fleet
    now = task.engine.clock.now()
    assert (task.phase, task.engine.commands) == (Phase.REJECTED, [])
    assert (get_reason_agent_needs_user(fleet, task.agent, now), list_passed_tasks(fleet, REPOSITORY, now)) == (
        None,
        [],
    )
    verdict = judge_follower(fleet, StartCondition(AFTER, 0, "tax"), task.agent, now)
    assert (verdict.obstacle, verdict.needs_user) == ("tax was rejected", True)
    await task.engine.core.handle(ReopenTask(AGENT))
    assert task.phase is Phase.TO_REVIEW


async def test_new_engine_knows_a_rejection_before_it_has_checked_the_terminals(task):
    await task.engine.core.handle(RejectTask(AGENT))
    task.core.update_fleet(decisions={})
    task.engine.core.provide(DecisionStore, DecisionStore(task.core))
    task.engine.terminals.checked.clear()
    task.service = asyncio.create_task(VersionTracker(task.core).run(lambda: None))
    await settle()
    assert task.phase is Phase.REJECTED


async def test_rejection_outlasts_a_turn_unless_that_changes_the_files(task):
    await task.start_service()
    await task.engine.core.handle(RejectTask(AGENT))
    await task.take_turn()
    assert task.phase is Phase.REJECTED
    await task.take_turn("better")
    assert (task.phase, task.core.fleet.decisions) == (Phase.TO_REVIEW, {})


@pytest.mark.parametrize("state", [WORKING, BLOCKED])
async def test_rejecting_a_task_that_has_not_finished_ends_its_agent_and_removes_nothing(task, state):
    await task.show(state)
    await task.engine.core.handle(RejectTask(AGENT))
    assert task.engine.commands == [StopAgentTerminal(ROW, remove=False)]


async def test_task_that_is_being_merged_cannot_be_rejected(task):
    task.core.update_fleet(merges={"1": MergeQueueEntry("1", AGENT, "tax", "wt/tax", "main")})
    with pytest.raises(RefusedError, match="cancel that first"):
        await task.engine.core.handle(RejectTask(AGENT))


async def test_damaged_file_is_reported_and_not_replaced(task):
    path = task.folder.parent / paths.tui_state_folder(os.environ) / "decisions.json"
    path.write_text(json.dumps({"decisions": 5}))
    with pytest.raises(RefusedError, match="is damaged"):
        await task.accept()
    assert json.loads(path.read_text()) == {"decisions": 5}


async def finish_turn_ten_minutes_earlier(task, **check):
    task.began -= 600
    task.ended -= 600
    await task.show(check=check)


@pytest.mark.parametrize("problem", [{"turn_end": TurnEnd(has_question=True)}, FAILS])
async def test_acceptance_hides_no_problem_of_a_turn_after_the_clock_was_set_back(task, problem):
    await task.start_service()
    await task.accept()
    await finish_turn_ten_minutes_earlier(task, **problem)
    assert task.phase is Phase.NEEDS_YOU
    await task.accept()
    assert task.phase is Phase.ACCEPTED


async def test_acceptance_hides_no_second_check_that_fails_after_the_clock_was_set_back(task):
    await task.accept()
    await task.show(check=FAILS | {"updated_at": task.ended - 600})
    assert task.phase is Phase.NEEDS_YOU


async def test_files_of_a_turn_after_the_clock_was_set_back_are_not_accepted(task):
    await task.start_service()
    await task.accept()
    await settle()
    (task.folder / "tax.py").write_text("rate = 0\n")
    await finish_turn_ten_minutes_earlier(task)
    assert (task.phase, task.agent.decision) == (Phase.TO_REVIEW, None)
