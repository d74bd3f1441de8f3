"""The rules that bound planned tasks, without a service."""

from types import SimpleNamespace

import pytest

from sot_tui.base.errors import UsageError
from sot_tui.engine.planned import resources
from sot_tui.fleet.planned.values import STARTING_NOTE, PlannedTask, parse_time_limit
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.terminals import RowSnapshot


def test_time_limit_needs_a_unit():
    assert [*map(parse_time_limit, ["45m", "2 h", "1h30m", "90s", "none"])] == [2700, 7200, 5400, 90, 0]
    for text in ("", "30", "1h30", "-1h", "soon"):
        with pytest.raises(UsageError):
            parse_time_limit(text)


@pytest.mark.parametrize(
    ("available_kb", "cached", "is_short"), [(9 << 20, 1 << 30, False), (1 << 10, 1 << 30, True), (9 << 20, 0, True)]
)
def test_memory_is_short_on_the_machine_or_in_a_control_group(tmp_path, monkeypatch, available_kb, cached, is_short):
    monkeypatch.setattr(resources.sys, "platform", "linux")
    files = {
        "proc/meminfo": f"MemTotal:  {16 << 20} kB\nMemAvailable:  {available_kb} kB\n",
        "proc/self/cgroup": "0::/user/ours\n",
        "sys/fs/cgroup/user/ours/memory.max": "max\n",
        "sys/fs/cgroup/user/memory.max": f"{4 << 30}\n",
        "sys/fs/cgroup/user/memory.current": f"{4 << 30}\n",
        "sys/fs/cgroup/user/memory.stat": f"anon 1\ninactive_file {cached}\n",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert resources.describe_shortage((), tmp_path) == "memory is nearly used up" * is_short


def test_disk_is_measured_for_a_folder_that_does_not_exist_yet(tmp_path, monkeypatch):
    monkeypatch.setattr(resources, "MIN_DISK_BYTES", 1 << 60)
    monkeypatch.setattr(resources, "MIN_SHARE", 2)
    assert resources.describe_shortage([f"{tmp_path}/worktrees/new"]) == "the disk is nearly full"


@pytest.mark.guard
def test_disk_with_space_but_no_inodes_is_nearly_full(tmp_path, monkeypatch):
    disk = SimpleNamespace(f_favail=10, f_files=1 << 20, f_bavail=1 << 30, f_blocks=1 << 30, f_frsize=4096)
    monkeypatch.setattr(resources.os, "statvfs", lambda _: disk)
    assert resources.describe_shortage([str(tmp_path)], tmp_path) == "the disk is nearly full"


def test_starting_task_has_one_line():
    task = PlannedTask("task:1", "a", "/shop", "/shop", "/wt", "a", "claude", note=STARTING_NOTE)
    fleet = Fleet("/comm", "box", planned_tasks={task.id: task})
    assert [line.id for line in get_roster(fleet).listed] == [task.id]
    row = RowSnapshot("ws-a", "a", "a", "/wt", "claude", "starting", task_first_line="a")
    assert [line.row for line in get_roster(fleet.replace(rows={row.id: row})).listed] == [row]
    assert [line.id for line in get_roster(fleet.replace(rows={})).listed] == [task.id]


@pytest.mark.parametrize(("folder", "listed"), [("/wt", ["row:ws-a"]), ("/shop", ["row:ws-a", "task:1"])])
def test_stopped_terminal_stands_for_a_starting_task_only_in_its_own_worktree(folder, listed):
    task = PlannedTask("task:1", "a", "/shop", "/shop", folder, "a", "claude", note=STARTING_NOTE)
    row = RowSnapshot("ws-a", "a", "a", folder, "claude", "stopped", task_first_line="a")
    fleet = Fleet("/comm", "box", planned_tasks={task.id: task}, rows={row.id: row})
    assert [line.id for line in get_roster(fleet).listed] == listed
