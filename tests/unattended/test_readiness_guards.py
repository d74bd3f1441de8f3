"""What a fleet says about an agent's place, its followers, its check and its line in the morning's summary."""

import pytest

from sot_tui.agents.report import BLOCKED, DONE, ERROR, IDLE, SETTING_UP, WORKING
from sot_tui.base.git.check import (
    BaseTestResult,
    CheckState,
    Hunk,
    PassEvidence,
    TurnEnd,
    UntestedSearch,
    WorkCheck,
    WorkDoubts,
)
from sot_tui.engine.checks.pushes import LONGEST_TURN_SECS, LONGEST_WAIT_SECS, QUIET_SECS, CheckPushes
from sot_tui.fleet.checks import current, morning
from sot_tui.fleet.checks.turn_end import read_turn_end
from sot_tui.fleet.checks.wording import describe_check, explain_check
from sot_tui.fleet.merges import MergedTask, MergeQueueEntry, MergeState
from sot_tui.fleet.planned import permissions, readiness
from sot_tui.fleet.planned.conditions import AFTER, AT, MERGED, NEXT_TURN, StartCondition
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.usage import UsagePlan
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values import Absence, Continuation, PromptQueue, QueuedPrompt, ServiceFailure
from sot_tui.notify.engine_pushes import PushQueueState
from tests.unattended import test_permissions
from tests.unattended.stand_ins import (
    AGENT,
    CHECKING,
    EXITED,
    FAILS,
    FINISHED,
    FOLDER,
    NO_TURN,
    NOW,
    PASS,
    REPOSITORY,
    UNCHECKED,
    at_limit,
    make_agent,
    make_fleet,
    make_queue,
    make_task,
)

pytestmark = pytest.mark.guard

CONTINUES = PromptQueue(continuation=Continuation())
STUCK = make_queue(stuck_line=AGENT)
TRIES = {"has_tries_left": True, "tries": 3}
JUST_NOW = {"report": {"since": NOW}}


@pytest.mark.parametrize(
    ("changes", "takes_a_place"),
    [
        ({}, False),
        ({"state": WORKING}, True),
        ({"state": WORKING, "report": {"unsure": True}}, False),
        ({"report": {"kind": SETTING_UP}}, True),
        ({"queue": make_queue()}, True),
        ({"queue": make_queue(paused="by you")}, False),
        ({"queue": make_queue(), "state": BLOCKED}, False),
        ({"queue": make_queue(), "row": EXITED}, False),
        ({"queue": STUCK}, False),
        (at_limit(NOW + 60) | {"queue": CONTINUES}, True),
        (at_limit(NOW + 3600) | {"queue": CONTINUES}, False),
        ({"state": ERROR, "report": {"says": "API Error: 529 Overloaded", "since": NOW}}, True),
        ({"check": CHECKING | TRIES}, True),
        ({"check": CHECKING | TRIES, "row": EXITED}, False),
        ({"state": ERROR, "report": {"says": "API Error: 529 Overloaded"}}, False),
        (at_limit(NOW + 3600) | {"queue": make_queue()}, False),
        ({"check": CHECKING | TRIES, "queue": make_queue(paused="by you")}, False),
        ({"check": UNCHECKED | TRIES, **JUST_NOW}, True),
        ({"check": UNCHECKED | TRIES}, False),
    ],
)
def test_agent_takes_a_place_only_while_it_works_or_is_about_to(changes, takes_a_place):
    assert readiness.takes_a_place(make_agent(**changes), NOW) is takes_a_place


def test_agent_when_it_is_on_another_machine_or_is_the_user_then_it_takes_no_place():
    assert not readiness.takes_a_place(make_agent(state=WORKING)._replace(is_local=False), NOW)
    assert not readiness.takes_a_place(make_agent(queue=make_queue())._replace(is_user=True), NOW)


@pytest.mark.parametrize(
    ("changes", "counts_running"),
    [({"queue": CONTINUES}, False), ({"state": WORKING}, True), ({"check": CHECKING}, True)],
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
        (AFTER, {"queue": make_queue(paused="by you")}, "tax has prompts that are not sent"),
        (AFTER, {"check": FAILS}, "tax failed its check"),
        (AFTER, {"check": {"state": CheckState.NOT_RUN}}, "tax could not be checked"),
        (AFTER, {"check": {"state": CheckState.NOT_RUN, "project_has_none": True}}, "met"),
        (AFTER, {"check": {"state": CheckState.NO_CHANGES}}, "tax changed nothing"),
        (AFTER, {"check": {"state": CheckState.BASE_FAILS}}, "tax has a base that fails the check"),
        (AFTER, {"check": {"turn_end": TurnEnd(asks=True)}}, "tax asks a question"),
        (AFTER, {"check": UNCHECKED, "state": IDLE}, "tax has not finished a turn"),
        (NEXT_TURN, {"check": CLEAN}, "met"),
        (NEXT_TURN, {"check": CLEAN | {"finished_at": FINISHED - 60}}, ""),
        (NEXT_TURN, {"check": CLEAN, "queue": LATER_TURN}, ""),
        (NEXT_TURN, {"check": {"conflicts": ("tax.py",)}}, "tax still has a conflict"),
        (NEXT_TURN, {"check": CLEAN | FAILS}, "tax failed its check"),
    ],
)
def test_follower_starts_only_after_work_that_is_truly_finished(kind, changes, verdict):
    condition = StartCondition(kind, FINISHED - 1, "tax", FOLDER)
    found = readiness.judge_predecessor(make_fleet(**changes), condition, make_agent(**changes), NOW)
    assert (found.obstacle or "met" * found.is_met) == verdict


