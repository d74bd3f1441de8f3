"""What the hooks before the end of a turn stamp, and what they leave alone."""

import os
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import Timestamp
from sot_tui.comm import facts, scratch
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.hooks import heartbeat, hook_events, task_briefing
from sot_tui.identity import joining, start, turns
from sot_tui.identity.entry_updates import StatusUpdate, apply_status_updates
from sot_tui.identity.joining import JoinRequest
from tests.support.fake_session import NOW, FakeSession
from tests.support.joined_session import KEY, MAIL, JoinedSession


@pytest.fixture
def session(comm_home: Path) -> JoinedSession:
    return JoinedSession(comm_home.parent)


# -- a prompt ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "prompt",
    [
        "[sot-comm] you have mail: run comm-poll.sh",
        "[relay] from x",
        "text <task-notification> x",
        "[SYSTEM NOTIFICATION] x",
        "[peer:team] hello",
        "Another Claude session sent a message: x",
        "Stop hook feedback:\nx",
    ],
)
def test_prompt_that_no_user_typed_starts_a_machine_turn(session: JoinedSession, prompt: str) -> None:
    session.register(question="q?", done=True)
    assert session.prompt(prompt) == ""
    assert (session.own_entry["floor"], session.own_entry["question"], session.own_entry["done"]) == (
        "machine",
        "q?",
        True,
    )


@pytest.mark.parametrize(
    "prompt", ["", "go", "[note] hello", "you have mail: run comm-poll.sh", " [sot-comm] x", "a Stop hook feedback: b"]
)
def test_prompt_that_may_come_from_the_user_starts_a_user_turn(session: JoinedSession, prompt: str) -> None:
    session.register(question="q?", done=True)
    assert session.prompt(prompt) == ""
    assert session.own_entry["floor"] == "user"
    assert not {"question", "done"} & set(session.own_entry)


@pytest.mark.parametrize("notice", [f"Stop hook feedback:\n- {MAIL}", MAIL])
def test_hold_notice_as_a_prompt_continues_the_running_turn(session: JoinedSession, notice: str) -> None:
    """WAK-15: the turn continues across the notice that holds it."""
    session.register(floor="user", note="n")
    session.write_transcript()
    session.write_inbox("peer")
    session.assert_turn_continues()
    before = session.own_entry
    assert session.prompt(notice) == ""
    assert session.own_entry == before
    assert session.read_scratch_file(f"stop-feedback-{KEY}.jsonl")


def test_join_finds_the_turn_that_was_prompted_before_the_session_became_an_agent(
    comm_home: Path, session: JoinedSession
) -> None:
    """LAY-16: `turn-<self slot>` lasts for the turn, even when its prompt arrives before the session has joined."""
    del comm_home
    session.self_file.unlink()
    assert session.prompt("/sot-session-start") == ""
    session.environ[scratch.SESSION_ID_VARIABLE] = KEY
    joined = session.assert_joins()
    entry = session.agents()[joined.handle]
    assert (entry["floor"], entry["state"]) == ("user", "working")


@pytest.mark.parametrize("key", ["other", ""])
def test_join_ignores_the_running_turn_of_another_session(session: JoinedSession, key: str) -> None:
    session.self_file.unlink()
    session.prompt("go")
    session.environ[scratch.SESSION_ID_VARIABLE] = key
    handle = session.assert_joins().handle
    assert "floor" not in session.agents()[handle]


def test_truncated_turn_note_means_that_no_turn_runs(session: JoinedSession) -> None:
    slot = session.who_am_i().self_file
    for text in ("", "user", f"user when {KEY}", "user 2026-01-02T03:04:05Z", "\0\0"):
        scratch.write_file(session.home, "turn-box-a__nopane", text)
        assert turns.get_running_turn(session.home, slot, KEY) is None


# -- a question -------------------------------------------------------------------------------------------------------


def ask(session: JoinedSession, tool_input: object, **more: object) -> str:
    return hook_events.record_question(session.home, session.who_am_i(), session.event(tool_input=tool_input, **more))


@pytest.mark.parametrize(
    ("tool_input", "question"),
    [
        ({"questions": [{"question": "Which branch?"}]}, "Which branch?"),
        ({"questions": [{"question": "a?"}, {"question": "b?"}, {"question": ""}]}, "a? (and 1 more)"),
        ({"questions": "x"}, "a question is open"),
        (None, "a question is open"),
    ],
)
def test_question_is_recorded_and_pauses_the_turn(session: JoinedSession, tool_input: object, question: str) -> None:
    session.register(floor="user")
    assert ask(session, tool_input, tool_use_id="toolu_1") == ""
    assert (session.own_entry["state"], session.own_entry["summary"]) == ("blocked", question)
    assert not {"floor", "done"} & set(session.own_entry)


