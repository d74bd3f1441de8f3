"""Every release's home and repositories are migrated once, after a backup, wherever the migration is killed.

The other files here show that the result of an undisturbed migration opens whole.
"""

import itertools
import json
import os
import re
import shutil
import signal
import sys
import time
import traceback
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base.machine_name import machine_name_file_path
from sot_tui.comm.home import get_current_comm_home
from sot_tui.git.outcomes.task_records import Outcome, read_task_records
from sot_tui.migrations.home import steps as home_steps, tasks as home_tasks
from sot_tui.migrations.home.start import migrate_for_engine
from sot_tui.migrations.repository import steps as repository_steps
from sot_tui.migrations.repository.start import migrate_repositories
from sot_tui.migrations.runner import MigrationError
from tests.compat.release import run

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")

FIXTURES = {
    "5de0a98": "released",
    "59f187a": "stored",
    "b35f239": "shop",
    "b0aee30": "night",
    "049137a": "morning",
    "2d6cb4a": "decided",
    "473d09c": "tried",
    "d538620": "whole_day",
    "f219219": "midnight",
}
BACKUP = re.compile(r"(?<=/backups/)[^/]+")
RANDOM_ID = re.compile(rb"\b[0-9a-f]{16}\b")
HARMLESS_LEFTOVER = re.compile(r"(sot-tui-id\.\w+|\.tmp\.[\d.]+|/backups/.*\.tmp\.migration)$")
"""The temporary files of a killed write that the next attempt does not reuse."""
NEWER = json.dumps({"format": max(*home_steps.STEPS, *repository_steps.STEPS) + 1})


@pytest.fixture(params=FIXTURES)
def home(request):
    return request.getfixturevalue(FIXTURES[request.param]).home


def migrate():
    """Do what a starting engine does."""
    comm_home = get_current_comm_home()
    migrate_for_engine(comm_home, os.environ)
    migrate_repositories(comm_home, os.environ, time.time())


def is_change(event, arguments):
    """Return whether an audit event comes just before a change that another process could see."""
    if event == "subprocess.Popen":
        return "update-ref" in arguments[1]
    if event == "os.remove":
        return os.path.isabs(arguments[0])  # not each file of a tree that is deleted
    return event in {"os.rename", "os.link", "os.rmdir"}


def migrate_until_killed(changes_before_kill):
    """Migrate in a child process. Return False if it has finished before its kill was due."""
    pid = os.fork()
    if pid == 0:
        changes = itertools.count()

        def kill_when_due(event, arguments):
            if is_change(event, arguments) and next(changes) == changes_before_kill:
                os.kill(os.getpid(), signal.SIGKILL)

        try:
            sys.addaudithook(kill_when_due)
            migrate()
            os._exit(0)
        finally:
            traceback.print_exc()
            os._exit(1)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert code in {0, -signal.SIGKILL}
    return code != 0


def read_tree(root):
    """Return the bytes of each file and None for each folder, by path. Links are left out."""
    tree = {}
    with os.scandir(root) as entries:
        for entry in entries:
            if entry.is_dir(follow_symlinks=False):
                tree[entry.path] = None
                tree |= read_tree(entry.path)
            elif entry.is_file(follow_symlinks=False):
                with open(entry.path, "rb") as file:
                    tree[entry.path] = file.read()
    return tree


def reset_tree(present, original):
    for path in sorted(present.keys() - original.keys(), reverse=True):
        (os.rmdir if present[path] is None else os.unlink)(path)
    for path, data in original.items():
        if data is None and path not in present:
            os.mkdir(path)
        elif data != present.get(path):
            Path(path).write_bytes(data)


