"""Undoing a landing, with `sot-tui merge --undo` and in this process, in real repositories."""

import fcntl
import os
import re
import shutil

import pytest

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.git import checkout, ignored_files, new_worktree, remove_worktree, worktrees
from sot_tui.git.branches import base_branch, stacked
from sot_tui.git.merges import fast_forward, records, uncommitted, undo
from sot_tui.git.working_copy import setup_command
from tests.merges.prepared import build_task, raising
from tests.merges.project import LONG_AGO, land_in_process, plan_task
from tests.support.git_3 import needs_ref_files
from tests.support.sweeps import sweep


def run_undo(project, *words, code=0, **environ):
    return " ".join("".join(project.run("merge", "--undo", *words, code=code, **environ)).split())


@pytest.mark.e2e
def test_repeated_undo_takes_back_each_merge_with_its_worktree_and_keeps_edits(project):
    for name in "abc":
        project.agent(name)
    project.write(project.work, {"one": "staged"})
    project.git("add", "one")
    project.write(project.work, {"one": "edited"})
    before = project.snapshot()[1:], project.git("branch", "-v")
    for name, method in zip("abc", ("--merge", "--squash", "--rebase"), strict=True):
        project.merge(name, method)
    assert "only the last can be undone" in run_undo(project, "@a", code=1)
    assert "Undo the rebase of wt/c into main" in run_undo(project, "@c", "--dry-run")
    for name in "cba":
        assert f"Its branch and {project.tree(name)} are back" in run_undo(project)
    assert (project.snapshot()[1:], project.git("branch", "-v")) == before
    assert "There is no merge to undo" in run_undo(project, code=1)
    assert not project.git("for-each-ref", "refs/sot-tui/merged")
    assert "Removed its worktree and branch" in project.merge("b", "--squash")


@pytest.mark.e2e
def test_undo_is_refused_if_the_merge_was_pushed_built_on_or_edited(project, tmp_path):
    def refused(words):
        before = project.snapshot()
        assert words in run_undo(project, code=1)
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
    assert "Undid the merge of wt/a" in run_undo(project)
    assert project.tip("main") == project.tip("HEAD")
    assert "does not go with --squash" in run_undo(project, "--squash", code=2)


@pytest.mark.guard
def test_undo_is_refused_if_the_landing_was_pushed_or_built_on(project):
    def find_blocker():
        return undo.plan_undo(get_current_comm_home(), str(project.work), []).blocker

    project.agent("a")
    assert (land_in_process(plan_task(project, "a")), find_blocker()) == ([None], "")
    project.git("branch", "feature", "main")
    assert "feature is built on the merge" in find_blocker()
    project.commit("newer")
    assert "main has newer commits" in find_blocker()
    project.git("update-ref", "refs/remotes/origin/main", "main")
    assert "has been pushed to origin/main" in find_blocker()


@pytest.mark.skipif(not os.path.isdir("/proc/self"), reason="the trip wire looks at /proc")
@pytest.mark.e2e
def test_next_undo_repairs_the_files_after_one_is_killed_with_its_git(project):
    project.save(project.work, {"z": "old"})
    project.agent("a", {"one": "new", "z": "new"})
    old = project.tip("main")
    project.merge("a", "--keep")
    project.install_git_triggers()
    assert project.run_and_kill("merge", "--undo", AT_FILE="kill -9 $(ps -o ppid= $PPID) $PPID")
    project.remove_git_locks()
    assert project.git("status", "-s")
    run_undo(project)
    assert (project.tip("main"), project.git("status", "-s")) == (old, "")


@pytest.mark.e2e
def test_undo_description_gives_the_local_time_and_how_to_resume_the_agent(project):
    project.agent("a")
    project.merge("a")
    times = [
        re.search(r"Merged \S+ (\d\d):\d\d by ", run_undo(project, "--dry-run", TZ=tz)) for tz in ("UTC0", "EAT-3")
    ]
    assert (int(times[1][1]) - int(times[0][1])) % 24 == 3
    assert "are back. An ended agent can be resumed from the history" in run_undo(project)


@sweep(method=["--merge", "--squash"], first=["a", "ab"], in_gate=[("--squash", "ab")])
@pytest.mark.e2e
def test_undo_restacks_a_task_and_its_follower_so_that_they_land_as_one(project, method, first):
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
    run_undo(project)
    assert checkout.find_checkout(str(project.tree("b"))).base == "wt/a"
    land("ba")
    assert (project.work / "notes").read_text() == "a\nb\n"
    assert not project.git("branch", "--list", "wt/*")


