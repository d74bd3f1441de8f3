"""When the agent that proposed a list is told its outcome."""

from sot_tui.fleet.planned.conditions import AT, StartCondition
from sot_tui.fleet.planned.proposal_outcomes import describe_outcome
from sot_tui.fleet.planned.proposals import Proposal, ProposedTask
from sot_tui.git.checks.results import CheckState, TurnEnd
from tests.lifecycle.test_waits import FOLLOWS, make_night, plan
from tests.planned.stand_ins import NOW, REPOSITORY

TASKS = (ProposedTask("task:tax", "shop/tax"), ProposedTask("task:c", "shop/c"))
PROPOSAL = Proposal("1", "shop-box", REPOSITORY, "- tax\n- c\n", NOW, tasks=TASKS)


def describe_failure_with_second_task(when):
    fleet = make_night(check={"state": CheckState.FAILED}, **plan(when=when))
    return describe_outcome(fleet, PROPOSAL, NOW + 60)


def test_outcome_is_due_when_a_failure_holds_the_follower():
    _, failure, follower, _ = describe_failure_with_second_task(FOLLOWS).splitlines()
    assert (failure, follower) == ("- tax failed its check", "- shop/c has not started")


def describe_task_that_answered(answer):
    check = {"state": CheckState.PASSED, "turn_end": TurnEnd(answer=answer)}
    return describe_outcome(make_night(check=check), PROPOSAL, NOW + 60)


def test_outcome_quotes_a_short_answer_whole():
    outcome = describe_task_that_answered("The rate is right.")
    assert "- tax passed its check. It answered:\n  > The rate is right.\n" in outcome
    assert "show" not in outcome


def test_outcome_says_where_the_rest_of_a_long_answer_is():
    assert "`sot-tui show tax` has the rest:\n  > First, the…\n" in describe_task_that_answered("First, the…")


def test_outcome_is_not_due_while_a_task_waits_for_its_time():
    assert describe_failure_with_second_task(StartCondition(AT, NOW + 9000)) is None
