"""A task's phase when its work is elsewhere or in doubt. None may count as landed or passed without proof."""

import pytest

from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.lifecycle.records import MissingFolder
from sot_tui.git.checks.results import CheckState
from sot_tui.git.decisions.values import Decision
from sot_tui.git.merges.pending.offers import Offer, OfferedTask
from sot_tui.git.pulls.values import CLOSED, MERGED, OPEN, PullRequest, PullRequestStatus
from tests.lifecycle.test_while_checking import PLANNED, read_status
from tests.planned.stand_ins import FOLDER, NOW, make_agent, make_fleet

pytestmark = pytest.mark.guard


def read_phase_and_cause(**changes):
    status = read_status(make_fleet(started_tasks=PLANNED, **changes))
    return (status.phase, status.cause) if status else None


@pytest.mark.parametrize(
    ("missing", "expected"),
    [
        (MissingFolder(can_be_restored=True), (Phase.NEEDS_YOU, Cause.NO_FOLDER)),
        (MissingFolder(has_landed=True), (Phase.LANDED, Cause.MERGED)),
        (MissingFolder(), None),
    ],
)
def test_task_without_a_folder_needs_the_user_only_if_it_has_work_to_restore(missing, expected):
    assert read_phase_and_cause(missing_folders={FOLDER: missing}) == expected


@pytest.mark.parametrize(
    ("state", "head", "cause"),
    [
        (OPEN, "c1", Cause.PULL_REQUEST),
        (MERGED, "c1", Cause.MERGED),
        (CLOSED, "c1", Cause.PASSED),
        (MERGED, "older", Cause.PASSED),
    ],
)
def test_work_has_landed_only_if_a_request_for_its_newest_commit_was_merged(state, head, cause):
    request = PullRequestStatus(PullRequest(7, state=state, head=head), local_head="c1")
    _, found = read_phase_and_cause(pull_requests={FOLDER: request})
    assert found is cause


@pytest.mark.parametrize(("folder", "cause"), [(FOLDER, Cause.OFFERED), ("/src/another", Cause.PASSED)])
def test_work_that_the_laptop_has_yet_to_fetch_is_on_its_way(folder, cause):
    offer = Offer("shop", "laptop", "main", "c0", "c1", NOW, (OfferedTask(folder, "wt/tax", "c1"),))
    _, found = read_phase_and_cause(offers={"shop": offer})
    assert found is cause


def test_check_that_also_fails_on_the_base_needs_the_user():
    assert read_phase_and_cause(check={"state": CheckState.BASE_FAILS}) == (Phase.NEEDS_YOU, Cause.BASE_FAILS)


def test_accepted_work_stays_accepted_while_git_has_not_been_read():
    accepted = Decision(accepted_version="v1", version="v1", decided_at=NOW, read_at=NOW)
    decisions = {make_agent(check=None).task_id: accepted}
    assert read_status(make_fleet(check=None, decisions=decisions)).phase is Phase.ACCEPTED
