"""Which check counts for an agent's latest turn, and how its line describes it."""

import pytest

from sot_tui.agents.report import DONE, ERROR, IDLE, WORKING
from sot_tui.fleet.checks import current
from sot_tui.fleet.checks.turn_end import read_turn_end
from sot_tui.fleet.checks.wording import describe_check, explain_check
from sot_tui.fleet.lifecycle.status import get_task_status, list_passed_tasks
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.git.checks.results import BaseTestResult, Hunk, PassEvidence, TurnEnd, UntestedSearch, WorkDoubts
from tests.planned.stand_ins import (
    EXITED,
    FAILS,
    FINISHED,
    NO_TURN,
    NOW,
    PASS,
    REPOSITORY,
    UNCHECKED,
    make_agent,
    make_fleet,
)

pytestmark = pytest.mark.guard

TRIES = {"has_tries_left": True, "max_tries": 3}
JUST_NOW = {"report": {"since": NOW}}
HUNK = Hunk("tax.py", 0, 1, 0, 1)


@pytest.mark.parametrize(
    "changes", [{"state": WORKING}, {"state": ERROR}, {"check": UNCHECKED}, {"session": {"finished": FINISHED + 1}}]
)
def test_pass_is_shown_only_for_a_finished_latest_turn(changes):
    agent = make_agent(**changes)
    assert (current.get_current_check(agent, NOW), describe_check(current.get_check_to_show(agent, NOW))) == (None, "")


@pytest.mark.parametrize("check", [{"base": ""}, {"repository": "/src/other/.git"}])
def test_passed_work_is_offered_only_with_a_base_and_in_its_own_project(check):
    assert list_passed_tasks(make_fleet(check=check), REPOSITORY, NOW) == []


def test_folder_is_checked_only_for_an_agent_that_works_in_it_on_this_machine():
    others = [
        make_agent().replace(is_user=True),
        make_agent().replace(is_local=False),
        make_agent(row={"beside": "other"}),
        make_agent(row={"root": "shop"}),
        make_agent(row={"root": "/src/\0"}),
        make_agent(session={"elsewhere": True}),
    ]
    assert [*map(current.has_local_work, [make_agent(), *others])] == [True] + [False] * len(others)


@pytest.mark.parametrize(
    "changes",
    [
        {"state": ERROR, "session": {"finished": 0.0}},
        {"row": EXITED | {"interrupted_at": FINISHED}, "session": None},
        {"state": IDLE, "session": None},
        {"state": IDLE, "session": NO_TURN},
        {"state": DONE, "session": {"finished": 0.0}, **JUST_NOW},
    ],
)
def test_turn_that_failed_was_cut_off_or_is_not_logged_yet_has_not_finished(changes):
    assert not get_turn(make_agent(**changes), NOW).has_finished


def test_question_is_remembered_after_its_agent_exits():
    assert read_turn_end(make_agent(session=None), TurnEnd(has_question=True)).has_question


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        (FAILS | TRIES | {"will_retry": True}, "try 2 of 3"),
        ({"doubts": WorkDoubts(main_checkout_changes=("a",))}, "passed · main checkout changed"),
        ({"changed_tests": ("test_a.py",)}, "passed · tests changed"),
        (
            {"changed_tests": ("test_a.py",), "evidence": PassEvidence(base_tests=BaseTestResult("x", (), 2))},
            "passed · 2 tests changed",
        ),
        ({"changed_tests": ("test_a.py",), "doubts": WorkDoubts(lost_tests=("test_a.py",))}, "removed tests"),
        ({"evidence": PassEvidence("FAILED a")}, "passed · second run"),
        ({"evidence": PassEvidence(search=UntestedSearch(False, (HUNK,)))}, "passed · 1 change untested"),
        ({"evidence": PassEvidence(search=UntestedSearch())}, "passed · searching…"),
        ({"evidence": PassEvidence(search=UntestedSearch(False, (), ("a",)))}, "passed · search cut short"),
    ],
)
def test_line_of_a_qualified_pass_says_so(changes, words):
    check = PASS.replace(**changes)
    task = get_task_status(make_fleet(check=changes), make_agent(check=changes), NOW)
    assert (describe_check(check, task), "still pass" in explain_check(check, task)) == (words, False)
