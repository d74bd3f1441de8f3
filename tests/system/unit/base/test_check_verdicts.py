"""A check or a landing that is in doubt is not reported as a plain pass."""

import pytest

from sot_tui.fleet.checks.wording import needs_a_look
from sot_tui.fleet.lifecycle.status import get_task_status, list_passed_tasks
from sot_tui.git.checks.results import BaseTestResult, CheckState, PassEvidence, TurnEnd, WorkDoubts
from sot_tui.git.merges.pending.expectation import LandingForecast, summarize_landing
from tests.planned.stand_ins import NOW, REPOSITORY, make_agent, make_fleet

pytestmark = pytest.mark.guard


@pytest.mark.parametrize(
    ("fields", "has_passed", "is_warning"),
    [
        ({}, True, False),
        ({"turn_end": TurnEnd(has_question=True)}, False, True),
        ({"turn_end": TurnEnd(hanging_command="make")}, False, True),
        ({"doubts": WorkDoubts(lost_tests=("test_tax.py",))}, False, True),
        ({"changed_tests": ("test_tax.py",)}, False, True),
        ({"changed_tests": ("test_tax.py",), "evidence": PassEvidence(base_tests=BaseTestResult())}, True, False),
        ({"evidence": PassEvidence(first_failure="test_tax")}, True, True),
        ({"state": CheckState.FAILED}, False, True),
        ({"state": CheckState.FAILED, "will_retry": True}, False, False),
    ],
)
def test_check_with_a_doubtful_result_is_not_a_plain_pass(fields, has_passed, is_warning):
    fleet = make_fleet(check=fields)
    agent = make_agent(check=fields)
    assert bool(list_passed_tasks(fleet, REPOSITORY, NOW)) is has_passed
    assert needs_a_look(agent.check, get_task_status(fleet, agent, NOW)) is is_warning


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"untried": "git is too old"}, "Conflicts of tax are not known"),
        ({"conflicts": ("a.py",)}, "is left out: tax conflicts"),
        ({"follows": "cart"}, "is left out: tax follows"),
        ({"problem": "it is running"}, "is left out: tax:"),
    ],
)
def test_landing_summary_says_if_a_task_stays_or_was_not_tried(fields, words):
    assert words in summarize_landing({"1": LandingForecast(**fields)}, {"1": "tax"}, "after one check")[-1][1]
