"""An expired login is a failed turn, not an open dialog, so the next prompt gets through."""

import base64

import pytest

from sot_tui.agents.report import BLOCKED, ERROR
from sot_tui.agents.terminal_status import terminal_status_from_screen, terminal_status_to_status_report
from sot_tui.fleet.evidence import DerivedAgentState
from sot_tui.fleet.values.states import State

EXPIRED = "Please run /login · API Error: 401 OAuth token has expired"


@pytest.mark.parametrize(
    ("kind", "message", "state"),
    [("auth", EXPIRED, ERROR), ("auth", "Select login method", BLOCKED), ("permission", f"echo {EXPIRED}", BLOCKED)],
)
def test_only_a_refused_login_is_read_as_a_failed_turn(kind, message, state):
    payload = f"state=blocked:app=claude-code:kind={kind}:msg={base64.b64encode(message.encode()).decode()}"
    assert terminal_status_to_status_report(terminal_status_from_screen(payload)).state == state


@pytest.mark.parametrize(
    ("summary", "is_logged_out"),
    [
        (EXPIRED, True),
        ("Invalid API key · Fix external API key", True),
        ("unexpected status 401 Unauthorized: Missing bearer", True),
        ("Your access token could not be refreshed. Please log out and sign in again.", True),
        ("API Error: 400 line 401 is too long", False),
    ],
)
def test_login_failures_are_told_from_other_errors(summary, is_logged_out):
    assert DerivedAgentState(State.ERROR, summary, "", None).is_logged_out is is_logged_out
    assert not DerivedAgentState(State.DONE, summary, "", None).is_logged_out
