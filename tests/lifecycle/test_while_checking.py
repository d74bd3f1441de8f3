"""A task's phase while its check has no result, or one that a new engine has yet to confirm."""

import asyncio

import pytest

from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.checks.store import CheckRecord, CheckStore
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.fleet.checks.wording import describe_check_in_full, needs_a_look
from sot_tui.fleet.lifecycle.phases import Cause, Phase, Step
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.roster import get_roster
from sot_tui.git.checks.results import CheckState, TurnEnd
from tests.planned.stand_ins import AGENT, CHECKING, FOLDER, NOW, PASS, engine, make_fleet
from tests.support.simulated_engine import settle

__all__ = ["engine"]
pytestmark = pytest.mark.guard

PLANNED = {AGENT: StartedTask("task:tax")}
ASKS = CHECKING | {"turn_end": TurnEnd(answer_end="300 or 600 seconds?", has_question=True)}


def read_status(fleet):
    return get_task_status(fleet, get_roster(fleet).find(AGENT), NOW)


def test_question_is_shown_while_its_work_is_still_being_checked():
    fleet = make_fleet(check=ASKS, started_tasks=PLANNED)
    status = read_status(fleet)
    assert (status.phase, status.cause, status.step) == (Phase.NEEDS_YOU, Cause.QUESTION, Step.ANSWER)
    assert status.is_being_checked
    assert needs_a_look(fleet.checks[AGENT], status)
    assert describe_check_in_full(fleet.checks[AGENT], status) == "asks a question: 300 or 600 seconds?"


def test_question_of_an_agent_that_may_only_have_talked_waits_for_the_check():
    assert read_status(make_fleet(check=ASKS)).phase is Phase.CHECKING


async def test_new_engine_says_checking_until_it_has_confirmed_a_stored_result(engine):
    store = engine.core.get(CheckStore)
    await store.load()
    store.records[AGENT] = CheckRecord(AGENT, FOLDER, PASS)
    engine.core.fleet = make_fleet(check=None, started_tasks=PLANNED)
    service = asyncio.create_task(engine.core.get(CheckService).run(lambda: None))
    await settle()
    await cancel_and_wait(service)
    assert read_status(engine.core.fleet).phase is Phase.CHECKING
    assert store.records[AGENT].check.state is CheckState.PASSED
