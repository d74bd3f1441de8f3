"""When a result stops counting, and when a failure goes back to its agent, without a service."""

import pytest

from sot_tui.base.git.check import CheckState, WorkCheck
from sot_tui.engine.checks.lapses import LapseDetector
from sot_tui.engine.checks.store import CheckRecord
from sot_tui.engine.checks.tries import decide_next_try
from sot_tui.work.checks.values import CheckDetails


def test_pass_when_its_files_or_its_base_change_then_it_is_checked_again(project, shop):
    def examine():
        return LapseDetector().examine([record], (), 0.0)[0].check.state

    tree = shop.add("a", {"x": "x\n"})
    record = CheckRecord("a", str(tree), *shop.check("a"))
    assert examine() is CheckState.PASSED
    project.write(tree, {"y": "y\n"})
    assert examine() is CheckState.CHECKING
    (tree / "y").unlink()
    project.commit("newer")
    assert examine() is CheckState.CHECKING


@pytest.mark.parametrize(
    ("state", "attempt", "tried", "will_retry"),
    [
        (CheckState.FAILED, 2, ("earlier",), True),
        (CheckState.FAILED, 3, (), False),
        (CheckState.FAILED, 2, ("tree",), False),
        (CheckState.BASE_FAILS, 1, (), False),
        (CheckState.PASSED, 1, (), False),
    ],
)
def test_work_goes_back_only_for_a_new_failure_of_its_own_with_tries_left(state, attempt, tried, will_retry):
    check = WorkCheck(state, tries=3, attempt=attempt, has_tries_left=True)
    record = CheckRecord("a", "/a", check, CheckDetails(work_tree="tree"), tried=tried)
    assert decide_next_try(record).check.will_retry is will_retry
