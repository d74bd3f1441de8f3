"""`worktree-clean`, `worktree-new` and `merge` after an undone merge, a landed parent, or a kill halfway."""

import fcntl
import shutil
import subprocess

import pytest

from tests.merges.conftest import box, project
from tests.support.machine import AgentInRow, machine
from tests.support.polling import until
from tests.support.sweeps import sweep

__all__ = ["box", "machine", "project"]
pytestmark = pytest.mark.e2e


def wait_for_journal(project, name):
    with (project.work / ".git/sot-tui-unfinished" / name).open() as journal:
        fcntl.flock(journal, fcntl.LOCK_EX)


def kill_removal(project, damage):
    """Merge @a, and kill sot-tui and its git after `damage` has been done in the worktree."""
    script = f'case "$*" in *"worktree remove"*) cd {project.tree("a")}; {damage}; kill -9 $PPID; exit 1;; esac'
    assert project.box.run("merge", "@a", "--yes", env={**project.box.env, "PATH": project.wrap_git(script)})[0]
    wait_for_journal(project, "a")


def is_gone(project):
    return not project.tree("a").exists() and "wt/a" not in project.refs() and "wt-a" not in project.refs()


@pytest.fixture
def built(project):
    """@a has one commit, and ignored build output that may be deleted."""
    project.git("config", "sot-tui.made", "build.o")
    project.write(project.agent("a"), {"build.o/x": "generated"})
    return project


@sweep(
    undo=["reset --hard HEAD~", "revert --no-edit HEAD"],
    method=["--squash", "--merge"],
    in_gate=[("reset --hard HEAD~", "--squash"), ("revert --no-edit HEAD", "--merge")],
)
def test_clean_keeps_a_worktree_whose_merge_was_undone(project, method, undo):
    tree = project.agent("a")
    project.merge("a", method, "--keep", "--yes")
    assert project.status()["a"]["merged"]
    project.git(*undo.split())
    assert (project.run("worktree-clean")[0].startswith("kept"), project.status()["a"]["merged"]) == (True, False)
    assert tree.exists()


def test_status_does_not_call_a_worktree_without_commits_merged(project):
    def status():
        return project.run("worktree-status")[0].splitlines()[1].strip(), project.status()["a"]["has_commits"]

    project.run("worktree-new", "a", "--no-row")
    tree = project.tree("a")
    project.write(tree, {"notes": "x"})
    assert status() == ("1 untracked, no commits", False)
    project.commit("theirs")
    project.git("merge", "-q", "main", at=tree)
    assert status() == ("1 untracked, no commits", False)
    project.save(tree, {"notes": "y"})
    project.git("merge", "-q", "wt/a")
    assert status() == ("clean, merged into main", True)
    project.git("reflog", "expire", "--expire=all", "wt/a")
    assert status() == ("clean, no commits that main lacks", None)


def test_clean_removes_a_worktree_squashed_elsewhere_and_renamed_but_saves_its_commits(project):
    project.agent("a")
    tip = project.tip("wt/a")
    project.git("merge", "--squash", "wt/a")
    project.git("commit", "-qm", "Add a (#1)")
    project.save(project.work, {"a": "edited since"})
    project.git("config", "branch.wt/a.remote", "origin")
    project.git("branch", "-m", "wt/a", "feature")
    assert project.run("worktree-clean")[0].startswith("removed")
    assert project.tip(f"refs/sot-tui/merged/feature/{tip}") == tip
    assert "branch." not in project.git("config", "--list", "--local")


@sweep(method=["--squash", "--merge", "--rebase"], in_gate=[("--squash",)])
def test_landed_parent_is_removed_and_its_child_lands_on_main_alone(project, method):
    project.agent("a")
    project.run("worktree-new", "b", "--base", "wt/a", "--no-row")
    project.register_agent("b", last_seen="2001-01-01T00:00:00Z")
    project.save(project.tree("b"), {"a": "changed by b"})
    project.commit("other")
    assert "Removed its worktree" in project.merge("a", method, "--yes")
    project.agent("a", {"again": "the name is used again"})
    said = project.merge("b", method, "--yes")
    assert all(words in said for words in ("wt/b", " main", "1 commit", "Removed its worktree")), said
    assert (project.work / "a").read_text() == "changed by b"