def test_predecessor_is_never_an_agent_in_another_folder():
    assert readiness.find_agent_in_folder(make_fleet(), "/src/shop") is None
    assert readiness.find_agent_in_folder(make_fleet(row={"beside": "other"}), FOLDER) is None


@pytest.mark.parametrize(
    ("changes", "is_held"),
    [({}, True), ({"state": WORKING}, False), ({"report": {"kind": "question"}}, False), ({"kind": "codex"}, True)],
)
def test_list_is_held_only_by_waiting_permissions_with_no_task_of_that_agent_finished_since(changes, is_held):
    changes = {"state": BLOCKED, "report": {"kind": "permission"}, "check": {"finished_at": 0.0}, "kind": ""} | changes
    fleet = make_fleet(session={"agent": "codex"}, check={"finished_at": NOW * bool(changes.pop("kind"))})
    assert bool(permissions.explain_permission_hold(fleet, make_task(), [make_agent(**changes)] * 4, NOW)) is is_held


@pytest.mark.parametrize("case", ["two requests", "question", "no command", "allowed", "no project"])
def test_request_when_it_is_not_just_this_command_in_this_project_then_it_is_not_allowed_with_others(case):
    fleet = test_permissions.make_fleet(*["make db" * (case != "no command")] * 2)
    first, second = fleet.requests.values()
    changes = {
        "two requests": {"requests": {**fleet.requests, "t2": second._replace(id="t2", command="rm -r db")}},
        "question": {"requests": {"t0": first, "t1": second._replace(kind="question")}},
        "allowed": {"allowed": ("t1",)},
        "no project": {"checks": {key: check._replace(repository="") for key, check in fleet.checks.items()}},
    }
    fleet = fleet._replace(**changes.get(case, {}))
    asked = permissions.list_identical_requests(fleet, get_roster(fleet).find_in_terminal("shop-wt-t0"))
    assert second.id not in [request.id for _, request in asked]


@pytest.mark.parametrize(
    "changes", [{"state": WORKING}, {"state": ERROR}, {"check": UNCHECKED}, {"session": {"finished": FINISHED + 1}}]
)
def test_pass_when_it_is_not_of_a_finished_latest_turn_then_it_is_not_shown(changes):
    agent = make_agent(**changes)
    assert (current.get_current_check(agent, NOW), describe_check(current.get_check_to_show(agent, NOW))) == (None, "")


@pytest.mark.parametrize("check", [{"base": ""}, {"repository": "/src/other/.git"}])
def test_passed_work_is_offered_only_with_a_base_and_in_its_own_project(check):
    assert current.list_passed_agents(make_fleet(check=check), REPOSITORY, NOW) == []


def test_folder_is_checked_only_for_an_agent_that_works_in_it_on_this_machine():
    others = [
        make_agent()._replace(is_user=True),
        make_agent()._replace(is_local=False),
        make_agent(row={"beside": "other"}),
        make_agent(row={"root": "shop"}),
        make_agent(row={"root": "/src/\0"}),
        make_agent(session={"elsewhere": True}),
    ]
    assert [*map(current.has_local_work, [make_agent(), *others])] == [True] + [False] * len(others)


@pytest.mark.parametrize(
    "changes",
    [
        {"state": ERROR},
        {"row": EXITED | {"interrupted": FINISHED}},
        {"state": IDLE, "session": None},
        {"state": IDLE, "session": NO_TURN},
        {"state": DONE, "session": {"finished": 0.0}, **JUST_NOW},
    ],
)
def test_turn_when_it_failed_was_cut_off_or_is_not_in_the_log_yet_then_it_has_not_finished(changes):
    assert not current.has_finished_turn(make_agent(**changes), NOW)


def test_question_when_its_agent_has_exited_then_it_is_remembered():
    assert read_turn_end(make_agent(session=None), TurnEnd(asks=True)).asks


HUNK = Hunk("tax.py", 0, 1, 0, 1)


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
def test_pass_when_something_qualifies_it_then_its_line_says_so(changes, words):
    check = PASS._replace(**changes)
    assert (describe_check(check), "still pass" in explain_check(check)) == (words, False)


NIGHT = Absence(NOW - 30000, NOW)


def count(fleet, absence=NIGHT):
    return ", ".join(morning.format_counts(morning.list_results(fleet, absence, NOW)))