def record(repo, name="a", **facts):
    """Record the fast-forward of a worktree's branch, as a landing does."""
    tip = repo.head(name)
    origin = f"base=main\nstart={repo.base}\n"
    merge = records.MergeRecord(
        name, "", "the user", "merge", f"wt/{name}", tip, str(repo.tree(name)), "main", repo.base, tip, origin,
        f"refs/heads/wt/{name}",
    ).replace(**facts)  # fmt: skip
    records.add_merge_records(repo.home, str(repo.git_folder), [merge])
    return merge


def land(repo, *, squash=False, **facts):
    new = repo.create_commit("wt/a", "main") if squash else repo.head()
    repo.git("merge", "--ff-only", new)
    return record(repo, new=new, **facts)


def remove(repo, name="a"):
    shutil.rmtree(repo.tree(name))
    shutil.rmtree(repo.git_folder / f"worktrees/alpha-wt-{name}")
    repo.git("update-ref", "-d", f"refs/heads/wt/{name}")


def plan_undo(repo):
    return undo.plan_undo(repo.home, str(repo.main), repo.occupants)


@pytest.mark.guard
def test_undo_restores_a_removed_worktree_and_loses_no_work(repo):
    new = land(repo, squash=True).new
    record(repo, "b")  # was killed before it landed
    remove_worktree.save_commit_as_backup_ref(str(repo.main), remove_worktree.SQUASHED_REFS, "wt/a", repo.head())
    for name in "ab":
        remove(repo, name)
    repo.configure(setup="make")
    repo.write(repo.main, {"one": "mine\n"})
    assert undo.execute_undo(repo.context, plan_undo(repo)).ok
    assert dict(map(str.split, repo.git("for-each-ref", "--format=%(refname) %(objectname)").split("\n"))) == {
        "refs/heads/main": repo.base, "refs/heads/wt/a": repo.head(), f"{undo.UNDONE_REFS}/main/{new}": new,
    }  # fmt: skip
    assert (repo.git("status", "--porcelain"), (repo.a / "a").exists(), len(repo.events)) == (" M one", True, 1)
    for name in (worktrees.ORIGIN_FILE, setup_command.PENDING_FILE):
        assert (repo.git_folder / "worktrees/alpha-wt-a" / name).exists()
    with pytest.raises(RefusedError, match="no merge to undo"):
        plan_undo(repo)


@pytest.mark.parametrize("was_squashed", [False, True])
@pytest.mark.guard
def test_undo_restores_a_task_that_changed_nothing_but_not_one_that_had_landed_before(repo, was_squashed):
    if was_squashed:
        assert repo.land(build_task(repo.planned("b"), "squash", message="Squashed"))[0].ok
    else:
        repo.git("reset", "--hard", "main", at=repo.b)
    before = repo.tip()
    idle = build_task(repo.plan(repo.b, clean=True), clean=True)
    results = repo.land(build_task(repo.replan()), idle)
    assert ([result.ok for result in results], repo.b.exists()) == ([True, True], False)
    assert results[1].commit == ("" if was_squashed else repo.tip())
    result = undo.execute_undo(repo.context, plan_undo(repo))
    assert result.message.startswith("Undid the merge of wt/a: "), result.message
    assert (repo.tip(), repo.b.exists()) == (before, not was_squashed)
    assert bool(repo.git("for-each-ref", f"{remove_worktree.SQUASHED_REFS}/wt/b")) == was_squashed


@pytest.mark.guard
def test_fast_forward_can_be_undone_if_the_last_task_made_the_same_change(repo):
    repo.git("reset", "--hard", repo.create_commit("wt/a", "main", message="The same"), at=repo.b)
    results = repo.land(build_task(repo.planned()), build_task(repo.replan("b")))
    assert ([result.ok for result in results], repo.tip()) == ([True, True], repo.head())
    assert plan_undo(repo).blocker == ""


@pytest.mark.parametrize(("start", "base"), [("", "wt/a"), ("1" * 40, "main")])
@pytest.mark.guard
def test_undo_gives_a_follower_its_base_back_unless_the_name_was_reused(repo, start, base):
    repo.set_origin("b", "wt/a")
    assert repo.land(build_task(repo.planned()))[0].ok
    remove(repo)
    repo.set_origin("b", "main", start, builds_on="wt/c")
    assert undo.execute_undo(repo.context, plan_undo(repo)).ok
    origin = base_branch.read_worktree_origin(repo.planned("b").work_tree.git_folder)
    assert (origin.base, origin.builds_on) == (base, "wt/c")


