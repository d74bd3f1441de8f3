"""Waiting is not finishing, and every wait has an end."""

import json

import pytest
from msgspec.structs import astuple

from sot_tui.agents.report import IDLE, WORKING, BackgroundTask
from sot_tui.agents.sessions.claude_transcripts import FORMAT
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.transcripts.summaries.endings import quote_ending
from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower
from sot_tui.agents.transcripts.summaries.summary import EMPTY
from sot_tui.base.clock import format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.engine.planned import proposals
from sot_tui.fleet import as_json, explanation
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.lifecycle.records import StartedTask, identify_list
from sot_tui.fleet.lifecycle.status import QUIET_SECS, get_task_status, list_passed_tasks
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.planned.conditions import AFTER, AT, ConditionVerdict, StartCondition
from sot_tui.fleet.planned.followers import judge_follower
from sot_tui.fleet.queries import turn_progress
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import AttentionReason, get_reason_agent_needs_user
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.fleet.values.prompts import PromptQueue, QueuedPrompt
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.fleet.values.requests import MAIL, PendingAgentRequest
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState, TurnEnd, WorkDoubts
from tests.planned.stand_ins import AGENT, FOLDER, NOW, PASS, REPOSITORY, ROW, UNCHECKED, make_fleet, make_task

LIST = identify_list(make_task())
ENTRY = RegistryEntry("tax", "box", ROW, root=FOLDER, state=State.IDLE, last_seen=format_timestamp(NOW))
WAITS = {"registry_entries": {"tax": ENTRY.replace(state=State.WAITING, waiting="for the refunds task")}}
FOLLOWS = StartCondition(AFTER, 0, "tax", FOLDER)


def make_night(**changes):
    """Return a fleet with one planned task, whose finished turn the user has seen."""
    defaults = {
        "state": IDLE,
        "registry_entries": {"tax": ENTRY},
        "started_tasks": {AGENT: StartedTask("task:tax", LIST)},
    }
    return make_fleet(**defaults | changes)


def add_sibling(fleet, list_id=LIST, waiting=None, **changes):
    other = make_fleet(**changes)
    entry = ENTRY.replace(handle="b", workspace_id="b", root="/b", waiting=waiting)
    return fleet.replace(
        registry_entries={**fleet.registry_entries, "b": entry},
        rows={**fleet.rows, "b": other.rows[ROW].replace(id="b", root="/b")},
        sessions={**fleet.sessions, "row:b": other.sessions[AGENT]},
        started_tasks={**fleet.started_tasks, "row:b": StartedTask("task:b", list_id)},
    )


def read(fleet, now=NOW):
    agent = get_roster(fleet).find(AGENT)
    return agent, get_task_status(fleet, agent, now)


@pytest.mark.parametrize(
    ("fleet", "cause"),
    [
        (add_sibling(make_night(**WAITS), state=WORKING), Cause.WAIT),
        (make_night(session={"wakes_at": NOW + 600}), Cause.WAKE_UP),
        (make_night(report={"parts": (BackgroundTask("1", WORKING, "a sub-agent", 1),)}), Cause.TURN),
        (make_night(mail={"tax": InboxSummary(unread=1, oldest=format_timestamp(NOW))}), Cause.MAIL),
    ],
)
def test_task_that_waits_is_not_finished_for_any_reader_even_if_its_files_pass(fleet, cause):
    agent, status = read(fleet)
    assert (status.phase, status.cause, status.is_finished) == (Phase.WORKING, cause, False)
    assert astuple(judge_follower(fleet, FOLLOWS, agent, NOW))[:2] == (False, "")
    assert list_passed_tasks(fleet, REPOSITORY, NOW) == []
    assert get_reason_agent_needs_user(fleet, agent, NOW) is None
    turn = turn_progress.check_whether_turn_has_ended(fleet, agent, NOW, turn_is_due=False, awaits_reply=False)
    assert turn_progress.include_check(turn, fleet, agent, NOW).outcome is None
    check = as_json.serialize_agent(fleet, agent, NOW)["check"]
    assert check["state"] != "passed" or check["held"]


def test_task_does_not_need_the_user_while_its_log_lags_behind_the_end_of_its_turn():
    fleet = make_night(report={"since": NOW - 1}, session={"finished": 0.0}, check=UNCHECKED)
    assert read(fleet)[1].phase is Phase.WORKING
    assert read(fleet, NOW + 10)[1].cause is Cause.NO_TURN


def test_resumed_task_does_not_need_the_user_until_its_log_can_have_been_read():
    fleet = make_night(report={"since": NOW - 1}, check=UNCHECKED).replace(sessions={})
    agent, status = read(fleet)
    assert (status.phase, get_reason_agent_needs_user(fleet, agent, NOW)) == (Phase.WORKING, None)
    assert read(fleet, NOW + 10)[1].cause is Cause.NO_TURN


