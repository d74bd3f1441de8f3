"""A repository's migration records the tasks that only the home knew, each once and with its own outcome."""

import json
import os
import shutil
import time
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.machine_name import machine_name_file_path
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.planned.task_file import RUNNING, TASK_FILE, StoredTask, TaskFileContents
from sot_tui.git.awaited import AwaitedWorkReader
from sot_tui.git.outcomes import repository_format
from sot_tui.git.outcomes.task_records import get_records_path
from sot_tui.migrations import unrecorded_tasks
from sot_tui.migrations.home.start import migrate_for_engine
from sot_tui.migrations.repository.start import migrate_repositories
from sot_tui.migrations.repository.steps import STEPS
from tests.outcomes.history import get_common, list_turn_refs, read_plan, read_week
from tests.planned.stand_ins import make_task

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


def store_task(project, name, planned_at=1.0, **fields):
    place = {"project": str(project.work), "folder": str(project.tree(name)), "short_name": name, "base": "main"}
    task = make_task(**place, planned_at=planned_at).replace(id=f"task:{name}{planned_at}", list_title=name)
    return StoredTask(task, RUNNING, keys=(f"line of {name}",)).replace(**fields)


def migrate_home(*finished, environ=os.environ):
    """Make the home an old one with these finished tasks, and migrate it."""
    home = get_current_comm_home()
    TASK_FILE.save(home.disk, environ, TaskFileContents((), finished=finished))
    Path(machine_name_file_path(environ)).unlink(missing_ok=True)
    migrate_for_engine(home, environ)


def see_repositories(environ=os.environ):
    migrate_repositories(get_current_comm_home(), environ, engine_started_at=time.time() + 1)


def delete_records(project):
    Path(get_records_path(get_common(project))).unlink(missing_ok=True)


def migrate(project, *finished, is_recorded=False):
    if not is_recorded:
        delete_records(project)
    migrate_home(*finished)
    see_repositories()


@pytest.mark.parametrize("is_recorded", [False, True], ids=["old command", "new command"])
def test_merge_belongs_to_the_task_that_had_its_folder_at_that_time(project, is_recorded):
    project.agent("a")
    project.merge("a")
    later = store_task(project, "a", planned_at=time.time() + 60, keys=("line of later",))
    migrate(project, store_task(project, "a"), later, is_recorded=is_recorded)
    assert [read_plan(project, name) for name in ("a", "later")] == ["merged", None]
    assert [outcome for _, outcome in read_week()] == ["landed", "removed"]


def test_merge_that_was_undone_is_not_recorded(project):
    project.agent("a")
    project.merge("a")
    project.run("merge", "--undo", "--yes")
    migrate(project, store_task(project, "a"))
    assert read_week() == [("a", "open")]


def test_outcome_is_unknown_once_git_has_pruned_the_only_trace(project):
    migrate(project, store_task(project, "a", commit="1" * 40))
    assert read_week() == [("a", "unknown")]


def test_checked_work_of_a_deleted_folder_is_saved(project):
    shutil.rmtree(project.agent("a"))
    commit = project.tip("wt/a")
    migrate(project, store_task(project, "a", commit=commit))
    assert list_turn_refs(project) == [commit]
    project.run("worktree-new", "a", "--restore")


def test_follower_finds_the_merge_of_a_worktree_that_only_the_old_store_knows(project):
    folder = str(project.agent("a"))
    work = {"repository": get_common(project), "base": "main", "commit": project.tip("wt/a"), "seen_at": 5.0}
    project.git("merge", "-q", "wt/a")
    project.git("worktree", "remove", folder)
    project.write(Path(paths.tui_state_folder(os.environ)), {"awaited.json": json.dumps({"folders": {folder: work}})})
    migrate(project)
    assert AwaitedWorkReader(get_current_comm_home(), os.environ, folder, 5.0).read(0, "").is_merged


def test_repository_on_a_disk_that_is_mounted_later_gets_the_tasks_that_the_home_has_forgotten(project):
    project.agent("a")
    project.merge("a")
    delete_records(project)
    task = store_task(project, "a")
    unmounted = project.work.rename(project.work.with_name("unmounted"))
    migrate_home(task)
    see_repositories()
    assert not project.work.exists()

    TASK_FILE.save(get_current_comm_home().disk, os.environ, TaskFileContents(()))
    unmounted.rename(project.work)
    see_repositories()
    assert read_plan(project, "a") == "merged"
    assert not os.path.exists(unrecorded_tasks.get_path(os.environ))


def test_repository_that_two_homes_share_gets_the_tasks_of_both(project, tmp_path):
    for name in ("a", "b"):
        project.agent(name)
        project.merge(name)
    migrate(project, store_task(project, "a"))
    assert read_plan(project, "b") is None

    other_home = {**os.environ, "XDG_STATE_HOME": str(tmp_path / "other")}
    migrate_home(store_task(project, "b"), environ=other_home)
    see_repositories(other_home)
    assert [read_plan(project, name) for name in ("a", "b")] == ["merged", "merged"]
    assert sorted(read_week()) == [("a", "landed"), ("b", "landed")]


def test_landing_is_refused_if_a_newer_release_has_converted_the_records(project):
    project.agent("a")
    common = get_common(project)
    project.write(Path(common), {"sot-tui/format.json": json.dumps({"format": repository_format.FORMAT + 1})})
    tip = project.tip("main")
    result = project.merge("a", code=1)
    assert f"{common}/sot-tui is left alone: a newer sot-tui wrote it" in result
    assert project.tip("main") == tip


def test_format_of_a_repository_is_the_number_of_its_last_step():
    assert max(STEPS) == repository_format.FORMAT