@pytest.mark.guard
def test_undo_keeps_a_branch_that_reused_the_name_and_keeps_the_saved_commits(repo):
    new = land(repo, squash=True).new
    remove_worktree.save_commit_as_backup_ref(str(repo.main), remove_worktree.SQUASHED_REFS, "wt/a", repo.head())
    repo.git("update-ref", "refs/heads/wt/a", repo.head("b"))
    repo.git("switch", "--detach", repo.base)
    result = undo.execute_undo(repo.context, plan_undo(repo))
    assert f"The undone work is in {undo.UNDONE_REFS}/main/{new}" in result.message
    saved = f"{remove_worktree.SQUASHED_REFS}/wt/a/{repo.head()}"
    assert repo.git("rev-parse", "main", "wt/a", saved).split() == [repo.base, repo.head("b"), repo.head()]


@pytest.mark.parametrize("obstacle", ["not ours", "folder taken", "still registered", "copying fails"])
@pytest.mark.guard
def test_undo_restores_the_branch_and_says_so_if_the_worktree_cannot_come_back(repo, monkeypatch, obstacle):
    land(repo, **{"origin": ""} if obstacle == "not ours" else {})
    if obstacle == "still registered":
        shutil.rmtree(repo.a)
        repo.git("update-ref", "-d", "refs/heads/wt/a")
    else:
        remove(repo)
    if obstacle == "folder taken":
        repo.write(repo.a, {"mine": ""})
    monkeypatch.setattr(ignored_files, "copy_project_files", lambda *_: (".env is unreadable",))
    result = undo.execute_undo(repo.context, plan_undo(repo))
    words = {"still registered": "already registered", "copying fails": "failed: .env is unreadable"}
    assert (result.ok, repo.tip("wt/a"), "failed" in result.message) == (True, repo.head(), obstacle in words)
    assert words.get(obstacle, "Its branch is back") in result.message


@pytest.mark.guard
def test_undo_moves_nothing_if_things_have_changed_since_it_was_shown(repo):
    merge = land(repo)
    shown = plan_undo(repo)
    other = undo.execute_undo(repo.context, shown.replace(landing=(merge.replace(id="earlier"),)))
    assert "another one now" in other.message
    unknown = repo.context.replace(list_occupants=raising(RefusedError("It is not known who is working")))
    assert "not known who" in undo.execute_undo(unknown, shown).message
    repo.write(repo.main, {"a": None, f".git/{fast_forward.JOURNAL_FILE}": f"{repo.head()} {repo.base} 2"})
    repo.git("switch", "--detach", "main", at=repo.b)
    assert f"{repo.b} is built on the merge" in undo.execute_undo(repo.context, shown).message
    assert (repo.tip(), (repo.main / "a").exists()) == (repo.head(), False)


@pytest.mark.guard
@needs_ref_files
def test_undo_is_refused_if_git_cannot_tell_what_a_detached_worktree_is_built_on(repo):
    land(repo)
    (repo.git_folder / "worktrees" / repo.b.name / "HEAD").write_text(f"{'1' * 40}\n")
    with pytest.raises(SotError, match="1111111"):
        plan_undo(repo)


@pytest.mark.guard
def test_undo_first_repairs_and_examines_the_files_of_an_earlier_killed_undo(repo):
    new = repo.commit(repo.main, {"one": "merged\n"})
    record(repo, new=new)
    repo.write(repo.main, {"one": "one\n", f".git/{fast_forward.JOURNAL_FILE}": f"{new} {repo.base} 2"})
    assert undo.execute_undo(repo.context, plan_undo(repo)).ok
    assert (repo.tip(), repo.git("status", "--porcelain")) == (repo.base, "")


@pytest.mark.parametrize("squash", [False, True])
@pytest.mark.guard
def test_pushed_agent_branch_blocks_an_undo_only_if_it_has_a_commit_of_the_merge(repo, squash):
    repo.git("update-ref", "refs/remotes/origin/wt/a", land(repo, squash=squash).new)
    assert ("has been pushed" in plan_undo(repo).blocker) == squash


@pytest.mark.guard
def test_undo_is_refused_if_the_checkout_cannot_be_read(repo, monkeypatch):
    land(repo)
    monkeypatch.setattr(undo.targets, "inspect_target_checkout", raising(PermissionError(13, "Permission denied")))
    with pytest.raises(RefusedError, match="Permission denied"):
        plan_undo(repo)


@pytest.mark.guard
def test_undo_waits_for_a_merge_that_holds_the_lock_and_sees_the_newer_commit(repo):
    def finish_merge(_):
        repo.git("update-ref", "refs/heads/main", repo.create_commit("main", "main"))
        lock.close()

    land(repo)
    repo.home.clock.on_sleep = finish_merge
    with (repo.git_folder / "sot-tui/merge-lock").open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "main has newer commits" in undo.execute_undo(repo.context, plan_undo(repo)).message