def test_answer_to_the_question_resumes_the_turn_as_a_user_turn(session: JoinedSession) -> None:
    session.register(floor="machine")
    ask(session, {"questions": [{"question": "q?"}]}, tool_use_id="toolu/1 x")
    assert session.read_scratch_file("askq-toolu_1_x.marker") == ""
    before = session.own_entry
    assert (
        hook_events.record_question_answered(session.home, session.who_am_i(), session.event(tool_use_id="toolu_2"))
        == ""
    )
    assert hook_events.record_question_answered(session.home, session.who_am_i(), session.event()) == ""
    assert session.own_entry == before
    assert (
        hook_events.record_question_answered(session.home, session.who_am_i(), session.event(tool_use_id="toolu/1 x"))
        == ""
    )
    assert (session.own_entry["floor"], session.own_entry["state"]) == ("user", "working")
    assert "question" not in session.own_entry
    assert session.read_scratch_file("askq-toolu_1_x.marker") is None


def test_marker_stays_if_the_answer_cannot_be_stamped(session: JoinedSession, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "0")
    ask(session, {}, tool_use_id="t")
    here = session.who_am_i()
    Path(session.home.registry_path).write_text("broken")
    assert hook_events.record_question_answered(session.home, here, session.event(tool_use_id="t")).startswith("FAILED")
    assert session.read_scratch_file("askq-t.marker") == ""


# -- a dialog ---------------------------------------------------------------------------------------------------------


def test_codex_permission_dialog_shows_red_until_a_tool_has_run(session: JoinedSession) -> None:
    """WRK-10: in Codex, a permission request sets `dialog` and the next heartbeat clears it."""
    session.register(floor="user", note="n")
    here = session.who_am_i()
    assert hook_events.record_permission_dialog(session.home, here, session.event(tool_name="Bash"), "s") == ""
    assert (session.own_entry["state"], session.own_entry["summary"]) == ("blocked", "Allow Bash?")
    hook_events.record_heartbeat(session.home, session.who_am_i(), KEY, resumes=False)
    assert session.own_entry["dialog"] == "Allow Bash?"
    hook_events.record_heartbeat(session.home, session.who_am_i(), KEY, resumes=True)
    assert (session.own_entry["state"], session.own_entry["summary"]) == ("working", "n")
    assert "dialog" not in session.own_entry


# -- a heartbeat ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("entry", "stamped"),
    [
        ({"floor": "user", "age": 60}, True),
        ({"floor": "machine", "age": 3600}, True),
        ({"floor": "user", "age": 59}, False),
        ({"floor": "user", "age": -100}, False),
        ({"floor": None, "age": 3600}, False),
        ({"age": 3600}, False),
        ({"floor": "user", "status_at": "yesterday"}, True),
        ({"floor": "user", "status_at": 7}, True),
    ],
)
def test_heartbeat_renews_the_stamp_of_a_running_turn_after_a_minute(
    session: JoinedSession, entry: dict[str, Any], stamped: bool
) -> None:
    age = entry.pop("age", None)
    old = entry.pop("status_at", None) if age is None else session.timestamp_ago(age)
    session.write_registry(
        {"h": session.entry(last_seen=session.timestamp_ago(3600), note="n", **entry) | {"status_at": old}}
    )
    before = session.own_entry
    hook_events.record_heartbeat(session.home, session.who_am_i(), KEY, resumes=False)
    now = {
        "last_seen": session.timestamp_ago(0),
        "status_at": session.timestamp_ago(0),
        "state": "working",
        "summary": "n",
    }
    assert session.own_entry == ({**before, **now} if stamped else before)


def test_heartbeat_is_not_due_right_after_a_check(session: JoinedSession) -> None:
    assert heartbeat.is_heartbeat_due(session.home, KEY)
    hook_events.record_heartbeat(session.home, session.who_am_i(), KEY, resumes=False)
    tick = Path(session.home.state_folder, f"hb-{KEY}.tick")
    for age, due in ((0, False), (9.9, False), (10, True), (-5, True)):
        os.utime(tick, (NOW - age, NOW - age))
        assert heartbeat.is_heartbeat_due(session.home, KEY) is due
    assert heartbeat.is_heartbeat_due(session.home, "")


def test_heartbeat_renews_its_tick_file_at_each_check(session: JoinedSession) -> None:
    tick = Path(session.home.state_folder, f"hb-{KEY}.tick")
    heartbeat.record_heartbeat_check_time(session.home, KEY)
    os.utime(tick, (1, 1))
    heartbeat.record_heartbeat_check_time(session.home, KEY)
    assert tick.stat().st_mtime > 1


