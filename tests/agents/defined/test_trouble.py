"""Errors, mail and the permission to poll mean the same for every agent."""

import pytest

from sot_tui.agents import limit_messages
from sot_tui.agents.report import ERROR, FILE, IDLE, REPORT, StatusReport
from sot_tui.agents.sessions.seen_turns import LastSeenTurnTimes
from sot_tui.agents.sessions.session import Session
from sot_tui.fleet.evidence import AgentStateInputs, derive_lasting_state


@pytest.mark.parametrize(("app", "state"), [("opencode", "error"), ("pi", "idle")])
def test_log_gives_the_failure_that_an_agent_never_reports(app, state):
    evidence = AgentStateInputs(
        report=StatusReport(IDLE, source=REPORT, app=app), session_report=StatusReport(ERROR, "refused", FILE)
    )
    assert derive_lasting_state(evidence).state.value == state


@pytest.mark.parametrize("start", ["", "Failed to get response from the AI model; retried 5 times Last error: "])
def test_overload_passes_and_a_refusal_does_not(start):
    assert [limit_messages.is_passing_error_message(f"{start}{code} no") for code in (529, 400)] == [True, False]


@pytest.mark.parametrize(
    ("seen_at", "answer", "is_unseen"), [(15, "Noted", False), (5, "Noted", True), (15, "SITREP: done", True)]
)
def test_turn_for_mail_is_a_result_only_with_a_report_and_hides_no_earlier_one(seen_at, answer, is_unseen):
    session = Session("pi", "c1", is_mail_turn=True, prompted_at=10, finished=30, answer_end=answer)
    assert LastSeenTurnTimes(seen_at, {}).has_unseen_turn(session) == is_unseen
