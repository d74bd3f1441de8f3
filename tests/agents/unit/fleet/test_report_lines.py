"""Report lines of an agent without hooks, from its log to its state, its need, `wait` and its push."""

import json
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import DONE, REPORT, WORKING, StatusReport
from sot_tui.agents.sessions.seen_turns import LastSeenTurnTimes
from sot_tui.agents.sessions.session import Session
from sot_tui.agents.transcripts.summaries import codex_log
from sot_tui.agents.transcripts.summaries.follower import TranscriptFollower, summarise_records
from sot_tui.base.disk import Disk
from sot_tui.fleet.overview import build_agent_list_snapshot
from sot_tui.fleet.queries.turn_progress import check_whether_turn_has_ended
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import capture_state_for_snooze, get_reason_agent_needs_user
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.fleet.values.states import State
from sot_tui.notify.unhooked_needs import build_pushes_for_waiting_agents
from sot_tui.screens.list.replying import list_agents_to_prompt
from tests.support.state_scene import NOW, make_entry, make_fleet, make_row, stamp

pytestmark = pytest.mark.guard

NOTICE = "[sot-comm] You have new mail."
ASKS = "I recommend it.\n\nSITREP-QUESTION: merge it?"
ASKING = ("blocked", "merge it?")


def write_log(*turns):
    """Return a Codex log. A turn is its messages, by the user and the agent in turn. Turns are ten seconds apart."""
    lines = []
    for number, messages in enumerate(turns):
        payloads = [{"type": "task_started"}]
        for position, text in enumerate(messages):
            role = "assistant" if position % 2 else "user"
            payloads.append({"type": "message", "role": role, "content": [{"text": text}]})
        payloads.append({"type": "task_complete", "last_agent_message": messages[-1]})
        for payload in payloads:
            kind = "response_item" if "role" in payload else "event_msg"
            lines.append(json.dumps({"timestamp": stamp(10 * number - 60), "type": kind, "payload": payload}))
    return "\n".join(lines).encode()


def show(*turns, entry=None, ended_at=-20):
    """Return a fleet with a Codex that has had these turns, and that agent."""
    summary = summarise_records(write_log(*turns), codex_log.FORMAT)
    session = summary.fill_session_from_summary(Session("codex", "c1", row="r", transcript="/log"), 0)
    session = session.replace(unseen=LastSeenTurnTimes(0, {}).has_unseen_turn(session))
    row = make_row(agent="codex", handle="h", report=StatusReport(DONE, "", REPORT, NOW + ended_at, app="codex"))
    entry = make_entry(**{"workspace_id": "r", "status_at": "", **(entry or {})})
    fleet = make_fleet(row, entry, sessions={"row:r": session})
    return fleet, get_roster(fleet).find("h")


def read_line(agent):
    status = agent.status(NOW)
    return status.state.value, status.summary


def wait(fleet, agent, now=NOW):
    return check_whether_turn_has_ended(fleet, agent, now, turn_is_due=False, awaits_reply=False).outcome


def list_pushes(fleet, hooks_push=False):
    return list(build_pushes_for_waiting_agents(fleet, "box", NOW, lambda _: hooks_push))


CONVERSATIONS = {
    "a question": ([("Go", ASKS)], ASKING),
    "a wait": ([("Go", "SITREP-WAITING: for CI")], ("waiting", "for CI")),
    "a result": ([("Go", "SITREP: merged\nShall I go on?")], ("done", "merged")),
    "a question without the keyword": ([("Go", "Merge it?")], ("done", "Merge it?")),
    "a question at the end of a long answer": ([("Go", f"{'a' * 975}\nSITREP-QUESTION: merge it?")], ASKING),
    "mail after a question": ([("Go", ASKS), (NOTICE, "Noted"), (NOTICE, "Noted")], ASKING),
    "a notice steered in after a question": ([("Go", ASKS, NOTICE, "Noted")], ASKING),
    "a prompt after a question": ([("Go", ASKS), (NOTICE, "Noted"), ("Yes", "Merged")], ("done", "Merged")),
    "a prompt steered in after a question": ([("Go", ASKS, "Yes", "Merged")], ("done", "Merged")),
    "a question after mail": ([("Go", "Fine"), (NOTICE, ASKS)], ASKING),
    "a wait after mail": ([("Go", "Anything else?"), (NOTICE, "SITREP-WAITING: for CI")], ("waiting", "for CI")),
    "a result after a question and mail": ([("Go", ASKS), (NOTICE, "SITREP: merged")], ("done", "merged")),
    "mail after a wait": ([("Go", "SITREP-WAITING: for a review"), (NOTICE, "Fixed")], ("done", "Fixed")),
}


@pytest.mark.parametrize(("turns", "line"), CONVERSATIONS.values(), ids=CONVERSATIONS)
def test_report_line_gives_the_state(turns, line):
    assert read_line(show(*turns)[1]) == line