def test_heartbeat_tries_a_held_lock_once_and_stays_silent(session: JoinedSession) -> None:
    """WRI-06, BND-05: the heartbeat tries the registry lock once, without waiting or complaining."""
    session.register(floor="user")
    Path(session.home.registry_lock_path).write_text("box-b:m:b:1:1:1\n")
    before = session.own_entry
    hook_events.record_heartbeat(session.home, session.who_am_i(), KEY, resumes=True)
    assert session.own_entry == before


# -- who is no agent --------------------------------------------------------------------------------------------------


def test_hooks_stamp_and_leave_nothing_for_a_session_that_is_not_an_agent(
    session: JoinedSession,
) -> None:
    session.self_file.unlink()
    here = session.who_am_i()
    before = session.agents()
    hook_events.record_question(session.home, here, session.event(tool_use_id="t"))
    hook_events.record_question_answered(session.home, here, session.event(tool_use_id="t"))
    hook_events.record_permission_dialog(session.home, here, session.event(tool_name="Bash"), "s")
    hook_events.record_heartbeat(session.home, here, KEY, resumes=True)
    assert session.agents() == before
    assert not Path(session.home.state_folder).exists()


# -- a start ----------------------------------------------------------------------------------------------------------


def greet(session: FakeSession, source: str) -> str:
    joined = start.join_at_start(session.home, session.who_am_i(), session.environ, str(session.cwd), source)
    greeting = task_briefing.build_own_briefing(session.home, session.environ, "claude", joined.handle)
    return "\n".join((*joined.lines, greeting))


@pytest.mark.parametrize("source", ["startup", "resume", "clear", "compact", ""])
def test_session_joined_outside_a_row_is_told_who_it_is_at_start(session: JoinedSession, source: str) -> None:
    session.register(dialog="d", stop_at=session.timestamp_ago(0), note="n")
    assert greet(session, source).startswith("You are @h, ")
    gone = source not in {"clear", "compact"}
    assert ({"dialog", "stop_at"} & set(session.own_entry) == set()) is gone
    assert session.own_entry["note"] == "n"


def test_start_outside_a_row_says_and_joins_nothing_for_a_session_that_is_not_an_agent(session: JoinedSession) -> None:
    session.self_file.unlink()
    before = session.agents()
    assert greet(session, "startup") == ""
    assert session.agents() == before


@pytest.mark.parametrize("source", ["startup", "compact"])
def test_session_in_a_row_joins_at_start(comm_home: Path, source: str) -> None:
    session = FakeSession(comm_home.parent).in_row("ws-1")
    text = greet(session, source)
    assert ("You are @alpha-Box-A, " in text, "BOOTSTRAP" in text, "inbox" in text) == (True, False, False)
    assert session.agents()["alpha-Box-A"]["workspace_id"] == "ws-1"


@pytest.mark.parametrize(("source", "kept"), [("resume", "for the refunds task"), ("startup", None)])
def test_declared_wait_outlasts_a_restart_of_the_same_conversation(comm_home, source, kept):
    session = FakeSession(comm_home.parent).in_row("ws-1")
    greet(session, "startup")
    wait = StatusUpdate(facts.StatusSubcommand.WAITING, "for the refunds task")
    apply_status_updates(session.home, "alpha-Box-A", "ws-1", [wait], RegistryLockTimeout.RULED)
    greet(session, source)
    assert session.agents()["alpha-Box-A"].get("waiting") == kept


def test_row_that_may_not_join_is_told_why_at_start(comm_home: Path) -> None:
    session = FakeSession(comm_home.parent).in_row("ws-1").write_self_file("x\nrepo=other\nroot=/elsewhere\n")
    text = greet(session, "startup")
    assert "You are @" not in text
    assert "REFUSED: " in text


def test_start_clears_the_turn_of_an_earlier_process_that_died_in_it(session: JoinedSession) -> None:
    session.prompt("go")
    session.environ[scratch.SESSION_ID_VARIABLE] = KEY
    greet(session, "resume")
    assert turns.get_running_turn(session.home, session.who_am_i().self_file, KEY) is None
    assert "floor" not in joined_anew(session)


def joined_anew(session: FakeSession) -> dict[str, Any]:
    outcome = joining.register_session(session.home, session.environ, str(session.cwd), JoinRequest())
    assert isinstance(outcome, joining.JoinSuccess)
    entry: dict[str, Any] = session.agents()[outcome.handle]
    return entry


def test_renewed_stamps_update_the_state_and_summary_from_the_facts() -> None:
    entry = {"floor": "user", "note": "n", "state": "odd", "summary": "odd"}
    after = facts.refresh_entry_timestamps(entry, Timestamp("2026-01-02T03:04:05Z"))
    assert (after["state"], after["summary"]) == ("working", "n")
    assert after["last_seen"] == after["status_at"] == "2026-01-02T03:04:05Z"
    assert entry["state"] == "odd"
