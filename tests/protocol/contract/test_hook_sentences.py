"""The rules for hooks and session start, including those that are newer than the golden cases."""

import json
from pathlib import Path

import pytest

from sot_tui.hooks import hook_events
from sot_tui.identity import entry_updates, start as session_start
from sot_tui.identity.start import SessionStartResult
from tests.support.fake_session import FakeSession
from tests.support.joined_session import KEY, MAIL, JoinedSession


@pytest.fixture
def session(comm_home: Path) -> JoinedSession:
    return JoinedSession(comm_home.parent)


# -- the end of a turn ------------------------------------------------------------------------------------------------


def test_turn_may_not_finish_while_directed_mail_waits(session: JoinedSession) -> None:
    """WAK-14: unread mail keeps a turn from ending.

    The wording comes from the golden cases `hook-stop-mail` and `hook-stop-marker-mail`.
    """
    session.write_inbox("peer")
    assert session.assert_turn_continues() == MAIL


@pytest.mark.parametrize(
    ("sender", "to"),
    [("peer", ""), ("h", "h"), ("peer", "someone-else"), ("peer", 7), ("peer", None), ("peer", "H")],
)
def test_line_that_is_not_directed_to_the_handle_does_not_hold_the_turn(
    session: JoinedSession, sender: str, to: object
) -> None:
    """FRM-11, FRM-12: only mail from someone else, addressed to this handle, holds a turn.

    The golden cases `hook-stop-broadcast` and `hook-stop-other-handle` come from a client that predates this rule.
    """
    session.write_inbox(sender, to=to)
    assert session.assert_turn_ends() == ()
    assert session.read_scratch_file(f"mail-{KEY}.tick") is None


def test_stop_mark_is_stamped_when_the_hook_starts_and_deleted_when_the_turn_ends(session: JoinedSession) -> None:
    """REG-20, WAK-12: `stop_at` is set while the Stop hook runs and is gone once the turn is over.

    The client behind the golden case `hook-stop-plain` leaves it in place.
    """
    session.register(floor="user")
    session.write_inbox("peer")
    session.assert_turn_continues()
    assert session.own_entry["stop_at"] == session.timestamp_ago(0)
    session.assert_turn_ends(held_before=True)
    assert "stop_at" not in session.own_entry


