"""The end-of-turn check: what holds a turn, how often, and what is stamped when it passes."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.comm import questions, registry, scratch
from sot_tui.hooks import hook_events, stop_feedback, turn_end
from sot_tui.hooks.hook_input import HookInput
from sot_tui.identity import turns
from tests.support.joined_session import KEY, MAIL, JoinedSession
from tests.support.state_scene import scene

__all__ = ["scene"]


@pytest.fixture
def session(comm_home: Path) -> JoinedSession:
    return JoinedSession(comm_home.parent)


# -- what holds it ----------------------------------------------------------------------------------------------------


def test_each_new_batch_of_mail_holds_the_turn_once(session: JoinedSession) -> None:
    session.write_inbox("peer", "peer")
    assert session.assert_turn_continues() == MAIL
    assert session.read_scratch_file(f"mail-{KEY}.tick") == "2"
    assert session.assert_turn_ends(held_before=True) == ()
    session.write_inbox("peer", "peer", "peer")
    assert session.assert_turn_continues() == MAIL
    assert session.assert_turn_ends() == ()


def test_waiting_mail_counts_as_new_after_the_inbox_shrinks(session: JoinedSession) -> None:
    session.write_inbox("peer", "peer", "peer")
    session.assert_turn_continues()
    session.write_inbox("peer")
    assert session.assert_turn_continues() == MAIL


def test_truncated_record_of_announced_mail_counts_as_none(session: JoinedSession) -> None:
    session.write_inbox("peer")
    scratch.write_file(session.home, f"mail-{KEY}.tick", "")
    assert session.assert_turn_continues() == MAIL


def test_another_session_of_the_handle_has_its_turn_held_separately(session: JoinedSession) -> None:
    session.write_inbox("peer")
    session.assert_turn_continues()
    assert session.assert_turn_continues(session="other") == MAIL


def test_turn_without_a_session_id_is_held_but_not_twice_in_a_row(session: JoinedSession) -> None:
    session.write_inbox("peer")
    assert session.assert_turn_continues(session="") == MAIL
    assert session.assert_turn_ends(session="", held_before=True) == ()
    assert not Path(session.home.state_folder).exists()


@pytest.mark.parametrize("cap", [1, 3, 8])
def test_turn_ends_stamped_after_as_many_holds_as_the_agent_allows(session: JoinedSession, cap: int) -> None:
    """One hold more, and the agent would end the turn by itself: without a stop, so that the row stayed working."""
    session.register(floor="user")
    session.write_transcript("SITREP: all done")
    for count in range(1, cap + 1):
        session.write_inbox(*["peer"] * count)
        session.assert_turn_continues(held_before=count > 1, hold_limit=cap)
    session.write_inbox(*["peer"] * (cap + 1))
    assert session.assert_turn_ends(held_before=True, hold_limit=cap) == ()
    assert (session.own_entry["state"], session.own_entry["summary"]) == ("done", "all done")


@pytest.mark.parametrize("cap", [0, -1])
def test_every_new_batch_holds_the_turn_if_the_agent_has_no_hold_limit(session: JoinedSession, cap: int) -> None:
    session.write_transcript()
    for count in range(1, 12):
        session.write_inbox(*["peer"] * count)
        session.assert_turn_continues(held_before=True, hold_limit=cap)


@pytest.mark.parametrize(
    ("said", "cap"), [("", 8), ("3", 3), ("0", 0), ("-1", -1), ("x", 8), ("9" * 5000, 8), (" 4 ", 4)]
)
def test_hold_limit_is_parsed_the_way_the_agent_parses_it(said: str, cap: int) -> None:
    assert turn_end.read_max_stop_hook_continuations({turn_end.HOLD_LIMIT_VARIABLE: said}) == cap
    assert turn_end.read_max_stop_hook_continuations({}) == 8


def test_hold_count_restarts_after_an_aborted_turn(session: JoinedSession) -> None:
    session.write_transcript()
    session.write_inbox("peer")
    session.assert_turn_continues(hold_limit=1)
    session.write_inbox("peer", "peer")
    assert session.assert_turn_continues(held_before=False, hold_limit=1) == MAIL
    session.prompt("go on")
    session.write_inbox("peer", "peer", "peer")
    assert session.assert_turn_continues(held_before=True, hold_limit=1) == MAIL


class _Full(Disk):
    """A disk on which nothing new can be written below `state/`."""

    def open(self, path: str, flags: int) -> int:
        if "/state/" in path and flags & 3:
            raise OSError(28, "No space left on device", path)
        return super().open(path, flags)


def test_turn_is_held_only_once_if_nothing_can_be_saved(session: JoinedSession) -> None:
    """With a full disk the turn goes on: an agent without a bound of its own would be held without end."""
    session.register(floor="user")
    session.write_inbox("peer")
    session.home = session.home.replace(disk=_Full())
    assert session.assert_turn_continues() == MAIL
    assert session.assert_turn_ends(held_before=True) == ()
    assert session.own_entry["state"] == "done"


class _FullForMail(Disk):
    """A disk on which what is remembered of mail cannot be written, and the rest can."""

    def open(self, path: str, flags: int) -> int:
        if "/state/.mail-" in path and flags & 3:
            raise OSError(28, "No space left on device", path)
        return super().open(path, flags)


def test_partly_saved_hold_is_discarded_and_the_turn_goes_on(
    session: JoinedSession,
) -> None:
    Path(session.home.inbox_lock_path("h")).mkdir()
    session.enable_inbox_locks()
    session.register()
    session.write_inbox("peer")
    session.home = session.home.replace(disk=_FullForMail())
    assert session.assert_turn_ends(held_before=True) == ()
    assert not [name for name in os.listdir(session.home.state_folder) if "tick" in name]


def test_notices_of_an_earlier_unfinished_turn_do_not_count_for_this_one(
    session: JoinedSession,
) -> None:
    stop_feedback.record_stop_hook_notice(session.home, KEY, "of an earlier turn")
    session.write_inbox("peer")
    assert session.assert_turn_continues() == MAIL
    assert stop_feedback.read_stop_hook_notices(session.home, KEY) == [MAIL]


def test_running_turn_belongs_only_to_its_own_session_until_it_ends(session: JoinedSession) -> None:
    home = session.home
    slot = session.who_am_i().self_file
    turns.record_turn_start(home, slot, "", "user")
    assert turns.get_running_turn(home, slot, "") is None
    turns.record_turn_start(home, slot, KEY, "machine")
    assert turns.get_running_turn(home, slot, KEY) == turns.RunningTurn("machine", session.timestamp_ago(0))
    assert turns.get_running_turn(home, slot, "other") is None
    assert turns.get_running_turn(home, slot, "") is None
    turns.record_turn_end(home, slot)
    assert turns.get_running_turn(home, slot, KEY) is None


def test_hold_that_could_not_be_delivered_is_not_remembered(session: JoinedSession) -> None:
    session.write_inbox("peer")
    turn = turn_end.TurnEndEvent(KEY, held_before=False, transcript="", last_message="")
    hold = session.check(turn)
    assert isinstance(hold, turn_end.ContinueTurnDecision)
    assert session.read_scratch_file(f"mail-{KEY}.tick") is None
    turn_end.discard_unsent_notice_files(session.home, hold)
    assert list(Path(session.home.state_folder).iterdir()) == []
    assert session.assert_turn_continues() == MAIL


# -- faults of the inbox ----------------------------------------------------------------------------------------------


LOCK = "WARNING: the inbox lock for @h failed (cannot open its lock file) — reading without it; a line may show twice, "
LOCK += "none is lost"


@pytest.fixture
def faulty(session: JoinedSession) -> JoinedSession:
    """Return a session whose inbox lock cannot be opened."""
    Path(session.home.inbox_lock_path("h")).mkdir()
    session.enable_inbox_locks()
    session.write_inbox()
    return session


def test_lasting_fault_holds_one_turn_and_is_named_in_every_hold(faulty: JoinedSession) -> None:
    """RDR-09: whenever the hook holds a turn, its message mentions the lock fault."""
    assert faulty.assert_turn_continues() == LOCK
    assert faulty.assert_turn_ends() == ()
    faulty.write_inbox("peer")
    assert faulty.assert_turn_continues() == f"{LOCK}\n{MAIL}"
    assert faulty.assert_turn_ends() == ()


def test_new_fault_is_reported_again_after_the_last_one_is_over(faulty: JoinedSession) -> None:
    faulty.assert_turn_continues()
    lock = Path(faulty.home.inbox_lock_path("h"))
    lock.rmdir()
    assert faulty.assert_turn_ends() == ()
    assert faulty.read_scratch_file(f"lock-fault-h.{KEY}.tick") is None
    lock.unlink()
    lock.mkdir()
    assert faulty.assert_turn_continues() == LOCK


def test_failed_mail_count_is_reported_and_never_read_as_zero(session: JoinedSession) -> None:
    """RDR-07: a failure to count unread mail produces a warning and is not mistaken for an empty inbox."""
    Path(session.home.inbox_path("h")).mkdir()
    warning = "WARNING: the unread count for @h failed (Is a directory) — run comm-poll.sh to read your mail"
    assert session.assert_turn_continues() == warning
    assert session.assert_turn_ends() == ()


# -- what is stamped --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("facts", "texts", "state"),
    [
        ({"floor": "user", "note": "n"}, [], ("done", "n")),
        ({"floor": "machine", "note": "n"}, [], ("idle", "n")),
        ({"floor": "machine"}, ["SITREP: it is built"], ("done", "it is built")),
        ({"floor": "user", "note": "n"}, ["SITREP-QUESTION: which?"], ("blocked", "which?")),
        ({"floor": "user", "question": "old", "note": "n"}, ["SITREP-WAITING: CI"], ("blocked", "old")),
        ({"floor": "user"}, ["SITREP: early", "SITREP-WAITING: CI", "bye"], ("waiting", "CI")),
        ({"floor": "user", "question": "q"}, ["SITREP:"], ("done", "")),
        ({"floor": "user", "dialog": "Allow Bash?"}, [], ("done", "")),
    ],
)
def test_ending_turn_writes_its_marker_and_its_stop_in_one_stamp(
    session: JoinedSession, facts: dict[str, str], texts: list[str], state: tuple[str, str]
) -> None:
    session.register(**facts)
    session.write_transcript(*texts)
    assert session.assert_turn_ends() == ()
    assert (session.own_entry["state"], session.own_entry["summary"]) == state
    assert not {"floor", "dialog", "stop_at"} & set(session.own_entry)
    assert ("done" in session.own_entry) is (state[0] == "done")
    assert session.own_entry["last_seen"] == session.own_entry["status_at"] == session.timestamp_ago(0)


def test_held_turn_stamps_only_the_stop_time(session: JoinedSession) -> None:
    """WAK-15: a report marker does not get past unread mail; it takes effect once the turn may end."""
    session.register(floor="user", note="n")
    session.write_transcript("SITREP: done")
    session.write_inbox("peer")
    before = session.own_entry
    session.assert_turn_continues()
    assert session.own_entry == {**before, "stop_at": session.timestamp_ago(0)}
    session.assert_turn_ends(held_before=True)
    assert (session.own_entry["state"], session.own_entry["summary"]) == ("done", "done")


def test_start_note_of_a_turn_excludes_an_earlier_marker(session: JoinedSession) -> None:
    session.register()
    session.prompt("go")
    said = '"message":{"role":"assistant","content":"SITREP: x"}'
    session.transcript.write_text('{"type":"assistant","timestamp":"2026-01-02T03:00:00.000Z",' + said + "}\n")
    assert session.assert_turn_ends() == ()
    assert session.own_entry["summary"] == ""


def test_scratch_files_of_a_turn_are_removed_when_it_ends(session: JoinedSession) -> None:
    session.register()
    session.write_transcript()
    session.prompt("go")
    slot = session.who_am_i().self_file
    assert turns.get_running_turn(session.home, slot, KEY)
    session.write_inbox("peer")
    session.assert_turn_continues()
    assert session.read_scratch_file(f"stop-feedback-{KEY}.jsonl")
    session.assert_turn_ends(held_before=True)
    assert session.read_scratch_file(f"stop-feedback-{KEY}.jsonl") is None
    assert turns.get_running_turn(session.home, slot, KEY) is None


def test_nothing_is_stamped_if_another_row_took_the_handle_during_the_turn(session: JoinedSession) -> None:
    here = session.who_am_i()
    session.write_registry({"h": session.entry(workspace_id="ws-9", floor="user")})
    before = session.agents()
    outcome = turn_end.decide_whether_turn_may_end(session.home, here, turn_end.TurnEndEvent(KEY, False, "", ""))
    assert outcome == turn_end.AllowTurnEndDecision()
    assert session.agents() == before


def test_turn_ends_and_reports_an_unwritable_registry(session: JoinedSession, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "0")
    here = session.who_am_i()
    Path(session.home.registry_path).write_text("broken")
    outcome = turn_end.decide_whether_turn_may_end(session.home, here, turn_end.TurnEndEvent(KEY, False, "", ""))
    assert outcome == turn_end.AllowTurnEndDecision((registry.NOT_WRITTEN,))


@pytest.mark.guard
def test_with_an_unreadable_registry_only_its_own_mail_holds_a_turn_and_only_once(session):
    def is_held(**fields):
        turn = turn_end.TurnEndEvent(KEY, held_before=False, transcript="", last_message="", **fields)
        outcome = turn_end.decide_turn_end_without_registry(session.home, session.who_am_i(), turn)
        if isinstance(outcome, turn_end.ContinueTurnDecision):
            turn_end.record_that_turn_was_extended(session.home, outcome)
        return isinstance(outcome, turn_end.ContinueTurnDecision)

    assert not is_held()
    session.write_inbox("peer")
    assert [is_held(is_other_agents_handle=True), is_held(), is_held()] == [False, True, False]
    session.end()
    assert is_held(), "the registry was readable in between"


@pytest.mark.guard
def test_interrupted_turn_is_not_finished_work(session):
    session.register(floor="user")
    hook_events.record_interrupt(session.home, session.who_am_i())
    assert not session.own_entry.get("done")


@pytest.mark.guard
@pytest.mark.parametrize(
    "end_turn",
    [hook_events.record_interrupt, lambda home, context: hook_events.record_turn_failure(home, context, HookInput({}))],
    ids=["interrupt", "failure"],
)
def test_turn_that_ends_early_is_over_and_says_so_even_if_the_registry_breaks(session, end_turn):
    session.prompt("go")
    context = session.who_am_i()
    session.registry("{")
    assert end_turn(session.home, context)
    assert turns.get_running_turn(session.home, context.self_file, KEY) is None


def test_two_concurrent_scratch_writes_both_succeed(session: JoinedSession) -> None:
    """The folder is made by the first who needs it, which may be another one just then."""

    class Racing(Disk):
        def mkdir(self, path: str) -> None:
            super().mkdir(path)
            super().mkdir(path)

    home = session.home.replace(disk=Racing())
    assert scratch.write_file(home, "x.tick", "1")
    assert scratch.read_file(home, "x.tick") == "1"


def receive_question(session):
    session.enable_inbox_locks()
    frame = {"from": "peer", "to": "h", "msg": "[question 00000001] Which?"}
    Path(session.home.inbox_path("h")).write_text(json.dumps(frame) + "\n")


def count_replies(session):
    path = Path(session.home.inbox_path("peer"))
    return path.read_text().count(questions.NO_ANSWER) if path.exists() else 0


@pytest.mark.guard
def test_ignored_question_gets_one_reminder_and_the_asker_is_told(session):
    receive_question(session)
    session.assert_turn_ends(notified_after_turn=True)
    assert count_replies(session) == 0, "the agent has not heard of it yet"
    session.assert_turn_continues()
    reminder = session.assert_turn_continues(held_before=True)
    assert "00000001" in reminder
    assert "Which?" not in reminder, "an agent trusts a hook more than mail"
    session.assert_turn_ends(held_before=True)
    assert count_replies(session) == 1


@pytest.mark.guard
@pytest.mark.parametrize("is_answered", [True, False])
def test_turn_just_ends_if_the_question_is_answered_or_is_for_another_agent(session, is_answered):
    receive_question(session)
    session.assert_turn_continues()
    Path(session.home.cursor_path("h")).write_text("1\n")
    Path(questions.reply_log_path(session.home, "h")).write_text("answer 00000001\n" * is_answered)
    session.assert_turn_ends(is_other_agents_handle=not is_answered)
    assert count_replies(session) == 0


@pytest.mark.guard
def test_mail_does_not_hold_a_turn_if_it_is_for_another_agent_or_is_announced_later(session):
    session.write_inbox("peer")
    session.assert_turn_ends(is_other_agents_handle=True)
    session.assert_turn_ends(notified_after_turn=True)


@pytest.mark.guard
def test_dialog_of_a_session_that_has_not_joined_leaves_the_registry_alone(session):
    session.write_registry({})
    context = session.who_am_i()
    session.registry("{")
    assert hook_events.record_permission_dialog(session.home, context, HookInput({}), KEY) == ""


@pytest.mark.guard
def test_other_notices_are_read_if_a_crash_truncated_the_last_one(scene):
    scene.write(f"{scene.home.state_folder}/stop-feedback-s.jsonl", '"whole"', '"to')
    assert stop_feedback.read_stop_hook_notices(scene.home, "s") == ["whole"]
