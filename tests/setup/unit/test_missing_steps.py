"""The dashboard names a set-up step only if it would help."""

import pytest

from sot_tui.agents.report import BLOCKED, StatusReport
from sot_tui.agents.sessions.session import BY_SIGNAL_FILE, RESTART, SET_UP, Session
from sot_tui.setup import missing_steps
from sot_tui.setup.other_terminals import SetupComponent as Part
from tests.setup.unit.stand_ins import account

__all__ = ["account"]

pytestmark = pytest.mark.guard


def test_waiting_session_that_cannot_be_answered_names_only_a_step_that_helps(account):
    def find_step(**fields):
        session = Session("claude", "1", report=StatusReport(BLOCKED)).replace(**fields)
        return missing_steps.annotate_with_missing_setup_step(account.home, account.environ, session).missing_step

    assert [find_step(), find_step(row="ws-1"), find_step(report=StatusReport()), find_step(account="/other")] == [
        SET_UP,
        "",
        "",
        "",
    ]
    (account.settings.parent.parent / ".codex").mkdir()
    assert find_step(agent="codex") == ""
    account.apply(account.only(Part.HOOKS))
    assert [find_step(), find_step(channel=BY_SIGNAL_FILE)] == [RESTART, ""]


@pytest.mark.parametrize(
    ("name", "reason"), [("STEWARD_NTFY_DISABLED", "turned off"), ("SOT_WORKSPACE_ID", "outside an agent")]
)
def test_push_setup_says_why_it_would_have_no_effect(name, reason):
    assert reason in missing_steps.explain_why_push_setup_has_no_effect({name: "1"})