@sweep(damage=[":", "rm one .gitignore"], in_gate=[("rm one .gitignore",)])
def test_merging_again_finishes_a_killed_removal(built, damage):
    kill_removal(built, damage)
    merged = built.tip("main")
    assert "removal not finished" in built.run("changes", "@a")[0]
    assert "not committed" not in built.merge("a", "--yes")
    assert (is_gone(built), built.tip("main")) == (True, merged)


@sweep(
    damage=["rm one", "rm one .git", "rm -r $PWD", "rm -r $PWD $(cut -c9- .git)"],
    in_gate=[("rm one .git",), ("rm -r $PWD $(cut -c9- .git)",)],
)
def test_clean_finishes_a_killed_removal(built, damage):
    kill_removal(built, damage)
    assert "removal not finished" in built.box.run("changes", "@a", "--json")[1].decode()
    assert built.run("worktree-clean", "--dry-run")[0].startswith("would remove what an interrupted removal left")
    built.run("worktree-clean", "a")
    assert is_gone(built)


@sweep(name=["a", "notes", "secret.o"], in_gate=[("secret.o",)])
def test_file_written_after_a_killed_removal_stays(built, name):
    kill_removal(built, "rm one .git")
    built.write(built.tree("a"), {name: "mine"})
    assert f"exist only there: {name}" in built.run("worktree-clean", "a", code=1)[0]
    assert f"exist only there: {name}" in built.run("worktree-new", "a", code=1)[1]
    assert (built.tree("a") / name).read_text() == "mine"


def test_branch_stays_if_the_merge_is_undone_after_a_killed_removal(built):
    tip = built.tip("wt/a")
    kill_removal(built, "rm one")
    built.git("reset", "--hard", "HEAD~")
    assert "its merge has been undone since" in built.run("worktree-clean")[0]
    assert built.tip("wt/a") == tip


@pytest.mark.parametrize("retry", ["worktree-new", "worktree-clean"])
def test_next_command_clears_away_a_creation_that_was_killed_halfway(project, retry):
    project.save(project.work, {".gitattributes": "z filter=wire\n", "z": "z"})
    project.git("config", "filter.wire.smudge", '[ -z "$VICTIM" ] || kill -9 $VICTIM 0; cat')
    path = project.write_program("git", f'VICTIM=$PPID exec {shutil.which("git")} "$@"')
    assert project.box.run("worktree-new", "a", "--no-row", env={**project.box.env, "PATH": path})[0]
    wait_for_journal(project, "a")
    assert (project.tree("a") / "one").exists()
    assert "its creation is not finished" in project.run("worktree-status")[0]
    project.run(retry, "a")
    assert is_gone(project) if retry == "worktree-clean" else project.status()["a"]["changed"] == 0


@pytest.fixture
def ended_agents_worktree(machine):
    """A worktree whose agent has just been ended, so that its last heartbeat is recent."""
    commit = "git -c user.name=A -c user.email=a@example.com commit -q --allow-empty -m start"
    subprocess.run(commit.split(), cwd=machine.project, check=True)
    machine.write(".local/bin/claude", "#!/bin/sh\nexec cat").chmod(0o700)
    machine.start()
    created = machine.run_engine_command(
        "create_row", label="", root=str(machine.project), agent="claude", worktree="x"
    )
    until(lambda: machine.entry("Api-wt-x-box").get("last_seen"))
    assert "is running there" in machine.run("worktree-clean")
    assert machine.run_engine_command("end_row", row=created["row"], remove=False)["good"]
    AgentInRow(machine, created["row"]).wait_for_state("ended")
    return machine.folder / "worktrees/Api-wt-x"


def test_clean_does_not_count_an_agent_that_has_just_ended_as_running(machine, ended_agents_worktree):
    assert "(offline)" in machine.run("worktree-status")
    machine.run("worktree-clean", "x")
    assert not ended_agents_worktree.exists()