@pytest.mark.parametrize(("is_unchecked", "phase"), [(True, Phase.WORKING), (False, Phase.NEEDS_YOU)])
def test_task_is_called_interrupted_only_once_a_new_engine_has_checked_its_terminal(is_unchecked, phase):
    fleet = make_night(session={"finished": 0.0}, check=UNCHECKED)
    row = fleet.rows[ROW].replace(phase="stopped", is_unchecked=is_unchecked)
    assert read(fleet.replace(rows={ROW: row}))[1].phase is phase


QUESTION = PendingAgentRequest("q", "tax", MAIL, NOW - 60, "question", "Which price list?", (), ())


@pytest.mark.parametrize(
    ("mail", "phase"),
    [
        ({"me": InboxSummary(questions=(QUESTION,))}, Phase.NEEDS_YOU),
        ({"tax": InboxSummary(unread=1, oldest=format_timestamp(NOW))}, Phase.NEEDS_YOU),
        ({}, Phase.CHECKING),
    ],
)
def test_task_whose_agent_could_not_be_resumed_is_unfinished_until_it_has_read_the_users_answer(mail, phase):
    started = {AGENT: StartedTask("task:tax", LIST, is_looked_after=True)}
    fleet = make_night(operator="me", mail=mail, check=UNCHECKED, started_tasks=started)
    row = fleet.rows[ROW].replace(phase="terminal", start_error="No space left on device")
    assert read(fleet.replace(rows={ROW: row}))[1].phase is phase


def plan(**fields):
    return {"planned_tasks": {"task:c": make_task("c", **fields)}}


@pytest.mark.parametrize(
    ("fleet", "can_end"),
    [
        pytest.param(make_night(**WAITS), False, id="alone"),
        pytest.param(add_sibling(make_night(**WAITS), waiting="for tax"), False, id="for each other"),
        pytest.param(add_sibling(make_night(**WAITS)), False, id="the other has finished"),
        pytest.param(add_sibling(make_night(**WAITS), session={"finished": NOW - 1}), True, id="just finished"),
        pytest.param(add_sibling(make_night(**WAITS), "other", state=WORKING), False, id="another list works"),
        pytest.param(make_night(**WAITS, **plan(when=FOLLOWS)), False, id="only its follower is left"),
        pytest.param(make_night(**WAITS, **plan(when=StartCondition(AT, NOW + 9000))), True, id="one starts later"),
        pytest.param(make_night(**WAITS, **plan(held_since=NOW)), False, id="the other cannot start"),
    ],
)
def test_declared_wait_needs_the_user_once_nothing_in_its_list_can_move(fleet, can_end):
    agent, status = read(fleet)
    need = get_reason_agent_needs_user(fleet, agent, NOW)
    expected = (Cause.WAIT, None) if can_end else (Cause.DEAD_END, AttentionReason.STALLED)
    assert (status.cause, need and need.why) == expected
    assert not readiness.takes_a_place(fleet, agent, NOW)


def test_wait_of_an_agent_that_was_started_by_hand_lasts_until_the_outcome_of_its_proposal_has_been_sent():
    fleet = add_sibling(make_night(**WAITS, started_tasks={}), session={"finished": NOW})
    sent_at = NOW + QUIET_SECS + proposals.POLL_SECS
    assert [read(fleet, now)[1].cause for now in (sent_at, NOW + 60)] == [Cause.WAIT, Cause.DEAD_END]


def test_wait_that_the_user_has_answered_with_a_prompt_is_over_although_the_registry_keeps_it():
    fleet = make_night(**WAITS, session_links={"tax": HandleSessionLink(answered_wait="for the refunds task")})
    assert read(fleet)[1].cause is Cause.PASSED


@pytest.mark.parametrize(
    ("answer", "cause"),
    [
        ("Half is done.\n**SITREP-WAITING: for refunds. It names the field.**\nMore later.", Cause.DEAD_END),
        ("SITREP-QUESTION: say which list to drop", Cause.QUESTION),
        ("SITREP-WAITING: for refunds\nIt has come.\nSITREP: all done", Cause.CHECK),
    ],
)
def test_report_line_counts_before_a_hook_has_recorded_it(answer, cause):
    session = {"answer_end": quote_ending(answer)}
    check = UNCHECKED if cause is not Cause.QUESTION else None
    assert read(make_night(session=session, check=check))[1].cause is cause


def test_explain_and_the_json_give_the_phase_and_its_reason():
    fleet = make_night(**WAITS, check=UNCHECKED)
    agent = read(fleet)[0]
    reason = "it waits for something that cannot come: for the refunds task"
    listed = as_json.serialize_agent(fleet, agent, NOW)
    assert (listed["task_id"], listed["phase"], listed["phase_reason"]) == ("task:tax", "needs_you", reason)
    lines = dict(explanation.explain_agent_state(fleet, agent, NOW))
    assert lines["phase"] == f"needs you, because {reason}. Next: prompt it to go on, or reject it"


