"""A worktree's base, after everything that people do to branches."""

import pytest

from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.git import new_worktree
from sot_tui.git.branches import base_branch, refs, stacked
from sot_tui.git.runner import GitReader
from sot_tui.git.worktrees import ORIGIN_FILE, WorktreeOrigin
from tests.merges.prepared import repo
from tests.support.git_3 import needs_ref_files

__all__ = ["repo"]

A = "worktrees/shop-wt-a"
B = "worktrees/shop-wt-b"


def make(shop, name, base=""):
    new_worktree.create_worktree(str(shop.top), name, base)
    shop.sh(f"save {name} 1", f"worktrees/shop-wt-{name}")


@pytest.mark.parametrize(
    ("later", "base", "notes"),
    [
        ("git switch -qc experiment", "v2", ()),
        ("git branch -m v2 v3; git branch -m v3 v4; git branch -c v4 copy", "v4", ()),
        ("git branch -m wt/a feature", "v2", ()),
        ("git merge -q v2", "v2", ()),
        ("git switch -qc experiment v2; git branch -D v2", "main", ("base v2 is gone",)),
    ],
)
@pytest.mark.slow
def test_recorded_base_is_followed_when_branches_change(shop, later, base, notes):
    shop.sh("git switch -qc v2; save v2 1; git switch -q main")
    make(shop, "a", "v2")
    shop.sh(later)
    assert (shop.checkout(A).base, shop.checkout(A).notes) == (base, notes)


@pytest.mark.parametrize(
    ("made", "base"),
    [
        ("git worktree add -b fix ../fix main", "main"),
        ("git worktree add -b fix ../fix", "main"),
        ("git worktree add -b fix ../fix v2", "v2"),
        ("git worktree add -b fix ../fix origin/v2", "v2"),
        ("git worktree add -b fix ../fix origin/main", "main"),
        ("git switch v2; git worktree add -b fix ../fix", "v2"),
        ("git worktree add -b fix ../fix v2; git branch -m v2 v3", "v3"),
        ("git worktree add -b fix ../fix; git reflog expire --expire=now --all", "main"),
        ("git switch v2; git worktree add -b fix ../fix $(git rev-parse origin/main)^{commit}", "main"),
        ("git switch v2; git worktree add -b fix ../fix $(git rev-parse HEAD)^{commit}", "v2"),
        ("git switch v2; git worktree add -b fix ../fix; git switch main; git branch -m v2 v3", "v3"),
        ("git worktree add --detach ../fix", "main"),
        ("git push origin main:fix; git worktree add ../fix fix", "main"),
        ("git switch v2; git worktree add ../fix main", ""),
    ],
)
@pytest.mark.slow
def test_base_of_a_hand_made_worktree_stays_when_the_main_checkout_switches(shop, made, base):
    shop.sh("git switch -qc v2; save v2 1; git switch -q main")
    shop.add_origin()
    shop.sh(f"{made}; git switch -qc experiment; save try 1")
    shop.sh("save fix 1", "fix")
    assert shop.checkout("fix").base == base


@pytest.mark.parametrize("land", ["git merge -q wt/a", "squash wt/a"])
@pytest.mark.slow
def test_stacked_worktree_moves_down_when_its_parent_lands_and_back_on_undo(shop, land):
    shop.sh("git switch -qc v2")
    make(shop, "a")
    make(shop, "b", "wt/a")
    assert shop.checkout(B).base == "wt/a"
    shop.sh(land)
    shop.sh("save more 1", A)
    assert shop.checkout(B).base == "v2"
    shop.sh("git reset -q --hard main")
    assert shop.checkout(B).base == "wt/a"
    shop.sh(f"git switch -q main; git worktree remove ../{A}; git branch -D wt/a")
    assert shop.checkout(B).base == "v2"


@pytest.mark.slow
def test_stacked_worktree_stays_if_its_parent_has_no_work_yet(shop):
    new_worktree.create_worktree(str(shop.top), "a")
    make(shop, "b", "wt/a")
    shop.sh("save other 1")
    assert shop.checkout(B).base == "wt/a"


def find_base(repo, origin, branch="wt/b", head=""):
    finder = base_branch.BaseBranchFinder(GitReader(str(repo.main)), str(repo.git_folder))
    return finder.find_base(branch, head or repo.tip(branch), origin)


