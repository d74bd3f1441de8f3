"""Accepted work can land. If its check shows that it cannot, it needs the user."""

import pytest

from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.git.checks.results import CheckState, WorkDoubts
from sot_tui.git.decisions.values import DecidedWork, Decision
from tests.lifecycle.test_while_checking import PLANNED, read_status
from tests.planned.stand_ins import CHECKING, NOW, STARTED, make_fleet

ACCEPTED = Decision(accepted_version="v1", version="v1", decided_at=NOW, read_at=NOW)


def find_cause(check, decision=None):
    decisions = {"task:tax": decision} if decision else {}
    return read_status(make_fleet(check=check, started_tasks=PLANNED, decisions=decisions)).cause


@pytest.mark.parametrize(
    ("check", "undecided", "accepted"),
    [
        ({"conflicts": ("tax.py",)}, Cause.PASSED, Cause.CONFLICT),
        ({"state": CheckState.NOT_RUN, "branch": ""}, Cause.NOT_CHECKED, Cause.NO_BRANCH),
        ({"doubts": WorkDoubts(unfinished_merge="a merge")}, Cause.UNFINISHED_MERGE, Cause.UNFINISHED_MERGE),
    ],
)
def test_acceptance_settles_no_obstacle(check, undecided, accepted):
    assert (find_cause(check), find_cause(check, ACCEPTED)) == (undecided, accepted)


def test_task_is_accepted_again_after_a_turn_only_once_its_check_has_ended():
    earlier = ACCEPTED.replace(decided_at=STARTED - 1)
    assert (find_cause(CHECKING, earlier), find_cause({}, earlier)) == (Cause.CHECK, Cause.ACCEPTED)
    assert find_cause(CHECKING, ACCEPTED) is Cause.ACCEPTED


def test_follower_of_rejected_work_needs_the_user_and_no_task_may_build_on_it():
    rejection = Decision(rejected_version="v1", work=DecidedWork("shop", "vat", "wt/vat"), followers=("task:tax",))
    status = read_status(make_fleet(started_tasks=PLANNED, decisions={"task:vat": rejection}))
    assert (status.cause, status.is_sound) == (Cause.FOLLOWS_REJECTED, False)