NOTHING = {
    "state": CheckState.NO_CHANGES,
    "doubts": WorkDoubts(is_untouched=True),
    "turn_end": TurnEnd(answer_end="SITREP: It is rounded already."),
}
UNREPORTED = NOTHING | {"turn_end": TurnEnd(answer_end="I was not allowed to run it.")}


def test_planned_task_without_a_change_or_a_report_needs_the_user_and_holds_its_follower():
    fleet = make_night(check=UNREPORTED)
    agent, status = read(fleet)
    assert status.reason == "it changed nothing and gave no report: I was not allowed to run it."
    assert get_reason_agent_needs_user(fleet, agent, NOW)
    assert judge_follower(fleet, FOLLOWS, agent, NOW).obstacle == "tax changed nothing and gave no report"


def test_agent_that_was_started_by_hand_owes_no_report():
    _, status = read(make_night(check=UNREPORTED, started_tasks={}))
    assert status.phase is Phase.TO_REVIEW


def test_task_that_changed_nothing_is_a_result_and_its_follower_starts_from_the_base():
    fleet = make_night(check=NOTHING)
    agent, status = read(fleet)
    assert (status.phase, status.cause) == (Phase.TO_REVIEW, Cause.NO_CHANGES)
    assert judge_follower(fleet, FOLLOWS, agent, NOW) == ConditionVerdict(True, "", False, REPOSITORY, "main", "")


def test_follower_of_a_stacked_task_that_changed_nothing_builds_on_the_work_below():
    fleet = make_night(check=NOTHING | {"base": "wt/below"})
    fleet = fleet.replace(checks={**fleet.checks, "row:below": PASS.replace(branch="wt/below")})
    assert astuple(judge_follower(fleet, FOLLOWS, read(fleet)[0], NOW))[-2:] == ("wt/below", "c1")


def test_question_stays_a_need_after_it_was_seen():
    fleet = make_night(check=NOTHING | {"turn_end": TurnEnd(answer_end="Both?", has_question=True)})
    agent, status = read(fleet)
    assert (status.reason, agent.has_unseen_result(NOW)) == ("it asks a question: Both?", False)
    assert get_reason_agent_needs_user(fleet, agent, NOW)


def tool_result(**result):
    content = [{"type": "tool_result", "tool_use_id": "t1"}]
    return {
        "type": "user",
        "timestamp": format_timestamp(NOW),
        "message": {"content": content},
        "toolUseResult": result,
    }


WAKE_UP = tool_result(scheduledFor=(NOW + 82) * 1000, clampedDelaySeconds=60)
CRON = tool_result(id="77bad07f", recurring=False, nextFireAt=(NOW + 9000) * 1000)
FIRED = {"type": "system", "subtype": "scheduled_task_fire", "timestamp": format_timestamp(NOW + 82)}


@pytest.mark.parametrize(
    ("records", "started_at", "wakes_at"),
    [
        ([WAKE_UP], 0, NOW + 82),
        ([WAKE_UP], NOW + 10, 0),
        ([WAKE_UP, FIRED], 0, 0),
        ([WAKE_UP, tool_result(scheduledFor=0)], 0, 0),
        ([CRON, WAKE_UP, FIRED, FIRED], 0, NOW + 9000),
        ([CRON, tool_result(id="77bad07f")], 0, 0),
    ],
)
def test_claude_codes_timer_is_pending_until_it_fires_is_cancelled_or_its_process_ends(records, started_at, wakes_at):
    summary = EMPTY
    for record in records:
        summary = FORMAT.step(summary, record)
    assert summary.fill_session_from_summary(Session("claude", "s1"), started_at).wakes_at == wakes_at


def test_timer_is_found_by_a_first_read_although_much_was_logged_after_it(tmp_path):
    message = {"content": [{"type": "text", "text": "Later."}], "stop_reason": "end_turn"}
    records = [WAKE_UP, {"type": "attachment", "text": "x" * 400_000}, {"type": "assistant", "message": message}]
    log = tmp_path / "log.jsonl"
    log.write_text("".join(f"{json.dumps(record)}\n" for record in records))
    assert TranscriptFollower(Disk()).read_summary(str(log), FORMAT).wake_ups


def test_planned_task_whose_prompts_were_paused_by_a_kill_needs_the_user():
    fleet = make_night(queue=PromptQueue((QueuedPrompt("p", "Go on"),), pause_reason="the agent was ended"))
    agent, task = read(fleet)
    assert (task.phase, task.cause) == (Phase.NEEDS_YOU, Cause.PAUSED_PROMPTS)
    assert get_reason_agent_needs_user(fleet, agent, NOW).why is AttentionReason.STALLED


def test_prompts_that_the_user_paused_keep_their_own_agent_unfinished_without_calling_them():
    fleet = make_night(
        queue=PromptQueue((QueuedPrompt("p", "Go on"),), pause_reason="you pressed Esc"), started_tasks={}
    )
    agent, task = read(fleet)
    assert (task.cause, task.is_finished, task.is_users_doing) == (Cause.PAUSED_PROMPTS, False, True)
    assert get_reason_agent_needs_user(fleet, agent, NOW) is None
