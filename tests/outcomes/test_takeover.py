"""The stores of earlier releases are taken over once, each task with its own outcome."""

import json
import os
import shutil
import time
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.git.task_records import get_records_path
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.outcomes.takeover import take_over_released_stores
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask, TaskFileContents
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.work.awaited import AwaitedWorkReader
from tests.outcomes.history import get_common, list_turn_refs, read_plan, read_week
from tests.planned.stand_ins import make_task

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


def store_task(project, name, planned_at=1.0, **fields):
    place = {"project": str(project.work), "folder": str(project.tree(name)), "short_name": name, "base": "main"}
    task = make_task(**place, planned_at=planned_at)._replace(id=f"task:{name}{planned_at}", list_title=name)
    return StoredTask(task, RUNNING, keys=(f"line of {name}",))._replace(**fields)


def take_over(project, *finished, is_recorded=False):
    if not is_recorded:
        Path(get_records_path(get_common(project))).unlink(missing_ok=True)
    for _ in range(2):
        take_over_released_stores(get_current_comm_home(), os.environ, Fleet(), TaskFileContents((), finished=finished))


@pytest.mark.parametrize("is_recorded", [False, True], ids=["old command", "new command"])
def test_merge_belongs_to_the_task_that_had_its_folder_at_that_time(project, is_recorded):
    project.agent("a")
    project.merge("a")
    later = store_task(project, "a", planned_at=time.time() + 60, keys=("line of later",))
    take_over(project, store_task(project, "a"), later, is_recorded=is_recorded)
    assert [read_plan(project, name) for name in ("a", "later")] == ["merged", None]
    assert [outcome for _, outcome in read_week()] == ["landed", "removed"]


def test_merge_that_was_undone_is_not_taken_over(project):
    project.agent("a")
    project.merge("a")
    project.run("merge", "--undo", "--yes")
    take_over(project, store_task(project, "a"))
    assert read_week() == [("a", "open")]


def test_outcome_is_unknown_once_git_has_pruned_the_only_trace(project):
    take_over(project, store_task(project, "a", commit="1" * 40))
    assert read_week() == [("a", "unknown")]


def test_checked_work_of_a_deleted_folder_is_saved(project):
    shutil.rmtree(project.agent("a"))
    commit = project.tip("wt/a")
    take_over(project, store_task(project, "a", commit=commit))
    assert list_turn_refs(project) == [commit]
    project.run("worktree-new", "a", "--restore")


def test_follower_finds_the_merge_of_a_worktree_that_only_the_old_store_knows(project):
    folder = str(project.agent("a"))
    work = {"repository": get_common(project), "base": "main", "commit": project.tip("wt/a"), "seen_at": 5.0}
    project.git("merge", "-q", "wt/a")
    project.git("worktree", "remove", folder)
    project.write(Path(paths.tui_state_folder(os.environ)), {"awaited.json": json.dumps({"folders": {folder: work}})})
    take_over(project)
    assert AwaitedWorkReader(get_current_comm_home(), os.environ, folder, 5.0).read(0, "").is_merged
