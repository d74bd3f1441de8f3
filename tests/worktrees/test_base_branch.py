"""A worktree's base, after everything that people do to branches."""

import pytest

from sot_tui.work import new_worktree

A, B = "worktrees/shop-wt-a", "worktrees/shop-wt-b"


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
def test_recorded_base_when_branches_change_then_it_is_followed(shop, later, base, notes):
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
def test_hand_made_worktree_when_the_main_checkout_switches_then_its_base_stays(shop, made, base):
    shop.sh("git switch -qc v2; save v2 1; git switch -q main")
    shop.add_origin()
    shop.sh(f"{made}; git switch -qc experiment; save try 1")
    shop.sh("save fix 1", "fix")
    assert shop.checkout("fix").base == base


@pytest.mark.parametrize("land", ["git merge -q wt/a", "squash wt/a"])
@pytest.mark.slow
def test_stacked_worktree_when_its_parent_lands_then_it_moves_down_and_back_if_that_is_undone(shop, land):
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
def test_stacked_worktree_when_its_parent_has_no_work_yet_then_it_stays(shop):
    new_worktree.create_worktree(str(shop.top), "a")
    make(shop, "b", "wt/a")
    shop.sh("save other 1")
    assert shop.checkout(B).base == "wt/a"
