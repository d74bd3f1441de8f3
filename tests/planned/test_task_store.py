"""Changing and cancelling planned tasks, and the file in which they are stored."""

import asyncio
import os
from pathlib import Path

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.base.json_file import StateFile
from sot_tui.engine.client import CancelTask, ChangeTask, CommandOutcome, EnterTask
from sot_tui.engine.planned.store import TaskStore
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.conditions import AT, StartCondition
from sot_tui.fleet.planned.task_file import FAILED, RUNNING, STARTING, WAITING, StoredTask
from sot_tui.git.checks.results import CheckState
from tests.planned.stand_ins import AGENT, NOW, ROW, engine, make_task
from tests.support.simulated_engine import settle

__all__ = ["engine"]
pytestmark = pytest.mark.guard


@pytest.mark.parametrize(("stage", "error"), [(STARTING, "already started"), (RUNNING, "already"), ("", "no longer")])
@pytest.mark.parametrize("command", [CancelTask("task:tax"), ChangeTask("task:tax", "New")])
async def test_task_that_has_started_or_is_gone_cannot_be_changed(engine, command, stage, error):
    tasks = (StoredTask(make_task(), stage),) * bool(stage)
    await engine.plan(*tasks)
    with pytest.raises(RefusedError, match=error):
        await engine.core.handle(command)
    assert engine.on_disk.tasks == tasks


@pytest.mark.parametrize(("whole_list", "left"), [(False, "bcd"), (True, "cd")])
async def test_cancel_spares_running_tasks_and_other_lists(engine, whole_list, left):
    tasks = [StoredTask(make_task(name)) for name in "ab"] + [StoredTask(make_task("c"), RUNNING)]
    await engine.plan(*tasks, StoredTask(make_task("d", planned_at=1)))
    await engine.core.handle(CancelTask("task:a", whole_list))
    assert ("".join(stored.task.text for stored in engine.on_disk.tasks), engine.on_disk.finished) == (left, ())
    assert "task:c" not in engine.core.fleet.planned_tasks


async def test_failed_task_waits_again_after_an_edit_but_not_after_a_move_or_a_refusal(engine):
    await engine.plan(failed := StoredTask(make_task(held_since=NOW), FAILED))
    await engine.core.handle(ChangeTask("task:tax", step=1))
    with pytest.raises(RefusedError, match="at most"):
        await engine.core.handle(ChangeTask("task:tax", "x" * 100_001))
    assert engine.on_disk.tasks == (failed,)
    await engine.core.handle(ChangeTask("task:tax", "New", when := StartCondition(AT, NOW + 60)))
    assert engine.on_disk.tasks == (StoredTask(make_task(text="New", when=when), WAITING),)


@pytest.mark.parametrize("is_resumed", [True, False])
async def test_resting_task_counts_as_entered_only_once_it_is_resumed(engine, is_resumed):
    engine.show()
    engine.show(row={"last_session": engine.core.fleet.sessions[AGENT]})
    await engine.plan(StoredTask(make_task(), RUNNING, row=ROW))
    engine.outcome = CommandOutcome(is_resumed)
    assert (await engine.core.handle(EnterTask(ROW))).succeeded is engine.on_disk.tasks[0].was_entered is is_resumed


async def test_damaged_task_file_is_kept_and_commands_are_refused(engine):
    file = Path(task_file.TASK_FILE.get_path(os.environ))
    file.parent.mkdir(parents=True)
    file.write_text("{")
    for _ in range(2):
        with pytest.raises(RefusedError, match=r"tasks\.json"):
            await engine.core.handle(CancelTask("task:tax"))
    assert file.read_text() == "{"


async def test_file_decides_if_a_write_fails_after_taking_effect(engine, monkeypatch):
    def write_and_fail(*args):
        write(*args)
        raise OSError(5, "Input/output error")

    write = StateFile.save
    await engine.plan(StoredTask(make_task()))
    monkeypatch.setattr(StateFile, "save", write_and_fail)
    with pytest.raises(RefusedError, match="Input/output"):
        await engine.core.handle(CancelTask("task:tax"))
    await engine.plan()
    assert engine.core.fleet.planned_tasks == {}


async def test_second_writer_waits_for_an_open_store_and_its_task_wakes_the_services(engine):
    async with (store := engine.core.get(TaskStore)):
        other = asyncio.create_task(engine.plan(StoredTask(make_task())))
        await settle()
        assert not store.tasks
    await other
    assert store.has_had_tasks.is_set()


@pytest.mark.parametrize(("state", "remembered"), [(CheckState.PASSED, "c1"), (CheckState.NO_CHANGES, "")])
async def test_no_commit_passes_for_the_merge_of_a_task_that_changed_nothing(engine, state, remembered):
    engine.show(check={"state": state})
    await engine.plan(StoredTask(make_task(), RUNNING, row=ROW), removed=["task:tax"])
    assert engine.on_disk.finished[0].commit == remembered