@pytest.mark.guard
def test_base_task_is_skipped_only_after_its_work_has_landed(repo):
    head = repo.create_commit("wt/b", "wt/a")
    on_a = WorktreeOrigin("wt/a", repo.head())
    origins = (on_a, WorktreeOrigin("main", repo.base, builds_on="wt/a"))
    assert [find_base(repo, origin, head=head).name for origin in origins] == ["wt/a"] * 2
    assert find_base(repo, on_a, head=repo.head("b")).name == "wt/a"  # it started before that had any work
    repo.git("update-ref", "refs/heads/main", "wt/a")
    assert [find_base(repo, origin, head=head).name for origin in origins] == ["main"] * 2
    repo.git("branch", "--move", "wt/a", "release/2")
    assert find_base(repo, on_a, head=head).name == "release/2"


@pytest.mark.guard
def test_base_search_ends_if_two_tasks_are_based_on_each_other(repo):
    repo.set_origin("a", "wt/b")
    repo.set_origin("b", "wt/a")
    assert find_base(repo, WorktreeOrigin("wt/a", repo.base), head=repo.head("b")).name == "wt/a"


@pytest.mark.guard
def test_commit_that_the_base_has_dropped_is_not_work_of_the_follower(repo):
    repo.git("reset", "--hard", "wt/a", at=repo.b)
    own = repo.commit(repo.b, {"own": ""})
    for commit in (own, repo.base):  # a merge of the follower, which is undone together with the base's commit
        repo.git("update-ref", "refs/heads/wt/a", commit)
    assert find_base(repo, WorktreeOrigin("wt/a", repo.head()), head=own).dropped == (repo.head(),)


@pytest.mark.guard
@needs_ref_files
def test_base_from_the_reflog_is_never_a_tag_an_option_or_an_unrelated_branch(repo):
    repo.git("tag", "v1")
    finder = base_branch.BaseBranchFinder(GitReader(str(repo.main)), str(repo.git_folder))
    for source, parent in (("main", "main"), ("v1", ""), ("--all", ""), (repo.head("b"), "")):
        entry = f"{'0' * 40} {repo.head('b')} a <a@b> 1700000000 +0000\tbranch: Created from {source}\n"
        repo.write(repo.git_folder, {"logs/refs/heads/wt/b": entry})
        assert finder._find_parent_branch_in_reflog("wt/b") == parent
    repo.git("switch", "-c", "topic")
    assert find_base(repo, None, "main").name == ""


@pytest.mark.guard
def test_unreadable_origin_is_not_treated_as_missing(tmp_path):
    (tmp_path / ORIGIN_FILE).mkdir()
    with pytest.raises(UnreadableError):
        base_branch.read_worktree_origin(str(tmp_path))


@pytest.mark.guard
def test_branch_with_a_similar_name_does_not_stand_in_for_a_ref(repo):
    reader = GitReader(str(repo.main))
    repo.configure('remote "origin"', url="none", fetch="+refs/heads/*:refs/remotes/origin/*")
    repo.configure('branch "wt/a"', remote="origin", merge="refs/heads/main")
    repo.git("update-ref", "refs/remotes/origin/main", "main")
    assert refs.read_branch_refs(reader, "wt/a").remotes == {}
    repo.git("branch", "master/old")
    assert refs.find_default_branch(reader) == "main"
    repo.git("branch", "--move", "master/old", "master")
    assert refs.find_default_branch(reader) == ""
    repo.git("branch", "--copy", "master", "copy")
    assert refs.find_name_after_branch_rename(reader, "master/old") == "master"


@pytest.mark.guard
def test_snapshot_that_a_task_starts_from_is_replaced_only_by_a_full_merge_of_its_owner(repo):
    top = str(repo.main)
    other_tree = repo.tip(repo.commit(repo.b, {"x\x1b": ""}, "Odd name") + "^{tree}")
    for branch, commit in (("wt/a", "main"), ("wt/a", "1" * 40), ("wt/gone", repo.head())):
        with pytest.raises(RefusedError, match="nothing was made"):
            stacked.prepare_stacking(top, branch, commit)
    snapshot, on_branch = (stacked.create_snapshot(top, head, other_tree) for head in (repo.head(), repo.base))
    of_earlier_branch = stacked.create_snapshot(top, repo.head("b"), other_tree)
    assert "\x1b" not in repo.git("log", "-1", "--format=%s", snapshot)
    repo.git("update-ref", "refs/heads/wt/a", on_branch)
    for commit in (snapshot, on_branch, of_earlier_branch, repo.head("b")):
        stacked.prepare_stacking(top, "wt/a", commit)
    assert set(stacked.read_records(GitReader(top)).owners) == {snapshot, of_earlier_branch}
    assert stacked.list_superseded_snapshots(top, "wt/a", ()) == [snapshot]
    assert stacked.list_superseded_snapshots(top, "wt/a", ["b"]) == []
    assert stacked.list_superseded_snapshots(top, "wt/b", ()) == []
