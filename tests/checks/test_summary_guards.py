"""What the engine remembers for the summary of an absence: its period, and the tasks that were merged."""

import asyncio

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.base.git.check import WorkCheck
from sot_tui.engine.checks.absence import AbsenceTracker
from sot_tui.engine.checks.merged_tasks import MergedTaskTracker, resume_undone_tasks
from sot_tui.engine.checks.store import CheckRecord, CheckStore
from sot_tui.engine.client import CommandOutcome
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.fleet.checks.morning import LONG_ABSENCE_SECS
from sot_tui.fleet.merges import MergedTask
from sot_tui.fleet.values import Absence
from sot_tui.work.merge import records
from tests.unattended.stand_ins import AGENT, FINISHED, FOLDER, NOW, PASS, engine, record_merge, settle

__all__ = ["engine"]
pytestmark = pytest.mark.guard


async def test_absence_survives_a_restart_and_is_not_replaced_by_a_minute_in_which_nothing_finished(engine):
    async def wait(secs, *, away):
        engine.clock.advance(secs)
        engine.core.update_fleet(away=away, events=engine.core.fleet.events + 1)
        await settle()
        return engine.core.fleet.absence

    engine.show(away=True)
    await engine.run_rounds(AbsenceTracker(engine.core), 1, LONG_ABSENCE_SECS)
    service = asyncio.create_task(AbsenceTracker(engine.core).run(lambda: None))
    try:
        night = Absence(NOW, NOW + LONG_ABSENCE_SECS)
        assert [await wait(0, away=True), await wait(0, away=False)] == [Absence(NOW), night]
        await wait(0, away=True)
        assert await wait(60, away=False) == night
        left = (await wait(0, away=True)).since
        engine.core.get(CheckStore).records[AGENT] = CheckRecord(AGENT, FOLDER, WorkCheck(finished_at=left + 1))
        assert await wait(60, away=False) == Absence(left, left + 60)
    finally:
        await cancel_and_wait(service)


@pytest.mark.parametrize(
    ("merge", "is_gone", "is_counted"),
    [
        ({}, True, True),
        ({}, False, False),
        ({"folder": "/src/other"}, True, False),
        ({"at": format_timestamp(FINISHED - 60)}, True, False),
        ({"new": "undone"}, True, False),
    ],
)
async def test_removed_task_counts_as_merged_only_if_its_last_turn_was(engine, monkeypatch, merge, is_gone, is_counted):
    monkeypatch.setattr(records, "is_merge_in_target_branch", lambda _, record: record.new == "c2")
    repository, tracker = engine.core.environ["XDG_STATE_HOME"], MergedTaskTracker(engine.core)
    record_merge(engine.core.home, repository, **{"folder": FOLDER, "at": format_timestamp(NOW), "new": "c2"} | merge)
    engine.show(check={"repository": repository})
    await tracker.update()
    if is_gone:
        engine.show(rows={})
    await tracker.update()
    assert list(engine.core.fleet.merged_tasks) == [AGENT] * is_counted


async def test_merged_task_keeps_its_conversation_although_its_agent_ends_before_it_is_removed(engine, monkeypatch):
    monkeypatch.setattr(records, "is_merge_in_target_branch", lambda *_: True)
    repository, tracker = engine.core.environ["XDG_STATE_HOME"], MergedTaskTracker(engine.core)
    record_merge(engine.core.home, repository, folder=FOLDER, at=format_timestamp(NOW), new="c2")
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
    others = {"other": task._replace(commit="c3"), "no conversation": task._replace(conversation="")}
    await engine.core.get(CheckStore).load()
    engine.show(merged_tasks={AGENT: task, **others})
    engine.outcome = CommandOutcome(starts)
    assert await resume_undone_tasks(CommandContext(engine.core), "c2", 0) == starts
    assert (len(engine.commands), AGENT in engine.core.fleet.merged_tasks) == (1, not starts)
