"""From plan to undo with git 3's defaults, in a project that is trusted only through `safe.directory`."""

import os
import shutil

import pytest

from sot_tui.git import side_folders
from sot_tui.git.outcomes.judging import read_current_records
from sot_tui.git.outcomes.task_records import Outcome
from tests.planned.night import Night, git
from tests.support import git_3
from tests.support.polling import until

pytestmark = [pytest.mark.e2e, pytest.mark.as_user]


@pytest.fixture
def night(machine, monkeypatch):
    git_3.use_or_skip(monkeypatch)
    night = Night(machine)
    night.use_script_as_agent()
    # Git's switch makes every folder another user's. So the folders that sot-tui creates are named too, since those
    # would really be this user's. The project's git folder is not.
    scratch = side_folders.get_path(side_folders.SCRATCH, f"{night.project}/.git")
    for folder in (night.project, night.machine.folder / "worktrees/*", f"{scratch}/*"):
        git(night.project, "config", "--global", "--add", "safe.directory", folder)
    monkeypatch.setenv("GIT_TEST_ASSUME_DIFFERENT_OWNER", "1")
    machine.start()
    return night


def test_task_is_planned_kept_landed_and_undone_with_the_strictest_settings(night):
    def sot_tui(*args):
        night.machine.run(*args, cwd=night.project)

    def read_outcomes():
        return [record.outcome for record in read_current_records(os.path.realpath(night.project / ".git"))]

    assert git(night.project, "rev-parse", "--show-ref-format", "--show-object-format") == "reftable\nsha256\n"
    start = git(night.project, "rev-parse", "main")
    night.plan("a", "echo work > a")
    night.wait_for(a="passed")
    until(lambda: git(night.project, "for-each-ref", "refs/sot-tui/turns"), night.describe)

    shutil.rmtree(night.tree("a"))
    sot_tui("worktree-new", "a", "--restore", "--no-row")
    assert (night.tree("a") / "a").read_text() == "work\n"
    night.wait_for(a="passed")

    sot_tui("merge", "--passed", "--yes")
    assert (night.project / "a").read_text() == "work\n"
    assert read_outcomes() == [Outcome.LANDED]

    sot_tui("merge", "--undo", "--yes")
    assert git(night.project, "rev-parse", "main") == start
    assert (night.tree("a") / "a").read_text() == "work\n"
    assert read_outcomes() == [Outcome.OPEN]
