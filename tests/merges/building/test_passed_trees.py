"""The record of trees that have passed the check, and when a pass stops counting."""

import os
import time

import pytest

from sot_tui.git.merges import passed_trees

pytestmark = pytest.mark.guard


def test_pass_does_not_count_if_it_is_withdrawn_expired_or_for_other_commands(repo):
    plan = repo.planned(check="make")
    for tree in ("old", "withdrawn"):
        passed_trees.record_pass(plan, tree)
    os.utime(old := passed_trees._get_path(plan, "old"), (0, 0))
    passed_trees.record_pass(plan, "new")
    passed_trees.forget_pass(plan, "withdrawn")
    assert [passed_trees.has_passed(plan, tree) for tree in ("new", "withdrawn")] == [True, False]
    others = (repo.planned(check="make all"), repo.planned(check="make", setup="x"), plan.replace(common="/other"))
    assert not any(passed_trees.has_passed(other, "new") for other in others)
    assert not os.path.exists(old)


def test_pass_older_than_a_week_no_longer_counts(repo):
    shown = repo.planned()
    passed_trees.record_pass(shown, "tree")
    assert (passed_trees.has_passed(shown, "tree"), passed_trees.has_passed(shown, "other")) == (True, False)
    os.utime(passed_trees._get_path(shown, "tree"), (0, time.time() - 8 * 86400))
    assert not passed_trees.has_passed(shown, "tree")
