"""A failed check and the uncommitted files that it did not see: in the merge dialog, the queue and the command."""

import pytest

from tests.merges.test_merge_queue_dialog import sees, wait_for_plan_of
from tests.support.screens.real_engine import joined_dashboard
from tests.support.sweeps import sweep

pytestmark = pytest.mark.usefixtures("forked_subprocesses")

FAILURE = "The check failed (exit 1). It ran without 1 uncommitted file: pay.txt"


@pytest.fixture
def worktree(project):
    """The worktree of agent `a`, whose committed `pay.txt` fails the project's check."""
    project.git("config", "sot-tui.check", "seq 50; ! grep -qs broken pay.txt")
    return project.agent("a", {"pay.txt": "broken\n"})


async def reopen_merge_dialog(opened):
    await opened.pilot.press("escape")
    await opened.until(lambda: opened.app.screen is opened.nav)
    await opened.pilot.press("M")


@sweep(size=[(80, 24), (50, 20)], in_gate=[((50, 20),)])
async def test_dialog_says_how_to_include_a_file_that_the_failed_check_lacked(project, worktree, comm_home, size):
    project.write(worktree, {"pay.txt": "fixed\n"})
    async with joined_dashboard(comm_home, size) as opened:
        opened.nav.select("a")
        await opened.pilot.press("M")
        await sees(opened, "● leave out", "Yes", "(y)")
        await opened.pilot.press("y")
        expected = f"{FAILURE}. To include uncommitted files, press S"
        await opened.until(lambda: " ".join(opened.widget_text("#merge-result").split()) == expected)
        await sees(opened, "pay.txt", "Yes, retry (y)")
        await reopen_merge_dialog(opened)
        await sees(opened, "● leave out", "Yes", "(y)")  # nothing has changed since the user left it out
        await opened.pilot.press("S", "y")
        await opened.until(lambda: opened.app.screen is opened.nav)
    assert project.git("show", "main:pay.txt") == "fixed\n"


@sweep(was_committed_by_merge=[False, True], in_gate=[(True,)])
async def test_dialog_preselects_commit_first_if_files_changed_after_a_failed_check(
    project, worktree, comm_home, was_committed_by_merge
):
    if was_committed_by_merge:
        project.git("reset", "-q", "main", at=worktree)
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("M")
        await sees(opened, "Yes, merge (y)")
        await opened.pilot.press("y")
        await sees(opened, "The check failed (exit 1)", "Yes, retry (y)", "Ask it to fix", " 49 ", " 50 ")
        assert "uncommitted" not in opened.widget_text("#merge-result")

        project.write(worktree, {"pay.txt": "fixed\n"})
        await reopen_merge_dialog(opened)
        await sees(opened, "● commit first", "Commits 1 uncommitted file: pay.txt")

        project.save(worktree, {"other": "a commit that no check has seen\n"})
        await reopen_merge_dialog(opened)
        await sees(opened, "● leave out", "2 commits")


@pytest.mark.stress
async def test_dialog_points_to_the_output_if_the_agent_commits_during_a_failing_check(project, worktree, comm_home):
    project.git(
        "config",
        "sot-tui.check",
        f"test -e pay.txt || exit 0; git -C {worktree} commit -q --allow-empty -m Later; seq 50; false",
    )
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        opened.nav.select("a")
        await opened.pilot.press("M")
        await sees(opened, "Yes, merge (y)")
        await opened.pilot.press("y")
        await sees(opened, "3 commits", "The check failed (exit 1). The plan has changed since", "L shows why it")
        await opened.pilot.press("escape", "L")
        await sees(opened, "Merge queue", " 50 ")
        await opened.pilot.press("q")
        await opened.until(lambda: opened.app.screen is opened.nav)


@pytest.mark.stress
async def test_queue_says_how_to_include_a_file_that_the_failed_check_lacked(project, worktree, comm_home):
    project.write(worktree, {"pay.txt": "fixed\n"})
    project.agent("b")
    async with joined_dashboard(comm_home, (80, 24)) as opened:
        await wait_for_plan_of(opened, "ab")
        await opened.pilot.press("y")
        await sees(opened, "1 merged, 1 not merged", "ran without 1 uncommitted", 'press M and choose "commit first"')
        await opened.pilot.press("M")
        await sees(opened, "Merge wt/a into main", "○ commit first")


def test_command_names_the_option_that_includes_a_file_that_the_failed_check_lacked(project, worktree):
    assert "--commit" not in project.merge("a", code=1)
    project.write(worktree, {"pay.txt": "fixed\n"})
    assert f"{FAILURE}; --commit includes uncommitted files" in project.merge("a", code=1)
    project.git("config", "sot-tui.setup", "! grep -q broken pay.txt")
    assert f"{FAILURE.replace('check', 'set-up')}; --commit includes" in project.merge("a", code=1)
    assert "Merged wt/a into main" in project.merge("a", "--commit")