def without_chance(tree):
    """Replace what differs between two runs: the times of backups, and the random ids of git folders."""
    ids = {data.strip(): path.encode() for path, data in tree.items() if path.endswith("/sot-tui-id")}
    result = {}
    for path, data in tree.items():
        if data is None or HARMLESS_LEFTOVER.search(path):
            continue
        has_ids = path.endswith(("/sot-tui-id", ".json", ".jsonl"))
        stable = RANDOM_ID.sub(lambda match: ids.get(match[0], match[0]), data) if has_ids else data
        # A kill can leave a second backup, which must agree with the first.
        assert result.setdefault(BACKUP.sub("TIME", path), stable) == stable
    return result


def list_differences(tree, other):
    return sorted(
        path for path in tree.keys() | other.keys() if tree.get(path, "missing") != other.get(path, "missing")
    )


def test_next_start_finishes_a_migration_that_was_killed_before_any_of_its_changes(home, monkeypatch):
    now = time.time()
    monkeypatch.setattr(home_tasks, "time", SimpleNamespace(time=lambda: now))  # of an acceptance that moves
    original = read_tree(home)
    migrate()
    tree = read_tree(home)
    expected = without_chance(tree)
    for changes in itertools.count():
        reset_tree(tree, original)
        if not migrate_until_killed(changes):
            break
        migrate()
        tree = read_tree(home)
        assert list_differences(without_chance(tree), expected) == [], f"killed after {changes} changes"
    assert changes > 0


def restore_backups(home):
    places = {"state": home / ".local/state/sot", "config": home / ".config/sot", "home": home}
    for copy in list(home.glob("**/backups/*/*")):
        shutil.copytree(copy, places.get(copy.name, copy.parents[2]), dirs_exist_ok=True)


def test_second_start_changes_nothing_and_the_backups_restore_every_file(home):
    original = read_tree(home)
    migrate()
    migrated = read_tree(home)
    assert not migrate_until_killed(0)
    assert list_differences(read_tree(home), migrated) == []

    restore_backups(home)
    restored = read_tree(home)
    number_file = machine_name_file_path(os.environ)
    fields = json.loads(original.pop(number_file, "{}"))  # its copy has another layout
    if (home / ".local/state/sot/backups").exists():  # otherwise only the number has changed
        assert json.loads(restored[number_file]) == fields
    lost = [path for path, data in original.items() if restored.get(path, "missing") != data]
    assert [path for path in lost if "/sot-tui/scratch.git" not in path] == []


def test_newer_home_is_left_as_it_is(night):
    Path(machine_name_file_path(os.environ)).write_text(NEWER)
    original = read_tree(night.home)
    with pytest.raises(MigrationError, match="a newer sot-tui wrote it"):
        migrate()
    assert list_differences(read_tree(night.home), original) == []


def test_newer_repository_is_left_as_it_is_and_its_tasks_keep_waiting(night):
    night.write("src/shop/.git/sot-tui/format.json", NEWER)
    original = read_tree(night.project)
    migrate()
    assert list_differences(read_tree(night.project), original) == []
    assert (night.home / ".local/state/sot/tui/unrecorded-tasks.json").exists()


def read_titles_of_landed_tasks(machine):
    week = machine.run_engine_command("list_finished_work", today_start=0.0, week_start=0.0)
    return [task["title"] for task in week["past_tasks"] if task["outcome"] == "landed"]


def test_running_engine_migrates_a_repository_whose_disk_is_mounted_later(morning):
    source = morning.home / "src"
    unmounted = source.rename(morning.home / "unmounted")
    morning.project = morning.home
    morning.start()
    assert read_titles_of_landed_tasks(morning) == []
    unmounted.rename(source)
    assert len(read_titles_of_landed_tasks(morning)) == 2


def test_waiting_tasks_follow_a_project_that_has_moved(morning):
    morning.project = morning.home
    (morning.home / "src").rename(morning.home / "code")
    assert run("sotd moved ~/src ~/code", str(morning.home))[0] == 0
    migrate()
    records = read_task_records(str(morning.home / "code/shop/.git"))
    assert len([record for record in records if record.keys and record.outcome is Outcome.LANDED]) == 2