def test_hook_reports_an_inbox_that_is_being_written_and_does_not_hold_the_turn(
    session: JoinedSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    """RDR-05: if the inbox is locked, the Stop hook reports that and lets the turn end."""
    import fcntl

    monkeypatch.setenv("SOT_INBOX_READ_WAIT_SECS", "0")
    session.enable_inbox_locks()
    session.write_inbox("peer")
    with Path(session.home.inbox_lock_path("h")).open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        notes = session.assert_turn_ends()
    assert notes == (
        "comm-status-idle: the inbox for @h is being written; it will be checked again at the next turn end",
    )
    assert session.assert_turn_continues() == MAIL


def test_turn_is_not_held_for_a_handle_that_another_row_holds(session: JoinedSession) -> None:
    """HLD-05: a session outside the owning row has no handle, so that row's mail cannot hold its turn."""
    session.write_registry({"h": session.entry(workspace_id="ws-9")})
    session.write_inbox("peer")
    here = session.who_am_i()
    assert entry_updates.get_own_registry_entry(here) is None
    assert here.name == ""


# -- the state --------------------------------------------------------------------------------------------------------


def test_turn_started_by_the_wake_line_counts_as_started_by_a_machine(session: JoinedSession) -> None:
    """WAK-04, REG-14, WRK-06: the wake line sets `floor` to `machine` and leaves `question` and `done` alone."""
    session.register(question="q", done=True)
    session.prompt("[sot-comm] you have mail: run comm-poll.sh")
    assert (session.own_entry["floor"], session.own_entry["question"], session.own_entry["done"]) == (
        "machine",
        "q",
        True,
    )
    session.prompt("and now?")
    assert session.own_entry["floor"] == "user"
    assert not {"question", "done"} & set(session.own_entry)


def test_question_from_the_agents_own_tool_blocks_it_with_the_question_text(session: JoinedSession) -> None:
    """WRK-14: a call to AskUserQuestion marks the session as blocked."""
    asked = session.event(tool_input={"questions": [{"question": "Which branch?"}]})
    hook_events.record_question(session.home, session.who_am_i(), asked)
    assert (session.own_entry["state"], session.own_entry["question"]) == ("blocked", "Which branch?")


# -- the start of a session -------------------------------------------------------------------------------------------


def start(session: FakeSession) -> SessionStartResult:
    return session_start.start_session(session.home, session.environ, str(session.cwd))


def test_last_line_of_a_start_names_the_handle_it_joined_as(session: JoinedSession) -> None:
    started = start(session)
    assert started.lines[-1] == "BOOTSTRAP-ARM handle=h identity=ok WAKE: daemon"
    assert started.notes == ()


def test_start_of_a_displaced_row_says_so_and_rejoins(comm_home: Path) -> None:
    """HLD-18: a row that lost its handle reports `@<h> moved to row <id>` at session start and takes it back."""
    session = FakeSession(comm_home.parent).in_row("ws-1").write_self_file("h\nrepo=alpha\nroot={root}\n")
    session.write_registry({"h": session.entry(workspace_id="ws-2")})
    started = start(session)
    assert started.lines[0].startswith("@h moved to row ws-2")
    assert started.lines[-1] == "BOOTSTRAP-ARM handle=h identity=ok WAKE: daemon"
    assert session.agents()["h"]["workspace_id"] == "ws-1"


def test_start_outside_any_row_reports_no_mismatch_if_a_tier_is_held(comm_home: Path) -> None:
    """HLD-12: falling back to the next derived name prints a single note and no warnings."""
    session = FakeSession(comm_home.parent)
    session.write_registry({"alpha-Box-A": session.entry(workspace_id="ws-1")})
    started = start(session)
    assert started.lines[0] == (
        "comm: @alpha-Box-A is held by a row; a session outside any row joins as @alpha-work-Box-A"
    )
    assert started.lines[-1] == "BOOTSTRAP-ARM handle=alpha-work-Box-A identity=ok WAKE: daemon"


def test_start_outside_any_row_steps_past_a_rows_handle_in_its_self_file(comm_home: Path) -> None:
    """HLD-11: a name remembered in the self file is given up if a row holds it."""
    session = FakeSession(comm_home.parent).write_self_file("h\nrepo=alpha\nroot={root}\n")
    session.write_registry({"h": session.entry(workspace_id="ws-1")})
    started = start(session)
    assert started.lines[0].startswith("comm: @h (named by this session's self file) is held by a row; ")
    assert started.lines[-1] == "BOOTSTRAP-ARM handle=alpha-Box-A identity=ok WAKE: daemon"
    assert "moved to row" not in "\n".join(started.lines)


def test_start_pinned_to_a_rows_handle_is_refused_but_the_session_still_starts(comm_home: Path) -> None:
    """HLD-10: a row's handle cannot be claimed through `--name` or `$SOT_COMM_NAME`."""
    session = FakeSession(comm_home.parent)
    session.write_registry({"h": session.entry(workspace_id="ws-1")})
    session.environ["SOT_COMM_NAME"] = "h"
    assert start(session).lines == (
        "comm-join.sh: REFUSING to join: @h is held by a row (row ws-1); a session outside any row cannot join as it",
        "BOOTSTRAP-ARM handle=none identity=FAIL WAKE: n/a",
    )


def test_start_is_refused_if_the_slot_names_another_project_unless_a_name_is_pinned(
    comm_home: Path,
) -> None:
    """As the golden case `start-slot-taken` has it, word for word."""
    session = FakeSession(comm_home.parent).write_self_file("x\nrepo=other\nroot=/elsewhere\n").write_registry({})
    started = start(session)
    assert started.lines == ("BOOTSTRAP-ARM handle=none identity=FAIL WAKE: n/a",)
    assert started.notes[1].startswith(f"REFUSED: {session.self_file} already names a different, validated identity")
    assert session.agents() == {}
    session.environ["SOT_COMM_NAME"] = "pinned"
    assert start(session).lines[-1] == "BOOTSTRAP-ARM handle=pinned identity=ok WAKE: daemon"


def test_start_reports_a_mismatch_if_it_steps_past_a_live_handle_of_another_root(comm_home: Path) -> None:
    session = FakeSession(comm_home.parent)
    session.write_registry({"alpha-Box-A": session.entry(root="/elsewhere")})
    started = start(session)
    assert started.lines[-1] == "BOOTSTRAP-ARM handle=alpha-work-Box-A identity=MISMATCH WAKE: daemon"
    assert "comm-join.sh --name alpha-Box-A" in started.lines[1]


def test_refused_process_writes_nothing_and_still_starts(comm_home: Path) -> None:
    session = FakeSession(comm_home.parent).with_ancestors(["codex", "exec"], ["claude"])
    started = start(session)
    assert started.lines == ("BOOTSTRAP-ARM handle=none identity=FAIL WAKE: n/a",)
    assert "this process runs under codex, started inside claude's session" in started.notes[0]
    assert not comm_home.exists()


@pytest.mark.parametrize("text", ["", "broken", '{"agents":[]}'])
def test_start_reports_an_unreadable_registry_and_continues(comm_home: Path, text: str) -> None:
    session = FakeSession(comm_home.parent).registry(text)
    assert start(session).lines == (
        "comm: the registry could not be read, so no handle was derived; nothing was written",
        "BOOTSTRAP-ARM handle=none identity=FAIL WAKE: n/a",
    )


def test_start_reports_an_invalid_variable_and_continues(comm_home: Path) -> None:
    session = FakeSession(comm_home.parent)
    session.environ["SOT_WORKSPACE_ID"] = "a/b"
    started = start(session)
    assert started.lines == ("BOOTSTRAP-ARM handle=none identity=FAIL WAKE: n/a",)
    assert started.notes == ("comm-session-start: SOT_WORKSPACE_ID='a/b' is no row id",)


def test_feedback_of_a_held_turn_is_stored_as_one_json_text_on_a_line(session: JoinedSession) -> None:
    """LAY-16: the Stop hook's `mail-<key>.tick` and `stop-feedback-<key>.jsonl` live in `state/`."""
    session.write_transcript()
    session.write_inbox("peer")
    session.assert_turn_continues()
    assert session.read_scratch_file(f"stop-feedback-{KEY}.jsonl") == json.dumps(MAIL, ensure_ascii=False) + "\n"
