"""Each finished turn's work has a ref until it lands, and a deleted folder can be brought back."""

import shutil

import pytest

from sot_tui.git.outcomes import recording
from tests.merges.project import files_in
from tests.outcomes.history import end_turn, finish_task, list_turn_refs, plan_task, read_plan, read_week
from tests.support.sweeps import sweep

pytestmark = pytest.mark.usefixtures("forked_subprocesses")


def delete_folder(project, name, *tidying):
    shutil.rmtree(project.tree(name))
    for command in (*tidying, "reflog expire --expire=now --all", "gc -q --prune=now"):
        project.git(*command.split())


@pytest.mark.guard
def test_each_turn_gets_a_ref_without_touching_the_branch_the_index_or_ignored_files(project):
    folder = plan_task(project, "a")
    project.write(folder, {"staged": "first\n", "secret.o": "ignored\n"})
    project.git("add", "staged", at=folder)
    project.write(folder, {"staged": "second\n"})
    before = (project.tip("wt/a"), project.git("ls-files", "--stage", at=folder), files_in(folder))
    end_turn(project, "a")
    end_turn(project, "a")
    assert (project.tip("wt/a"), project.git("ls-files", "--stage", at=folder), files_in(folder)) == before

    project.write(folder, {"staged": "third\n"})
    end_turn(project, "a")
    first, second = list_turn_refs(project)
    assert [project.git("show", f"{commit}:staged") for commit in (first, second)] == ["second\n", "third\n"]
    assert "secret.o" not in project.git("ls-tree", second)


@sweep(
    tidying=[(), ("worktree prune",), ("worktree prune", "branch -D wt/a")],
    in_gate=[(("worktree prune", "branch -D wt/a"),)],
)
def test_deleted_folder_comes_back_with_its_commits_and_uncommitted_files(project, tidying):
    folder = finish_task(project, "a", commits=True)
    project.write(folder, {"draft/new": "new\n"})
    (folder / "one").unlink()
    end_turn(project, "a")
    before = (project.tip("wt/a"), project.git("status", "--porcelain", at=folder), files_in(folder))
    delete_folder(project, "a", *tidying)

    assert read_plan(project, "a") == "started"
    assert "sot-tui worktree-new a --restore" in project.merge("a", "--commit", code=1)
    assert "sot-tui worktree-new a --restore" in project.run("worktree-clean", "a", code=1)[0]
    assert "sot-tui worktree-new a --restore" in project.box.run("doctor")[1].decode()
    project.run("worktree-new", "a", "--restore")
    assert (project.tip("wt/a"), project.git("status", "--porcelain", at=folder), files_in(folder)) == before

    project.merge("a", "--commit")
    assert (read_plan(project, "a"), read_week(), list_turn_refs(project)) == ("merged", [("A", "landed")], [])


def test_restore_keeps_what_the_user_committed_after_the_last_turn(project):
    folder = finish_task(project, "a")
    project.save(folder, {"mine": "mine\n"})
    delete_folder(project, "a")
    project.run("worktree-new", "a", "--restore")
    assert project.git("status", "--porcelain", at=folder) == "?? a\n"
    assert (folder / "mine").exists()


@pytest.mark.guard
@pytest.mark.parametrize("has_landed", [False, True])
def test_folder_that_is_half_deleted_between_turns_is_not_taken_for_the_tasks_work(project, has_landed):
    folder = finish_task(project, "a")
    if has_landed:
        project.merge("a", "--commit", "--keep")
    before = (read_week(), list_turn_refs(project))
    for name in ("a", "one"):
        (folder / name).unlink()
    recording.record_work(str(folder))
    assert (read_week(), list_turn_refs(project)) == before


def test_restore_overwrites_nothing_that_has_taken_the_folders_place(project):
    folder = finish_task(project, "a")
    delete_folder(project, "a")
    project.write(folder, {"notes": "mine\n"})
    assert "move that away first" in project.run("worktree-new", "a", "--restore", code=1)[1]
    assert files_in(folder) == {folder / "notes": b"mine\n"}


@pytest.mark.as_user
@pytest.mark.parametrize("tidying", [(), ("worktree prune",), ("worktree prune", "branch -D wt/a")])
def test_discarding_a_task_without_a_folder_saves_its_uncommitted_work(project, tidying):
    folder = finish_task(project, "a")
    delete_folder(project, "a", *tidying)
    project.run("worktree-clean", "--discard", "a")
    assert (read_plan(project, "a"), read_week(), list_turn_refs(project)) == (None, [("A", "removed")], [])

    project.git("gc", "-q", "--prune=now")
    assert "These can be restored: a" in project.run("worktree-new", "typo", "--restore", code=1)[1]
    project.run("worktree-new", "a", "--restore")
    assert project.git("status", "--porcelain", at=folder) == "?? a\n"
    assert (read_plan(project, "a"), read_week()) == ("started", [("A", "open")])


def test_files_that_a_landing_leaves_out_stay_under_a_ref(project):
    folder = finish_task(project, "a", commits=True)
    project.write(folder, {"rest": "rest\n"})
    end_turn(project, "a")
    project.merge("a")
    (kept,) = list_turn_refs(project)
    assert project.git("show", f"{kept}:rest") == "rest\n"
    assert [outcome for _, outcome in read_week()] == ["landed", "open"]


def test_amended_commit_outlasts_the_refs_of_its_turns(project):
    folder = finish_task(project, "a", commits=True)
    amended = project.tip("wt/a")
    project.git("commit", "-q", "--amend", "-m", "Better", at=folder)
    project.git("merge", "-q", "wt/a")
    project.git("update-ref", "refs/sot-tui/turns/other/1", amended)  # it may be deleted at any time
    project.run("worktree-clean", "a")
    assert project.git("for-each-ref", "--contains", amended, "refs/sot-tui/reflog")
