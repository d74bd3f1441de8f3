import pytest

from sot_tui.agents.report import IDLE, REPORT, StatusReport
from sot_tui.engine.prompts.routes import CONNECT_SECS, PromptRouter
from sot_tui.fleet.queue_file import StoredPrompt
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.terminals import RowSnapshot
from tests.support.definitions import KnowsBuiltInAgents
from tests.support.simulated_engine import simulation

__all__ = ["simulation"]


@pytest.mark.parametrize(
    ("state", "age", "route"), [("", 2, "none"), ("", CONNECT_SECS + 1, "keys"), (IDLE, 0.2, "none"), (IDLE, 2, "keys")]
)
def test_plugin_of_a_new_agent_without_a_session_is_awaited_for_a_while(simulation, state, age, route):
    started = simulation.clock.now() + 1000  # long after the engine
    report = StatusReport(state, source=REPORT, since=started)
    row = RowSnapshot("r", "r", "api", "/", "claude", "ready", report=report, is_agent=True, started_at=started)
    fleet = Fleet(host="box", rows={"r": row})
    router = PromptRouter(simulation.make_core(fleet), KnowsBuiltInAgents(), None, None, None)
    simulation.clock.advance(1000 + age)
    now = simulation.clock.now()
    assert router.choose_route(get_roster(fleet).find_in_terminal("r"), StoredPrompt("id", "go", now)).route_id == route
