"""The summary of an absence: its period, the tasks that were merged, and how each task is counted."""

import asyncio
import os

import pytest

from sot_tui.agents.report import IDLE
from sot_tui.engine.checks.absence import AbsenceTracker
from sot_tui.engine.checks.merged_tasks import MergedTaskTracker
from sot_tui.engine.checks.store import CheckRecord, CheckStore
from sot_tui.engine.client import StartRowResult
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.merges.undone_tasks import resume_undone_tasks
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.fleet.checks import morning
from sot_tui.fleet.checks.morning import LONG_ABSENCE_SECS
from sot_tui.fleet.merges import MergedTask, MergeQueueEntry, MergeState
from sot_tui.fleet.values.attention import Absence
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.git.checks.results import CheckState, TurnEnd, WorkCheck
from sot_tui.git.outcomes.folder_ids import make_id
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, edit_task_records
from tests.planned.stand_ins import (
    AGENT,
    EXITED,
    FAILS,
    FINISHED,
    FOLDER,
    NO_TURN,
    NOW,
    PASS,
    UNCHECKED,
    engine,
    make_fleet,
    make_queue,
)
from tests.support.simulated_engine import settle

__all__ = ["engine"]
pytestmark = pytest.mark.guard

STUCK = make_queue(stuck_agent_key=AGENT)
NIGHT = Absence(NOW - 30000, NOW)


async def test_absence_survives_a_restart_and_is_not_replaced_by_a_minute_in_which_nothing_finished(engine):
    async def wait(secs, *, away):
        engine.clock.advance(secs)
        engine.core.update_fleet(is_away=away, event_count=engine.core.fleet.event_count + 1)
        await settle()
        return engine.core.fleet.absence

    engine.show(is_away=True)
    await engine.core.run_rounds(AbsenceTracker(engine.core), 1, LONG_ABSENCE_SECS)
    service = asyncio.create_task(AbsenceTracker(engine.core).run(lambda: None))
    try:
        night = Absence(NOW, NOW + LONG_ABSENCE_SECS)
        assert [await wait(0, away=True), await wait(0, away=False)] == [Absence(NOW), night]
        await wait(0, away=True)
        assert await wait(60, away=False) == night
        left = (await wait(0, away=True)).since
        engine.core.get(CheckStore).records[AGENT] = CheckRecord(AGENT, FOLDER, WorkCheck(turn_ended_at=left + 1))
        assert await wait(60, away=False) == Absence(left, left + 60)
    finally:
        await cancel_and_wait(service)


def record_tasks(engine, *changes, folder=FOLDER):
    """Record tasks that we have landed from the agent's folder, with these changes. Return the repository."""
    repository = os.path.realpath(engine.core.environ["XDG_STATE_HOME"])
    os.makedirs(repository, exist_ok=True)
    with edit_task_records(repository) as editor:
        stored = editor.records.to_stored_folder(folder)
        landed = TaskRecord("", Outcome.LANDED, NOW, stored, result="c2" * 20, is_own_landing=True)
        editor.save(*(landed.replace(id=make_id(), **change) for change in changes))
    return repository


OPEN = {"outcome": Outcome.OPEN, "result": None, "is_own_landing": False}


@pytest.mark.parametrize(
    ("tasks", "is_gone", "is_counted"),
    [([{}], True, True), ([{}], False, False), ([{"folder": "../other"}], True, False), ([{}, OPEN], True, False)],
)
async def test_removed_task_counts_as_merged_only_if_its_latest_work_was(engine, tasks, is_gone, is_counted):
    repository = record_tasks(engine, *tasks)
    tracker = MergedTaskTracker(engine.core)
    engine.show(check={"repository": repository})
    await tracker.update()
    if is_gone:
        engine.show(rows={})
    await tracker.update()
    assert list(engine.core.fleet.merged_tasks) == [AGENT] * is_counted


@pytest.mark.parametrize(("tasks", "is_kept"), [([OPEN], False), ([{}, OPEN], True), ([], True)])
async def test_merged_task_is_forgotten_after_an_undo_but_not_when_another_takes_its_folder(
    engine, tmp_path, tasks, is_kept
):
    repository = record_tasks(engine, *tasks, folder=str(tmp_path))
    task = MergedTask("tax", "claude", str(tmp_path), PASS.replace(repository=repository), 0.0, "c2" * 20)
    engine.show(merged_tasks={"tax": task})
    await MergedTaskTracker(engine.core).forget_undone()
    assert list(engine.core.fleet.merged_tasks) == ["tax"] * is_kept


