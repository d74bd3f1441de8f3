"""`sot-tui merge --undo`, in real repositories."""

import os
import re

import pytest

from sot_tui.work import checkout, new_worktree
from sot_tui.work.branches import stacked
from sot_tui.work.merge import uncommitted
from tests.merging.project import LONG_AGO

pytestmark = pytest.mark.e2e


def undo(project, *words, code=0, **environ):
    return " ".join("".join(project.run("merge", "--undo", *words, code=code, **environ)).split())


def test_undo_when_repeated_then_each_merge_is_taken_back_with_its_worktree_and_edits_stay(project):
    for name in "abc":
        project.agent(name)
    project.write(project.work, {"one": "staged"})
    project.git("add", "one")
    project.write(project.work, {"one": "edited"})
    before = project.snapshot()[1:], project.git("branch", "-v")
    for name, method in zip("abc", ("--merge", "--squash", "--rebase"), strict=True):
        project.merge(name, method)
    assert "only the last can be undone" in undo(project, "@a", code=1)
    assert "Undo the rebase of wt/c into main" in undo(project, "@c", "--dry-run")
    for name in "cba":
        assert f"Its branch and {project.tree(name)} are back" in undo(project)
    assert (project.snapshot()[1:], project.git("branch", "-v")) == before
    assert "There is no merge to undo" in undo(project, code=1)
    assert not project.git("for-each-ref", "refs/sot-tui/merged")
    assert "Removed its worktree and branch" in project.merge("b", "--squash")


def test_undo_when_the_merge_is_pushed_built_on_or_edited_then_it_is_refused(project, tmp_path):
    def refused(words):
        before = project.snapshot()
        assert words in undo(project, code=1)
        assert project.snapshot() == before

    project.git("clone", "-q", "--bare", ".", str(tmp_path))
    project.git("remote", "add", "origin", str(tmp_path))
    project.agent("a")
    project.merge("a", "--keep")
    project.git("push", "-q", "origin", "wt/a", "main")
    refused("has been pushed to origin/main")
    project.git("update-ref", "-d", "refs/remotes/origin/main")
    project.git("branch", "next")
    refused("next is built on the merge of wt/a")
    project.git("branch", "-d", "next")
    project.commit("later")
    refused("main has newer commits")
    project.git("reset", "--hard", "HEAD~")
    project.write(project.work, {"a": "edited"})
    refused("uncommitted changes to a")
    project.git("restore", "a")
    project.git("switch", "-q", "--detach", "HEAD~")
    assert "Undid the merge of wt/a" in undo(project)
    assert project.tip("main") == project.tip("HEAD")
    assert "does not go with --squash" in undo(project, "--squash", code=2)


@pytest.mark.skipif(not os.path.isdir("/proc/self"), reason="the trip wire looks at /proc")
def test_undo_when_killed_with_its_git_then_the_next_one_repairs_the_files(project):
    project.save(project.work, {"z": "old"})
    project.agent("a", {"one": "new", "z": "new"})
    old = project.tip("main")
    project.merge("a", "--keep")
    project.install_git_triggers()
    assert project.run_and_kill("merge", "--undo", AT_FILE="kill -9 $(ps -o ppid= $PPID) $PPID")
    project.remove_git_locks()
    assert project.git("status", "-s")
    undo(project)
    assert (project.tip("main"), project.git("status", "-s")) == (old, "")


def test_undo_when_described_then_the_time_is_local_and_it_says_how_to_resume_the_agent(project):
    project.agent("a")
    project.merge("a")
    times = [re.search(r"Merged \S+ (\d\d):\d\d by ", undo(project, "--dry-run", TZ=tz)) for tz in ("UTC0", "EAT-3")]
    assert (int(times[1][1]) - int(times[0][1])) % 24 == 3
    assert "are back. An ended agent can be resumed from the history" in undo(project)


@pytest.mark.parametrize("method", ["--merge", "--squash"])
@pytest.mark.parametrize("first", ["a", "ab"])
def test_undo_when_a_task_had_a_follower_then_they_are_a_stack_again_and_land_as_one(project, method, first):
    def land(names):
        for name in names:
            project.register_agent(name, last_seen=LONG_AGO)
        project.merge(names[0], *(f"@{name}" for name in names[1:]), method, "--commit", "--yes")

    project.write(parent := project.agent("a"), {"notes": "a\n"})
    snapshot = stacked.create_snapshot(str(parent), project.tip("wt/a"), uncommitted.write_tree(str(parent), ["notes"]))
    new_worktree.create_worktree(str(project.work), "b", "wt/a", stack_on=snapshot)
    project.write(project.tree("b"), {"notes": "a\nb\n"})
    land(first)
    assert not parent.exists()
    undo(project)
    assert checkout.find_checkout(str(project.tree("b"))).base == "wt/a"
    land("ba")
    assert (project.work / "notes").read_text() == "a\nb\n"
    assert not project.git("branch", "--list", "wt/*")
