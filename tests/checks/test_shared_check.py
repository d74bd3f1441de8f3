"""Agents that share a folder have one check between them."""

import pytest

from sot_tui.agents.report import DONE, WORKING
from sot_tui.engine.checks.service import CheckService
from sot_tui.fleet.roster import get_roster
from tests.checks.without_workers import AFTER_TURN, CHECKING, PASSED, checks
from tests.planned.stand_ins import AGENT, FINISHED, FOLDER, ROW, engine, make_fleet

__all__ = ["checks", "engine"]
pytestmark = pytest.mark.guard

SECOND = "row:second"


async def show_both(checks, second_state):
    """Show a finished agent, and a second one in its folder whose turn is the later."""
    first = make_fleet(row={"is_shared": True})
    session = {"id": "s2", "row": "second", "finished": FINISHED + 60}
    second = make_fleet(second_state, row={"id": "second", "is_shared": True}, session=session)
    await checks.show(
        rows={**first.rows, "second": second.rows[ROW]}, sessions={**first.sessions, SECOND: second.sessions[AGENT]}
    )


def list_states(checks):
    return {agent: check.state for agent, check in checks.engine.core.fleet.checks.items()}


@pytest.mark.parametrize("is_requested", [False, True])
async def test_one_check_runs_once_both_agents_have_finished(checks, is_requested):
    if is_requested:
        checks.checks_turns = False
        await checks.store.request_checks(FOLDER)
    await checks.show()
    await show_both(checks, WORKING)
    assert (list_states(checks), checks.running) == ({SECOND: AFTER_TURN}, [])
    await show_both(checks, DONE)
    await checks.finish(PASSED)
    assert list_states(checks) == {SECOND: PASSED}


async def test_check_moves_to_the_agent_for_which_the_user_runs_it(checks):
    await show_both(checks, DONE)
    await checks.finish(PASSED)
    await checks.tick(5)
    core = checks.engine.core
    await core.get(CheckService).check_now(get_roster(core.fleet).find(AGENT))
    await checks.tick()
    assert list_states(checks) == {AGENT: CHECKING}


async def test_agent_with_tries_left_keeps_the_check(checks):
    await checks.store.request_checks(FOLDER, 3)
    await checks.show()
    await show_both(checks, WORKING)
    assert set(list_states(checks)) == {AGENT}
