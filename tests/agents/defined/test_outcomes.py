"""A defined agent's turn has the same outcome, whether the agent reports how it ended or only becomes idle."""

import pytest

from sot_tui.agents.report import DONE, ERROR, IDLE, REPORT, SCREEN, WORKING, StatusReport
from sot_tui.engine.turns.outcomes import TurnOutcomes

either_ending = pytest.mark.parametrize("ending", [IDLE, DONE])


def play_turn(outcomes, states, answer="Noted", at=100):
    for state in states:
        outcomes.observe_signal(StatusReport(state, source=REPORT, since=at), at)
    assert outcomes.needs_screen
    outcomes.observe_screen(None, answer, at + 1)
    return outcomes.report


@pytest.fixture
def outcomes():
    return TurnOutcomes(is_in_turn=False, finished_at=None)


@either_ending
def test_report_is_read_from_the_screen(outcomes, ending):
    report = play_turn(outcomes, [WORKING, ending], "SITREP: Basket filled")
    assert (report.state, report.summary) == (DONE, "Basket filled")


@either_ending
def test_turn_that_only_read_mail_is_no_result(outcomes, ending):
    outcomes.woken_at = 99
    assert play_turn(outcomes, [WORKING, ending]).state == IDLE


def test_turn_that_never_showed_as_working_counts_once(outcomes):
    assert play_turn(outcomes, [DONE]).state == DONE
    outcomes.finished_at = None  # the user has seen it
    outcomes.observe_signal(StatusReport(DONE, source=REPORT, since=100), 200)
    assert outcomes.report.state == IDLE
    assert play_turn(outcomes, [DONE], at=300).state == DONE


@pytest.mark.parametrize(
    ("shown", "expected"),
    [
        (StatusReport(ERROR, "API Error: 529", kind="passing"), ("API Error: 529", "passing")),
        (StatusReport(IDLE, kind="interrupted"), ("Request failed", "")),
        (None, ("Request failed", "")),
    ],
)
def test_reported_error_takes_its_cause_from_the_screen(outcomes, shown, expected):
    outcomes.observe_signal(StatusReport(ERROR, "Request failed", REPORT, 100), 100)
    outcomes.observe_screen(shown, "", 101)
    report = outcomes.report
    assert (report.state, report.summary, report.kind) == (ERROR, *expected)
    assert play_turn(outcomes, [WORKING, IDLE], at=200).state == DONE


def test_done_pattern_of_a_definition_gives_the_outcome_at_once(outcomes):
    outcomes.observe_signal(StatusReport(DONE, source=SCREEN, since=100), 100)
    assert (outcomes.report.state, outcomes.needs_screen) == (DONE, False)
