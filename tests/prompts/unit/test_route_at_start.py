from types import SimpleNamespace

import pytest

from sot_tui.agents.report import IDLE, REPORT, StatusReport
from sot_tui.engine.prompts.routes import CONNECT_SECS, PromptRouter
from sot_tui.fleet.queue_file import StoredPrompt
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import Fleet, RowSnapshot


@pytest.mark.parametrize(
    ("state", "age", "route"), [("", 2, "none"), ("", CONNECT_SECS + 1, "keys"), (IDLE, 0.2, "none"), (IDLE, 2, "keys")]
)
def test_plugin_of_a_new_agent_without_a_session_is_awaited_for_a_while(state, age, route):
    report = StatusReport(state, source=REPORT, since=1000.0)
    row = RowSnapshot("r", "r", "api", "/", "claude", "ready", report=report, is_agent=True, started=1000.0)
    fleet = Fleet(host="box", rows={"r": row})
    now = 0.0
    core = SimpleNamespace(fleet=fleet, home=SimpleNamespace(clock=SimpleNamespace(now=lambda: now)))
    router = PromptRouter(core, None, None, None, None)
    now = row.started + age
    assert router.choose_route(get_roster(fleet).find_in_terminal("r"), StoredPrompt("id", "go", now)).route_id == route
