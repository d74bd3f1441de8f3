"""What was shown and checked is what lands, and an undo takes nothing from others. Real git, in this process."""

import os
import time

import pytest

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.work import new_worktree
from sot_tui.work.merge import fast_forward, landing, passed_trees, undo
from sot_tui.work.merge.context import MergeContext, MergeFailureReason
from sot_tui.work.merge.plan import MergeOptions, plan_merge


def plan(project, name, **options):
    shown = plan_merge(get_current_comm_home(), str(project.tree(name)), [])
    return landing.MergeTask(shown, MergeOptions("merge", clean=False, **options), len(shown.commit_subjects))


def land(*tasks, occupants=()):
    """Return why each task did not land, or None."""
    context = MergeContext(get_current_comm_home(), lambda: occupants, print, lambda _: None)
    return [result.failure for result in landing.land_tasks(context, tasks)]


def test_landing_when_one_fails_its_check_then_it_and_its_follower_stay(project):
    project.git("config", "sot-tui.check", "test ! -e bad")
    project.agent("a")
    project.agent("bad")
    new_worktree.create_worktree(str(project.work), "next", "wt/bad")
    project.commit("next", project.tree("next"))
    tasks = [plan(project, "a"), plan(project, "bad")]
    follower = plan_merge(get_current_comm_home(), str(project.tree("next")), [], into="main")
    failures = land(*tasks, landing.MergeTask(follower, tasks[0].options, 2))
    assert failures == [None, MergeFailureReason.CHECK, MergeFailureReason.BLOCKED]
    assert project.git("ls-files").split() == [".gitignore", "a", "one"]


@pytest.mark.parametrize("branch", ["main", "wt/a"])
def test_landing_when_a_branch_moves_during_the_check_then_nothing_lands(project, branch):
    tree = project.agent("a")
    folder = project.work if branch == "main" else tree
    project.git("config", "sot-tui.check", f"git -C {folder} commit -q --allow-empty -m late")
    failure = MergeFailureReason.TARGET_MOVED if branch == "main" else MergeFailureReason.BRANCH_CHANGED
    assert land(plan(project, "a")) == [failure]
    assert "Write a" not in project.git("log", "--format=%s", "main")


def test_landing_when_a_file_changed_after_it_was_shown_then_it_is_not_committed(project):
    project.write(tree := project.agent("a"), {"loose": "shown\n"})
    task, before = plan(project, "a", commit_message="Rest"), project.refs()
    project.write(tree, {"loose": "not shown\n"})
    assert (land(task), project.refs()) == ([MergeFailureReason.BRANCH_CHANGED], before)


def test_undo_when_the_landing_was_pushed_or_built_on_then_it_is_refused(project):
    def find_blocker():
        return undo.plan_undo(get_current_comm_home(), str(project.work), []).blocker

    project.agent("a")
    assert (land(plan(project, "a")), find_blocker()) == ([None], "")
    project.git("branch", "feature", "main")
    assert "feature is built on the merge" in find_blocker()
    project.commit("newer")
    assert "main has newer commits" in find_blocker()
    project.git("update-ref", "refs/remotes/origin/main", "main")
    assert "has been pushed to origin/main" in find_blocker()


def test_plan_when_the_targets_folder_is_in_use_then_it_says_what_is_in_the_way(project):
    def find_blocker(*occupants):
        return plan_merge(get_current_comm_home(), str(tree), occupants).target_blocker

    tree, agent = project.agent("a", {"one": "theirs\n"}), AgentOrShellInFolder("api", str(project.work))
    assert find_blocker(agent) == ""
    assert "where api is working" in find_blocker(agent._replace(in_turn=True))
    project.write(project.work, {"one": "mine\n"})
    assert "has uncommitted changes to one" in find_blocker()
    project.git("checkout", "one")
    project.save(tree, {"new.o": "theirs\n"})
    project.write(project.work, {"new.o": "mine\n"})
    assert "git would overwrite new.o" in find_blocker()
    project.write(project.work, {".git/MERGE_HEAD": project.tip("wt/a")})
    assert "is under way" in find_blocker()


def test_landing_when_its_command_or_its_commits_are_not_those_shown_then_it_is_refused(project, tmp_path):
    project.agent("a")
    task = plan(project, "a")
    assert land(task._replace(commit_count=0)) == [MergeFailureReason.BRANCH_CHANGED]
    project.git("config", "sot-tui.check", f"touch {tmp_path}/ran")
    assert (land(task), (tmp_path / "ran").exists()) == ([MergeFailureReason.BRANCH_CHANGED], False)


def test_landing_when_a_file_has_conflict_markers_then_it_is_refused(project):
    project.agent("a", {"one": "<<<<<<< HEAD\none\n=======\ntwo\n>>>>>>> main\n"})
    assert land(plan(project, "a")) == [MergeFailureReason.UNFIT]


def test_landing_when_an_agent_has_begun_a_turn_since_the_plan_then_its_files_and_folder_are_left(project):
    tree = project.agent("a")
    working = AgentOrShellInFolder("a", str(tree), in_turn=True)
    project.write(tree, {"loose": "half done\n"})
    assert land(plan(project, "a", commit_message="Rest"), occupants=[working]) == [MergeFailureReason.BRANCH_CHANGED]
    (tree / "loose").unlink()
    task = plan(project, "a")._replace(options=MergeOptions("merge", clean=True))
    assert (land(task, occupants=[working]), tree.exists()) == ([None], True)


def test_pass_when_it_is_older_than_a_week_then_it_no_longer_counts(project):
    project.agent("a")
    shown = plan(project, "a").plan
    passed_trees.record_pass(shown, "tree")
    assert (passed_trees.has_passed(shown, "tree"), passed_trees.has_passed(shown, "other")) == (True, False)
    os.utime(passed_trees._get_path(shown, "tree"), (0, time.time() - 8 * 86400))
    assert not passed_trees.has_passed(shown, "tree")


def test_commit_in_the_main_checkout_when_a_file_is_edited_during_the_check_then_nothing_lands(project, tmp_path):
    project.write(project.work, {"one": "shown\n"})
    (tmp_path / "edit").write_text(f"echo later > {project.work}/one")
    project.git("config", "sot-tui.check", f"sh {tmp_path}/edit")
    shown, before = plan_merge(get_current_comm_home(), str(project.work), [], chosen=["one"]), project.tip("main")
    task = landing.MergeTask(shown, MergeOptions("merge", clean=False, commit_message="Edit"), 0)
    assert (land(task), project.tip("main")) == ([MergeFailureReason.BRANCH_CHANGED], before)


def test_checkout_when_the_disk_is_full_then_its_branch_stays(project, monkeypatch):
    project.agent("a")
    old, new = project.tip("main"), project.tip("wt/a")
    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result((4096, 4096, 1000, 0, 0, 0, 0, 0, 0, 255)))
    with pytest.raises(RefusedError, match="not enough free disk space"):
        fast_forward.fast_forward_checked_out_branch(str(project.work), "main", old, new, "wt/a", ())
    assert project.tip("main") == old
