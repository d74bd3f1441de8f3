"""A dialog that we are about to answer ourselves is no need of the user's."""

import pytest

from sot_tui.agents.report import BLOCKED, FILE, REPORT, WORKING, StatusReport
from sot_tui.agents.sessions.session import BY_SERVER, Session
from sot_tui.fleet.evidence import APPROVAL_SECS, AgentStateInputs, Moment, derive_agent_state
from sot_tui.fleet.values.states import State

NOW = 1000.0


@pytest.mark.parametrize(
    ("command", "is_held_back"),
    [
        ("sot-tui poll", True),
        ("approve: '/my tools/sot-tui' poll", True),
        ("approve mcp__sot__send", True),
        ("", True),
        ("approve: sot-tui send @shop hello", False),
        ("approve: rm -r build; sot-tui poll", False),
    ],
)
def test_request_for_our_own_command_becomes_a_need_only_if_it_stays(command, is_held_back):
    evidence = AgentStateInputs(
        report=StatusReport(BLOCKED, "", REPORT, NOW, "permission"),
        session_report=StatusReport(WORKING, command, FILE, NOW),
        session=Session("codex", "c1", channel=BY_SERVER),
        in_row=True,
    )
    assert derive_agent_state(evidence, Moment(NOW + 1)).state is (State.WORKING if is_held_back else State.BLOCKED)
    assert derive_agent_state(evidence, Moment(NOW + APPROVAL_SECS)).state is State.BLOCKED