def test_notice_that_is_steered_into_a_turn_leaves_it_the_users():
    session = show(("Go", ASKS), ("Yes", "Merging", NOTICE, "Merged"))[1].session
    assert (session.is_mail_turn, session.prompted_at, session.answer_end) == (False, NOW - 50, "Merged")


def test_question_needs_the_user_ends_a_wait_and_takes_a_prompt():
    fleet, agent = show(("Go", ASKS))
    assert get_reason_agent_needs_user(fleet, agent, NOW).why.name == "BLOCKED"
    assert wait(fleet, agent) == "blocked"
    assert not agent.has_open_dialog(NOW)


def test_reply_key_sends_a_prompt_because_a_message_would_leave_the_question_open():
    fleet, _ = show(("Go", ASKS))
    (line,) = build_agent_list_snapshot(fleet, UserMarks(), NOW).entries.values()
    machine = SimpleNamespace(now=lambda: NOW)
    selection = SimpleNamespace(marked_entries=[], selected_entry=line, selected_agent_machine_state=machine)
    assert list_agents_to_prompt(selection, accepts_free_text=False) == [line]


def test_wait_goes_on_until_the_log_has_shown_the_answer():
    fleet, agent = show(("Go", ASKS), ended_at=0)
    unread = Session("codex", "c1", row="r", transcript="/log", report=StatusReport(WORKING))
    fleet = fleet.replace(sessions={"row:r": unread})
    agent = get_roster(fleet).find("h")
    assert [wait(fleet, agent), wait(fleet, agent, NOW + 10)] == [None, "done"]


def test_question_is_pushed_once_and_snoozed_until_there_is_another():
    conversations = ([("Go", ASKS)], [("Go", ASKS), (NOTICE, "Noted")], [("Go", ASKS), ("No", ASKS)])
    first, after_mail, second = (show(*turns) for turns in conversations)
    pushes = [list_pushes(fleet)[0] for fleet, _ in (first, after_mail, second)]
    assert pushes[0].body == "merge it?"
    assert pushes[0].key == pushes[1].key != pushes[2].key
    snoozes = [capture_state_for_snooze(agent) for _, agent in (first, after_mail, second)]
    assert snoozes[0] == snoozes[1] != snoozes[2]


@pytest.mark.parametrize(("hooks_push", "count"), [(False, 1), (True, 0)])
def test_question_that_hooks_have_recorded_is_pushed_unless_they_push(hooks_push, count):
    entry = {"state": State.BLOCKED, "question": "merge it?", "status_at": stamp(-60)}
    fleet, agent = show(("Go", ASKS), entry=entry)
    row = agent.row.replace(agent="claude", report=agent.row.report.replace(app="claude-code"))
    fleet = fleet.replace(rows={"r": row}, sessions={"row:r": agent.session.replace(agent="claude")})
    assert len(list_pushes(fleet, hooks_push)) == count


@pytest.mark.parametrize(
    ("answer", "entry", "line"),
    [
        (ASKS, {"state": State.IDLE, "status_at": stamp(-60)}, ASKING),
        (ASKS, {"state": State.DONE, "is_done": True, "status_at": stamp(-70)}, ASKING),
        ("SITREP: merged", {"state": State.WAITING, "waiting": "CI", "status_at": stamp(-70)}, ("done", "merged")),
        (ASKS, {"state": State.IDLE, "status_at": stamp(-30)}, ("idle", "merge it?")),
        (ASKS, {"state": State.IDLE, "status_at": stamp(-30), "joined": stamp(-30)}, ASKING),
    ],
)
def test_newer_of_a_status_command_and_a_report_line_counts(answer, entry, line):
    fleet, agent = show(("Go", answer), entry=entry)
    assert read_line(agent) == line
    assert (get_reason_agent_needs_user(fleet, agent, NOW) is None) == (line[0] == "idle")


@pytest.mark.parametrize(("ending", "state"), [("SITREP-QUESTION: why?", "blocked"), ("SITREP-WAITING: CI", "waiting")])
def test_report_line_on_the_screen_of_a_defined_agent_counts_and_finishes_its_turn(ending, state):
    agent = get_roster(make_fleet(make_row(DONE, agent="qwen", answer_end=ending))).find("row:r")
    assert (agent.status(NOW).state.value, get_turn(agent, NOW).has_finished) == (state, True)


def test_new_engine_finds_a_question_behind_a_long_turn_of_mail(tmp_path):
    log = tmp_path / "log"
    log.write_bytes(write_log(("Go", f"{'a' * 100_000}\n{ASKS}"), (NOTICE, "Noted")))
    rules = codex_log.FORMAT.replace(is_complete=lambda summary: summary.is_last_turn_outcome_known)
    assert TranscriptFollower(Disk()).read_summary(str(log), rules).report_line == "SITREP-QUESTION: merge it?"
