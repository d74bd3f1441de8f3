"""A server's work lands although its branch, its project, its machine or the record of its copy has changed here."""

import json
import os
import pty

import pytest

from tests.planned.night import git
from tests.servers.test_screens import reply, window
from tests.support.forking import preloaded
from tests.support.polling import until

__all__ = ["window"]
pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]


def run_night_on_feature(pair, *names):
    git(pair.project, "switch", "-qc", "feature")
    pair.commit("draft")
    pair.finish_night(*names)
    git(pair.project, "switch", "-q", "main")


def preview_here(pair):
    return pair.run("spawn", "--tasks", "TODO.md", "--dry-run", code=None)


@pytest.mark.guard
def test_work_of_a_deleted_branch_lands_without_it_on_main_and_with_it_on_a_new_branch(pair):
    run_night_on_feature(pair, "one", "two")
    pair.offer()
    git(pair.project, "branch", "-D", "feature")
    git(pair.project, "switch", "-q", "--detach")
    assert "Add `--into main`" in pair.merge("--passed", code=1)
    assert "main" not in git(pair.copy, "branch")

    assert "Left out" in pair.merge("shop/touch-one", "--into", "main")
    assert (pair.list_files(), pair.list_worktrees()) == ({"one"}, ["touch-two"])
    assert "Add draft" not in git(pair.project, "log", "main")
    assert "Its tasks are back on atlas" in pair.run("merge", "--undo")
    assert (pair.list_files(), pair.list_worktrees()) == (set(), ["touch-one", "touch-two"])

    output = pair.merge("shop/touch-two", "--into", "tonight")
    assert "where feature was before you deleted it, with 1 commit that no branch here has" in output
    assert (pair.list_files(), pair.list_files("tonight")) == (set(), {"draft", "two"})
    pair.run("merge", "--undo")
    assert (pair.list_files("tonight"), pair.list_worktrees()) == ({"draft"}, ["touch-one", "touch-two"])


@pytest.mark.stress
def test_work_follows_a_renamed_branch_and_then_its_squash(pair):
    run_night_on_feature(pair, "one", "two")
    git(pair.project, "branch", "-m", "feature", "rates")
    assert "Landed 1 task from atlas on rates" in pair.merge("shop/touch-one", "--commit")
    assert pair.list_files("rates") == {"draft", "one"}

    git(pair.project, "merge", "-q", "--squash", "rates")
    git(pair.project, "commit", "-qm", "Rates")
    git(pair.project, "branch", "-D", "rates")
    pair.merge("--passed", "--into", "main")
    assert (pair.list_files(), pair.list_worktrees()) == ({"draft", "one", "two"}, [])
    assert "Add draft" not in git(pair.project, "log", "main")


@pytest.mark.stress
@pytest.mark.e2e
def test_dashboard_offers_the_branches_here_in_place_of_a_deleted_one(pair, window):
    run_night_on_feature(pair, "one", "two")
    git(pair.project, "branch", "-D", "feature")
    window.click_line("touch one", "merge")
    window.press("M")
    reply(window, "feature was deleted here. Press B", "B")
    reply(window, "Merge into which branch?", "Enter")
    window.wait_for_text("It is checked there")
    window.confirm_merge()
    reply(window, "Land the work from atlas on main?", "y")
    until(lambda: pair.list_worktrees() == ["touch-two"])
    assert pair.list_files() == {"one"}

    window.wait_for_text("Landed 1 task")
    window.click_line("touch two", "merge")
    window.press("M")
    window.wait_for_text("feature was deleted here. Press B")
    window.confirm_merge()
    reply(window, "Put the work on a new branch", "B")
    window.wait_for_text("which new branch?")
    window.type("tonight")
    window.press("Enter")
    reply(window, "on the new branch tonight?", "y")
    until(lambda: pair.list_worktrees() == [])
    assert pair.list_files("tonight") == {"draft", "two"}


def test_lines_are_free_while_their_machine_is_removed_and_once_their_copy_is_gone(pair):
    pair.finish_night("one", "two")
    (pair.atlas.folder / "down").touch()
    assert "cannot be reached" in pair.merge("--passed", code=1)
    assert preview_here(pair).count("already started") == 2
    (pair.atlas.folder / "down").unlink()

    assert f"{pair.copy}, of {pair.project}" in pair.run("machine", "remove", "atlas")
    assert "already" not in preview_here(pair)
    assert "atlas" not in pair.run("merge", "--passed", code=1)

    pair.run("machine", "add", "atlas", "--name", "big")
    assert "already started as shop/touch-one@big" in preview_here(pair)
    assert "Landed 1 task from big on main" in pair.run("merge", "shop/touch-one@big", "--commit")

    pair.delete_copy()
    assert "can be planned again" in pair.run("--on", "big", "merge", "--passed", code=1)
    preview = preview_here(pair)
    assert (preview.count("already merged"), preview.count("already started")) == (1, 0)
    assert "big" not in pair.run("merge", "--passed", code=1)


def merge_at_terminal(pair, answers):
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, answers.encode())
        command = [pair.night.machine.commands / "sot-tui", "--on", "atlas", "merge", "--passed"]
        result = preloaded.run(command, cwd=pair.project, stdin=terminal, capture_output=True, text=True, check=False)
    finally:
        os.close(keyboard)
        os.close(terminal)
    return result.stdout + result.stderr


@pytest.mark.guard
def test_copy_without_a_record_is_used_only_with_consent_and_a_moved_project_is_told_the_way_on(pair):
    pair.finish_night("one")
    file = next(pair.night.machine.home.parent.rglob("servers.json"))
    file.unlink()
    assert "offers to use it again" in pair.merge("--passed", code=1)
    assert "Use it again, and send it your main?" in merge_at_terminal(pair, "n\n")
    assert not file.exists()
    merge_at_terminal(pair, "y\nn\n")
    assert json.loads(file.read_text())["links"][0]["branches"] == ["main"]

    old = pair.project
    pair.project = old.rename(old.with_name("store"))
    for selection in ("--passed", "shop/touch-one"):
        assert f"sotd moved {old} {pair.project}" in pair.merge(selection, code=1)
    sotd = pair.night.machine.commands / "sotd"
    preloaded.run([sotd, "stop"], check=True)
    preloaded.run([sotd, "moved", old, pair.project], check=True)
    pair.merge("--passed")
    assert pair.list_files() == {"one"}


@pytest.mark.stress
def test_plan_notices_a_lost_copy_and_a_moved_project_by_itself(pair):
    pair.finish_night("one")
    pair.offer()
    old = pair.project
    pair.project = old.rename(old.with_name("store"))
    assert "sotd moved" in pair.plan(code=1)
    pair.project = pair.project.rename(old)

    pair.delete_copy()
    assert "already" not in preview_here(pair)
    pair.send_project()
    pair.plan()
    until(lambda: pair.there.lines().get("shop/touch-one-2", {}).get("phase") == "to_review")
    pair.merge("shop/touch-one-2", "--commit")
    assert pair.list_files() == {"one"}