@pytest.mark.parametrize(
    ("changes", "summary"),
    [
        ({"check": FAILS | {"will_retry": True}}, "1 working"),
        ({"check": {"turn_end": TurnEnd(asks=True)}}, "1 asks"),
        ({"check": {"changed_tests": ("test_a.py",)}}, "1 passed (1 changed tests)"),
        ({"check": UNCHECKED}, "1 checking"),
        ({"check": UNCHECKED, "row": EXITED | {"since": FINISHED, "task": ""}}, "1 stopped"),
        ({"check": UNCHECKED, "queue": STUCK}, "1 stopped"),
        ({"check": UNCHECKED, "state": IDLE}, "1 stopped"),
    ],
)
def test_summary_counts_a_task_as_passed_only_if_it_has_and_loses_none(changes, summary):
    assert count(make_fleet(**changes)) == summary


@pytest.mark.parametrize("absence", [Absence(FINISHED + 1, NOW), Absence(NOW - 30000, NOW - 20000)])
def test_summary_leaves_out_work_of_another_time(absence):
    merged = {"row:b": MergedTask("b", "claude", "/b", PASS, 0.0, "c2")}
    assert count(make_fleet(merged_tasks=merged), absence) == ""


def test_summary_is_left_out_if_no_task_was_planned_or_checked_in_its_time():
    assert count(make_fleet(check=None, merged_tasks={"row:b": MergedTask("b", "claude", "/b", WorkCheck(), 0)})) == ""


def test_summary_counts_as_merged_neither_an_undone_task_nor_one_that_is_listed_again():
    task = MergedTask("b", "claude", "/b", PASS, 0.0, "c2")
    undone = MergeQueueEntry("1", "row:b", "", "", "", state=MergeState.UNDONE, commit="c2")
    merged = {"row:b": task, AGENT: task._replace(commit="c3")}
    assert count(make_fleet(merged_tasks=merged, merges={"1": undone})) == "1 passed"


def test_stacked_work_is_merged_after_its_base_even_if_it_finished_first():
    checks = morning.add_merge_order({"base": PASS, "top": PASS._replace(branch="wt/b", base="wt/tax", finished_at=1)})
    assert checks["top"].merge_order > checks["base"].merge_order


def push(*steps):
    """Show each fleet at its time, and return the titles of the pushes. The queue is emptied in between."""
    pushes, state, titles = CheckPushes("box", FINISHED), PushQueueState(), []
    for fleet, now in steps:
        state = pushes.queue(state._replace(waiting=()), fleet, now, UserMarks)
        titles += ["summary" if "While you were away" in one.title else one.body for one in state.waiting]
    return titles


def test_finished_turn_is_pushed_once_with_its_check():
    assert push((make_fleet(check=CHECKING), NOW), *[(make_fleet(check=FAILS), NOW)] * 2) == ["Check failed. Done."]


@pytest.mark.parametrize(
    ("changes", "now"),
    [
        ({}, NOW + LONGEST_WAIT_SECS),
        ({"state": IDLE, "absence": Absence(NIGHT.since)}, NOW),
        ({"faults": (ServiceFailure("checks", "it broke", NOW),)}, NOW),
    ],
    ids=["old", "seen", "pushed without its check"],
)
def test_finished_turn_when_it_is_no_news_then_it_is_not_pushed(changes, now):
    assert push((make_fleet(**changes), now)) == []


AWAY = {"away": True, "absence": Absence(NIGHT.since)}


def add_passed_task(fleet):
    done = make_fleet()
    return fleet._replace(
        rows={**fleet.rows, "b": done.rows["tax"]._replace(id="b")},
        sessions={**fleet.sessions, "row:b": done.sessions[AGENT]},
        checks={**fleet.checks, "row:b": PASS},
    )


def test_turn_that_finished_before_away_mode_began_keeps_its_own_push():
    assert push((make_fleet(away=True, absence=Absence(NOW)), NOW)) == ["Check passed. Done."]


def test_away_mode_makes_one_summary_after_a_quiet_minute_and_no_push_later():
    away = make_fleet(**AWAY)
    assert push((away, FINISHED + QUIET_SECS - 1), (away._replace(absence=NIGHT), NOW)) == []
    assert push((away, NOW), (away, NOW), (make_fleet(), NOW)) == ["summary"]
    assert push((away, NOW), (add_passed_task(away), NOW)) == ["summary"] * 2


@pytest.mark.parametrize(
    ("other", "is_sent"),
    [
        ({"state": WORKING}, False),
        ({"state": WORKING, "report": {"since": NOW - LONGEST_TURN_SECS}}, True),
        ({"check": CHECKING}, False),
        (at_limit(NOW + LONGEST_WAIT_SECS) | {"queue": CONTINUES}, True),
        ({"planned": {"task:c": make_task("c", when=StartCondition(AT, NOW + 60), held_since=NOW)}}, True),
        (at_limit(NOW + 60) | {"queue": CONTINUES}, False),
        ({"planned": {"task:c": make_task("c", when=StartCondition(AT, NOW + 60))}}, False),
    ],
)
def test_summary_waits_for_results_that_are_still_to_come(other, is_sent):
    assert push((add_passed_task(make_fleet(**AWAY | other)), NOW)) == ["summary"] * is_sent
