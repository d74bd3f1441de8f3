"""Worktrees that start from another's checked work, whose files are not committed."""

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git import changes, new_worktree
from sot_tui.git.checks.results import CheckState
from sot_tui.git.conflict_forecast import ConflictForecaster
from tests.merges.queue_driver import enqueue, states, wait_for_batch
from tests.support.sweeps import sweep


def list_changes(tree):
    snapshot = changes.read_git_snapshot(str(tree))
    assert not ConflictForecaster().predict_conflicts([snapshot])[str(tree)].conflicts
    return snapshot.base, [file.path for file in snapshot.files]


@pytest.mark.parametrize(
    ("method", "commits"),
    [
        pytest.param("merge", False, marks=pytest.mark.stress),
        pytest.param("merge", True, marks=pytest.mark.stress),
        ("squash", False),
        pytest.param("rebase", True, marks=pytest.mark.stress),
    ],
)
def test_chain_of_three_shows_own_changes_and_merges_in_one_batch(project, shop, machine, method, commits):
    first = shop.add("a", {"shared": "a\n", "a": "a\n"})
    before = project.tip("wt/a"), project.git("status", "--porcelain", at=first)
    second = shop.add("b", {"shared": "b\n", "b": "b\n"}, after="a")
    if commits:
        project.save(second, {"shared": "b\n", "b": "b\n"})
    third = shop.add("c", {"shared": "c\n"}, after="b")
    assert (project.tip("wt/a"), project.git("status", "--porcelain", at=first)) == before
    assert list_changes(second) == ("wt/a", ["b", "shared"])
    assert list_changes(third) == ("wt/b", ["shared"])
    assert shop.check("c").check.state is CheckState.PASSED
    assert {"a", "b"} <= set(shop.runs()[-1])

    machine.start()
    batch = enqueue(machine, "c", "b", "a", method=method, commit_message="Add the work")
    merges = wait_for_batch(machine, batch)

    assert list(states(merges).items()) == [("a", "merged"), ("b", "merged"), ("c", "merged")], merges
    assert [(project.work / name).read_text() for name in ("a", "b", "shared")] == ["a\n", "b\n", "c\n"]
    assert "sot-tui@localhost" not in project.git("log", "main")
    assert not any(tree.exists() for tree in (first, second, third)), merges
    assert len(shop.runs()) == 3


@sweep(commits=[False, True], in_gate=[(True,)])
def test_follower_does_not_bring_back_what_its_predecessor_changed_later(project, shop, commits):
    first = shop.add("a", {"a": "draft\n", "secret": "x\n"})
    second = shop.add("b", {"b": "b\n"}, after="a")
    assert "built on uncommitted work in wt/a" in project.merge("b", "--commit", "--yes", code=1)
    (first / "secret").unlink()
    (project.save if commits else project.write)(first, {"a": "final\n"})
    assert list_changes(second) == ("wt/a", ["b"])
    assert shop.check("b").check.state is CheckState.PASSED
    project.commit("newer")

    project.merge("a", "--commit", "--yes")
    assert list_changes(second) == ("main", ["b"])
    assert "Removed its worktree" in project.merge("b", "--commit", "--yes")

    assert (project.work / "a").read_text() == "final\n"
    assert "secret" not in project.git("log", "--name-only", "main")


def test_follower_recognises_its_predecessor_when_that_is_merged_in_a_shell(project, shop):
    first = shop.add("a", {"shared": "a\n", "a": "a\n"})
    second = shop.add("b", {"shared": "b\n"}, after="a")
    project.save(first, {"shared": "a\n", "a": "a\n"})
    project.git("merge", "-q", "wt/a")
    assert list_changes(second) == ("main", ["shared"])
    project.merge("b", "--commit", "--yes")
    assert (project.work / "shared").read_text() == "b\n"


@pytest.mark.parametrize(
    "undo",
    [pytest.param(("reset", "-q", "--hard", "HEAD^"), marks=pytest.mark.stress), ("revert", "--no-edit", "HEAD")],
)
def test_follower_does_not_bring_back_landed_work_after_a_reset_or_a_revert(project, shop, undo):
    shop.add("a", {"a": "a\n"})
    second = shop.add("b", {"b": "b\n"}, after="a")
    project.merge("a", "--commit", "--squash", "--yes")
    assert "Left out" not in project.merge("b", "--commit", "--dry-run")
    project.git(*undo)
    assert list_changes(second) == ("main", ["b"])


def test_follower_does_not_land_if_its_predecessor_in_the_batch_fails(project, shop, machine):
    first = shop.add("a", {"a": "a\n"})
    shop.add("b", {"b": "b\n"}, after="a")
    project.write(first, {"broken": "x\n"})
    before = project.tip("main")
    machine.start()
    merges = wait_for_batch(machine, enqueue(machine, "a", "b", commit_message="Add the work"))
    assert (states(merges), project.tip("main")) == ({"a": "failed", "b": "failed"}, before)


def test_follower_of_the_main_checkout_merges_after_its_commit(project, shop):
    project.write(project.work, {"shared": "a\n"})
    new_worktree.create_worktree(str(project.work), "b", "main", stack_on=shop.check("").check.commit)
    project.register_agent("b")
    project.write(project.tree("b"), {"b": "b\n"})
    assert list_changes(project.tree("b")) == ("main", ["b"])
    assert shop.check("").check.state is CheckState.PASSED
    project.save(project.work, {"shared": "edited\n"})
    project.merge("b", "--commit", "--yes")
    assert [(project.work / name).read_text() for name in ("shared", "b")] == ["edited\n", "b\n"]


@pytest.mark.parametrize("commit", ["0" * 40, "--all", "main"])
def test_stacking_on_what_is_no_commit_id_makes_nothing(project, commit):
    with pytest.raises(RefusedError, match="nothing was made"):
        new_worktree.create_worktree(str(project.work), "b", "main", stack_on=commit)
    assert not project.tree("b").exists()