async def test_merged_task_keeps_its_conversation_although_its_agent_ends_before_it_is_removed(engine):
    repository = record_tasks(engine, {})
    tracker = MergedTaskTracker(engine.core)
    for changes in (
        {"session": {"account": "/home/me/.claude-work"}},
        {"session": None},
        {"session": None},
        {"rows": {}},
    ):
        engine.show(check={"repository": repository}, **changes)
        await tracker.update()
    task = engine.core.fleet.merged_tasks[AGENT]
    assert (task.conversation, task.account) == ("s1", "/home/me/.claude-work")


@pytest.mark.parametrize("starts", [True, False])
async def test_undo_resumes_only_the_conversations_of_its_landing_and_each_once(engine, starts):
    task = MergedTask("tax", "claude", FOLDER, PASS, 0.0, "c2", conversation="s1")
    others = {"other": task.replace(commit="c3"), "no conversation": task.replace(conversation="")}
    await engine.core.get(CheckStore).load()
    engine.show(merged_tasks={AGENT: task, **others})
    engine.outcome = StartRowResult(starts, "", row="tax")
    assert await resume_undone_tasks(CommandContext(engine.core), "c2", 0) == starts
    assert (len(engine.commands), AGENT in engine.core.fleet.merged_tasks) == (1, not starts)


def test_task_that_a_landing_only_cleaned_up_is_not_counted_as_merged():
    merged = MergedTask("tax", "claude", FOLDER, PASS.replace(turn_ended_at=FINISHED), 0.0, "c2")
    unchanged = merged.replace(check=merged.check.replace(state=CheckState.NO_CHANGES))
    assert count(Fleet().replace(merged_tasks={"tax": merged, "report": unchanged})) == "1 merged"


def count(fleet, absence=NIGHT):
    return ", ".join(morning.format_counts(morning.list_results(fleet, absence, NOW)))


@pytest.mark.parametrize(
    ("changes", "summary"),
    [
        ({"check": FAILS | {"will_retry": True}}, "1 working"),
        ({"check": {"turn_end": TurnEnd(has_question=True)}}, "1 asks"),
        ({"check": {"changed_tests": ("test_a.py",)}}, "1 passed (1 changed tests)"),
        ({"check": UNCHECKED}, "1 checking"),
        (
            {"check": UNCHECKED, "row": EXITED | {"since": FINISHED, "task_first_line": ""}, "session": None},
            "1 stopped",
        ),
        ({"check": UNCHECKED, "queue": STUCK}, "1 stopped"),
        ({"check": UNCHECKED, "state": IDLE, "session": NO_TURN}, "1 stopped"),
    ],
)
def test_summary_counts_a_task_as_passed_only_if_it_has_and_loses_none(changes, summary):
    assert count(make_fleet(**changes)) == summary


@pytest.mark.parametrize("absence", [Absence(FINISHED + 1, NOW), Absence(NOW - 30000, NOW - 20000)])
def test_summary_leaves_out_work_of_another_time(absence):
    merged = {"row:b": MergedTask("b", "claude", "/b", PASS, 0.0, "c2")}
    assert count(make_fleet(merged_tasks=merged), absence) == ""


def test_summary_is_left_out_if_no_task_was_planned_or_checked_in_its_time():
    assert count(make_fleet(check=None, merged_tasks={"row:b": MergedTask("b", "claude", "/b", WorkCheck(), 0)})) == ""


def test_summary_counts_as_merged_neither_an_undone_task_nor_one_that_is_listed_again():
    task = MergedTask("b", "claude", "/b", PASS, 0.0, "c2")
    undone = MergeQueueEntry("1", "row:b", "", "", "", state=MergeState.UNDONE, commit="c2")
    merged = {"row:b": task, AGENT: task.replace(commit="c3")}
    assert count(make_fleet(merged_tasks=merged, merges={"1": undone})) == "1 passed"


def test_stacked_work_is_merged_after_its_base_even_if_it_finished_first():
    checks = morning.add_merge_order({"base": PASS, "top": PASS.replace(branch="wt/b", base="wt/tax", turn_ended_at=1)})
    assert checks["top"].merge_order > checks["base"].merge_order
