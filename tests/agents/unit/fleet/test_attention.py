"""Work that has stopped without a question needs the user too."""

import pytest

from sot_tui.fleet.planned.values import PlannedTask
from sot_tui.fleet.status.attention import AttentionReason, collect_attention_items
from sot_tui.fleet.values import Fleet
from sot_tui.github.values import PullRequest, PullRequestStatus
from tests.support.screens.fleets import NOW
from tests.support.screens.scenes import Scene


def list_reasons(fleet):
    return [item.why for item in collect_attention_items(fleet, NOW)]


@pytest.mark.parametrize(("activity", "reasons"), [("x", [AttentionReason.CRASHED]), ("-", [])])
def test_agent_when_it_has_ended_then_only_a_crash_needs_the_user(activity, reasons):
    assert list_reasons(Scene({"api": activity}).fleet) == reasons


@pytest.mark.parametrize(("stuck_line", "reasons"), [("api-box", [AttentionReason.UNDELIVERED]), ("", [])])
def test_queue_when_it_is_paused_then_only_a_failed_delivery_needs_the_user(stuck_line, reasons):
    scene = Scene({"api": "o"})
    scene.queue("api", "Go on", paused="it was paused", stuck_line=stuck_line)
    assert list_reasons(scene.fleet) == reasons


@pytest.mark.parametrize(("held_since", "reasons"), [(NOW - 60, [AttentionReason.HELD]), (0.0, [])])
def test_task_when_it_waits_then_only_one_that_cannot_start_needs_the_user(held_since, reasons):
    task = PlannedTask("task:a", "Fix it", "/shop", "/shop", "/wt", "a", "claude", held_since=held_since)
    assert list_reasons(Fleet(planned={task.id: task})) == reasons


@pytest.mark.parametrize(("handled", "reasons"), [((), [AttentionReason.FEEDBACK]), (("ci",), [])])
def test_pull_request_when_its_check_fails_then_it_needs_the_user_until_that_is_handled(handled, reasons):
    fleet = Scene({"api": "o"}).fleet
    status = PullRequestStatus(PullRequest(7, failed=("test",), feedback=("ci",), handled=handled))
    assert list_reasons(fleet._replace(pull_requests={fleet.rows["api"].root: status})) == reasons
