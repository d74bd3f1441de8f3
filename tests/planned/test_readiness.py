"""What a fleet says about an agent's place, its limit and its followers."""

import pytest

from sot_tui.agents.report import BLOCKED, ERROR, IDLE, SETTING_UP, WORKING
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.planned.conditions import AFTER, MERGED, NEXT_TURN, StartCondition
from sot_tui.fleet.planned.followers import judge_follower
from sot_tui.fleet.usage import UsagePlan
from sot_tui.fleet.values.prompts import Continuation, PromptQueue, QueuedPrompt
from sot_tui.git.checks.results import CheckState, TurnEnd
from tests.planned.stand_ins import (
    AGENT,
    CHECKING,
    EXITED,
    FAILS,
    FINISHED,
    FOLDER,
    NO_TURN,
    NOW,
    UNCHECKED,
    at_limit,
    make_agent,
    make_fleet,
    make_queue,
)

pytestmark = pytest.mark.guard

CONTINUES = PromptQueue(continuation=Continuation())
STUCK = make_queue(stuck_agent_key=AGENT)
TRIES = {"has_tries_left": True, "max_tries": 3}


@pytest.mark.parametrize(
    ("changes", "takes_a_place"),
    [
        ({}, False),
        ({"state": WORKING}, True),
        ({"state": WORKING, "report": {"unsure": True}}, False),
        ({"report": {"kind": SETTING_UP}}, True),
        ({"queue": make_queue()}, True),
        ({"queue": make_queue(pause_reason="by you")}, False),
        ({"queue": make_queue(), "state": BLOCKED}, False),
        ({"queue": make_queue(), "row": EXITED}, False),
        ({"queue": STUCK}, False),
        (at_limit(NOW + 60) | {"queue": CONTINUES}, True),
        (at_limit(NOW + 3600) | {"queue": CONTINUES}, False),
        ({"state": ERROR, "report": {"summary": "API Error: 529 Overloaded"}, "reviewed_stops": ()}, True),
        ({"check": CHECKING | TRIES}, False),
        ({"check": CHECKING | TRIES, "row": EXITED}, False),
        ({"state": ERROR, "report": {"summary": "API Error: 529 Overloaded"}}, False),
        (at_limit(NOW + 3600) | {"queue": make_queue()}, False),
        ({"check": CHECKING | TRIES, "queue": make_queue(pause_reason="by you")}, False),
        ({"check": UNCHECKED | TRIES}, False),
        ({"check": UNCHECKED | TRIES, "state": IDLE, "session": NO_TURN}, False),
    ],
)
def test_agent_takes_a_place_only_while_it_works_or_is_about_to(changes, takes_a_place):
    assert readiness.takes_a_place(make_fleet(**changes), make_agent(**changes), NOW) is takes_a_place


def test_remote_agent_or_the_user_takes_no_slot():
    assert not readiness.takes_a_place(make_fleet(), make_agent(state=WORKING).replace(is_local=False), NOW)
    assert not readiness.takes_a_place(make_fleet(), make_agent(queue=make_queue()).replace(is_user=True), NOW)


@pytest.mark.parametrize(
    ("changes", "counts_running"),
    [
        ({"queue": CONTINUES}, False),
        ({"state": WORKING}, True),
        ({"check": CHECKING}, True),
        ({"check": UNCHECKED | TRIES}, True),
    ],
)
def test_work_goes_on_unattended_while_a_turn_or_a_check_runs_or_is_to_continue(changes, counts_running):
    assert readiness.has_unattended_work(make_fleet(**changes), NOW, counts_running=counts_running)


@pytest.mark.parametrize(("until", "reset"), [(0.0, readiness.UNKNOWN_RESET), (NOW - 1, 0.0)])
def test_limit_holds_its_account_until_it_is_known_to_have_reset(until, reset):
    assert readiness.find_limit_reset(make_fleet(**at_limit(until)), UsagePlan("claude", ""), NOW) == reset


LATER_TURN = PromptQueue((QueuedPrompt("p1", "Resolve", when=StartCondition(NEXT_TURN)),))
CLEAN = {"conflicts": ()}


@pytest.mark.parametrize(
    ("kind", "changes", "verdict"),
    [
        (AFTER, {}, "met"),
        (MERGED, {}, ""),
        (AFTER, {"queue": make_queue()}, ""),
        (AFTER, {"queue": CONTINUES}, ""),
        (AFTER, {"check": FAILS | {"will_retry": True}}, ""),
        (AFTER, {"queue": make_queue(pause_reason="by you")}, "tax has prompts that are not sent"),
        (AFTER, {"check": FAILS}, "tax failed its check"),
        (AFTER, {"check": {"state": CheckState.NOT_RUN}}, "tax could not be checked"),
        (AFTER, {"check": {"state": CheckState.NOT_RUN, "project_has_no_check": True}}, "met"),
        (AFTER, {"check": {"state": CheckState.NO_CHANGES}}, "met"),
        (AFTER, {"check": {"state": CheckState.BASE_FAILS}}, "tax has a base that fails the check"),
        (AFTER, {"check": {"turn_end": TurnEnd(has_question=True)}}, "tax asks a question"),
        (AFTER, {"check": UNCHECKED, "state": IDLE, "session": NO_TURN}, "tax has not finished a turn"),
        (NEXT_TURN, {"check": CLEAN}, "met"),
        (NEXT_TURN, {"check": CLEAN | {"turn_ended_at": FINISHED - 1}}, ""),
        (NEXT_TURN, {"check": CLEAN | {"turn_ended_at": FINISHED - 600}}, "met"),  # the clock was set back
        (NEXT_TURN, {"check": CLEAN, "queue": LATER_TURN}, ""),
        (NEXT_TURN, {"check": {"conflicts": ("tax.py",)}}, "tax still has a conflict"),
        (NEXT_TURN, {"check": CLEAN | FAILS}, "tax failed its check"),
    ],
)
def test_follower_starts_only_after_work_that_is_truly_finished(kind, changes, verdict):
    condition = StartCondition(kind, FINISHED - 1, "tax", FOLDER)
    found = judge_follower(make_fleet(**changes), condition, make_agent(**changes), NOW)
    assert (found.obstacle or "met" * found.is_met) == verdict


def test_predecessor_is_never_an_agent_in_another_folder():
    assert readiness.find_agent_in_folder(make_fleet(), "/src/shop") is None
    assert readiness.find_agent_in_folder(make_fleet(row={"beside": "other"}), FOLDER) is None
