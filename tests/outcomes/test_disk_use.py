"""`doctor` gives our disk use, and `worktree-clean --caches` frees only what is idle."""

import os
import subprocess
from pathlib import Path

import pexpect
import pytest

from sot_tui.base import paths
from sot_tui.git import side_folders
from sot_tui.git.merges import locking
from sot_tui.history import index
from sot_tui.setup import disk_use
from tests.outcomes.history import finish_task, get_common
from tests.support.e2e.cli_sandbox import COMMAND

MEGABYTE = os.urandom(1_000_000)


def store(path):
    path = Path(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(MEGABYTE)
    return path


@pytest.fixture
def stored(project):
    """Store a megabyte each in a check folder, a cache, and the recordings of a removed and a listed agent."""
    folder = finish_task(project, "a", commits=True)
    project.git("config", "sot-tui.check", "true")
    project.merge("a", "--keep", "--yes")
    terminals = Path(paths.row_config_folder(os.environ, "laptop"))
    terminals.mkdir(parents=True)
    (terminals / "shop.toml").write_text('workspace_id = "ws-listed"\n')
    return {
        "check": store(f"{side_folders.get_path(side_folders.SCRATCH, get_common(project))}/work/alpha/node_modules/x"),
        "cache": store(f"{side_folders.create(side_folders.CACHES, str(folder))}/tools/uv/x"),
        "removed": store(f"{paths.row_folder(os.environ, 'ws-removed')}/voyages/1/run.cast"),
        "listed": store(f"{paths.row_folder(os.environ, 'ws-listed')}/voyages/1/run.cast"),
    }


def list_remaining(stored):
    return [name for name, path in stored.items() if path.exists()]


def free_all():
    items = disk_use.list_stored_items(os.environ)
    return [reason for _, reason in disk_use.free_items(os.environ, items)]


@pytest.mark.as_user
@pytest.mark.parametrize(("answer", "remaining"), [("y", ["listed"]), ("", ["check", "cache", "removed", "listed"])])
def test_idle_space_is_freed_only_after_a_yes(project, stored, answer, remaining):
    report = project.box.run("doctor")[1].decode()
    assert "caches 1.0 MB, recordings 2.0 MB" in report
    assert "worktree-clean --caches" in report
    before = project.snapshot()
    with pexpect.spawn(COMMAND, ["worktree-clean", "--caches"], cwd="/", env=project.box.env, timeout=60) as command:
        command.expect(r"Free 3\.\d MB\? \[y/N\]")
        command.sendline(answer)
        command.expect(pexpect.EOF)
    assert (command.exitstatus, list_remaining(stored)) == (0 if answer else 1, remaining)
    assert project.snapshot() == before

    project.save(project.tree("a"), {"more": "more\n"})
    project.merge("a", "--yes")


@pytest.mark.usefixtures("project")
def test_screens_notes_and_the_search_index_are_freed_but_not_what_resumes_a_conversation():
    removed = paths.row_folder(os.environ, "ws-removed")
    copies = [store(f"{removed}/{name}") for name in ("voyages/1/screen.json", "voyages/1/run.json", "hand-over/a.md")]
    copies.append(store(index.index_path(os.environ)))
    arguments = store(f"{removed}/conversation-arguments.claude.1")
    free_all()
    assert [path for path in (*copies, arguments) if path.exists()] == [arguments]


@pytest.mark.guard
def test_script_or_agent_frees_nothing(project, stored):
    assert "Idle: " in project.run("worktree-clean", "--caches", "--dry-run")[0]
    project.run("worktree-clean", "--caches", code=1)
    assert "only you" in project.run("worktree-clean", "--caches", code=1, CLAUDECODE="1")[1]
    assert len(list_remaining(stored)) == len(stored)


@pytest.mark.guard
def test_what_a_check_or_an_agent_uses_stays(project, stored):
    Path(paths.row_config_folder(os.environ, "laptop"), "unknown.toml").write_text("whose?")
    with (
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=project.tree("a")),
        locking.try_lock_repository(get_common(project)),
    ):
        assert set(free_all()) == {"it is in use now"}
    assert len(list_remaining(stored)) == len(stored)


@pytest.mark.guard
def test_link_in_a_cache_is_not_followed(project, stored):
    (stored["cache"].parents[2] / "linked").symlink_to(project.work)
    (stored["cache"].parents[1] / "linked").symlink_to(project.work)
    before = project.snapshot()
    free_all()
    assert (project.snapshot(), stored["cache"].exists()) == (before, False)
