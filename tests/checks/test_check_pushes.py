"""The pushes for checked work: one for each turn, or one summary while the user is away."""

import pytest

from sot_tui.agents.report import IDLE, WORKING
from sot_tui.base.clock import format_timestamp
from sot_tui.engine.checks.pushes import LONGEST_TURN_SECS, LONGEST_WAIT_SECS, QUIET_SECS, CheckPushes
from sot_tui.fleet.lifecycle.records import StartedTask
from sot_tui.fleet.planned.conditions import AT, StartCondition
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.attention import Absence
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.fleet.values.prompts import Continuation, PromptQueue
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import TurnEnd
from sot_tui.notify.engine_pushes import PushQueueState
from sot_tui.notify.unhooked_needs import build_pushes_for_waiting_agents, list_checked_sessions
from tests.planned.stand_ins import (
    AGENT,
    CHECKING,
    FAILS,
    FINISHED,
    FOLDER,
    NOW,
    PASS,
    ROW,
    at_limit,
    make_fleet,
    make_task,
)

pytestmark = pytest.mark.guard

CONTINUES = PromptQueue(continuation=Continuation())
NIGHT = Absence(NOW - 30000, NOW)
AWAY = {"is_away": True, "absence": Absence(NIGHT.since)}
ASKS = {"turn_end": TurnEnd(answer_end="SITREP-QUESTION: Per line or per order?", has_question=True)}


def push(*steps):
    """Show each fleet at its time, and return the titles of the pushes. The queue is emptied in between."""
    pushes = CheckPushes("box", FINISHED)
    state = PushQueueState()
    titles = []
    for fleet, now in steps:
        state = pushes.queue(state.replace(waiting=()), fleet, now, UserMarks)
        titles += ["summary" if "While you were away" in one.title else one.body for one in state.waiting]
    return titles


def test_finished_turn_is_pushed_once_with_its_check():
    assert push((make_fleet(check=CHECKING), NOW), *[(make_fleet(check=FAILS), NOW)] * 2) == ["Check failed. Done."]


@pytest.mark.parametrize(
    ("changes", "now"),
    [
        ({}, NOW + LONGEST_WAIT_SECS),
        ({"state": IDLE, "absence": Absence(NIGHT.since)}, NOW),
        ({"service_failures": (ServiceFailure("checks", "it broke", NOW),)}, NOW),
    ],
    ids=["old", "seen", "pushed without its check"],
)
def test_finished_turn_that_is_not_news_is_not_pushed(changes, now):
    assert push((make_fleet(**changes), now)) == []


def add_passed_task(fleet):
    done = make_fleet()
    return fleet.replace(
        rows={**fleet.rows, "b": done.rows["tax"].replace(id="b")},
        sessions={**fleet.sessions, "row:b": done.sessions[AGENT]},
        checks={**fleet.checks, "row:b": PASS},
    )


def test_turn_that_finished_before_away_mode_began_keeps_its_own_push():
    assert push((make_fleet(is_away=True, absence=Absence(NOW)), NOW)) == ["Check passed. Done."]


def test_away_mode_makes_one_summary_after_a_quiet_minute_and_no_push_later():
    away = make_fleet(**AWAY)
    assert push((away, FINISHED + QUIET_SECS - 1), (away.replace(absence=NIGHT), NOW)) == []
    assert push((away, NOW), (away, NOW), (make_fleet(), NOW)) == ["summary"]
    assert push((away, NOW), (add_passed_task(away), NOW)) == ["summary"] * 2


@pytest.mark.parametrize(
    ("other", "is_sent"),
    [
        ({"state": WORKING}, False),
        ({"state": WORKING, "report": {"since": NOW - LONGEST_TURN_SECS}}, True),
        ({"check": CHECKING}, False),
        (at_limit(NOW + LONGEST_WAIT_SECS) | {"queue": CONTINUES}, True),
        ({"planned_tasks": {"task:c": make_task("c", when=StartCondition(AT, NOW + 60), held_since=NOW)}}, True),
        (at_limit(NOW + 60) | {"queue": CONTINUES}, False),
        ({"planned_tasks": {"task:c": make_task("c", when=StartCondition(AT, NOW + 60))}}, False),
    ],
)
def test_summary_waits_for_results_that_are_still_to_come(other, is_sent):
    assert push((add_passed_task(make_fleet(**AWAY | other)), NOW)) == ["summary"] * is_sent


@pytest.mark.parametrize(("check", "pushed"), [({}, []), (FAILS, ["Check failed. Done."])])
def test_turn_in_a_shared_folder_is_pushed_by_its_hook_and_its_check_only_if_it_fails(check, pushed):
    alone = make_fleet(check=check, row={"is_shared": True})
    shared = add_passed_task(alone).replace(checks=alone.checks)
    assert list_checked_sessions(alone)
    assert not list_checked_sessions(shared)
    assert push((shared, NOW), (alone, NOW)) == pushed


@pytest.mark.parametrize("away", [{}, AWAY], ids=["present", "away"])
def test_question_is_pushed_once_and_before_its_check_ends(away):
    planned = {"started_tasks": {AGENT: StartedTask("task:tax")}} | away
    steps = ((make_fleet(check=ASKS | check, **planned), FINISHED + 1) for check in (CHECKING, CHECKING, {}))
    assert push(next(steps)) == ["Asks: Per line or per order?"]
    assert push(*steps) == ["Asks: Per line or per order?"]


def test_summary_says_who_asks_what():
    fleet = add_passed_task(make_fleet(check=ASKS, **AWAY))
    *_, summary = CheckPushes("box", FINISHED).queue(PushQueueState(), fleet, NOW, UserMarks).waiting
    counts, question = summary.body.splitlines()
    assert "1 passed" in counts
    assert question.endswith("tax asks: Per line or per order?")


@pytest.mark.parametrize(("check", "count"), [(ASKS, 0), ({}, 1)], ids=["pushed with its check", "no check has it"])
def test_question_is_not_pushed_again_while_its_agent_restarts_without_a_known_log(check, count):
    stamp = format_timestamp(FINISHED)
    entry = RegistryEntry("tax", "box", ROW, root=FOLDER, state=State.BLOCKED, question="Which?", last_seen=stamp)
    fleet = make_fleet(
        IDLE,
        session=None,
        check=check,
        registry_entries={"tax": entry.replace(status_at=stamp)},
        started_tasks={AGENT: StartedTask("task:tax")},
    )
    assert len(list(build_pushes_for_waiting_agents(fleet, "box", NOW, lambda _: True))) == count
