"""The end-of-turn check: what holds a turn, how often, and what is stamped when it passes."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.comm import registry
from sot_tui.hooks import stop_feedback, turn_end
from sot_tui.session import scratch, turns
from tests.support.joined_session import KEY, MAIL, JoinedSession


@pytest.fixture
def session(comm_home: Path) -> JoinedSession:
    return JoinedSession(comm_home.parent)


# -- what holds it ----------------------------------------------------------------------------------------------------


def test_turn_when_a_batch_waits_then_it_is_held_once_and_a_new_batch_holds_it_again(session: JoinedSession) -> None:
    session.write_inbox("peer", "peer")
    assert session.assert_turn_continues() == MAIL
    assert session.read_scratch_file(f"mail-{KEY}.tick") == "2"
    assert session.assert_turn_ends(held_before=True) == ()
    session.write_inbox("peer", "peer", "peer")
    assert session.assert_turn_continues() == MAIL
    assert session.assert_turn_ends() == ()


def test_turn_when_the_inbox_is_shorter_than_it_was_then_what_waits_is_new(session: JoinedSession) -> None:
    session.write_inbox("peer", "peer", "peer")
    session.assert_turn_continues()
    session.write_inbox("peer")
    assert session.assert_turn_continues() == MAIL


def test_turn_when_nothing_remembers_then_a_torn_memory_counts_as_none(session: JoinedSession) -> None:
    session.write_inbox("peer")
    scratch.write_file(session.home, f"mail-{KEY}.tick", "")
    assert session.assert_turn_continues() == MAIL


def test_turn_when_another_session_of_the_handle_ends_one_then_it_is_held_for_itself(session: JoinedSession) -> None:
    session.write_inbox("peer")
    session.assert_turn_continues()
    assert session.assert_turn_continues(session="other") == MAIL


def test_turn_when_the_agent_gives_no_id_then_it_is_held_but_not_twice_in_a_row(session: JoinedSession) -> None:
    session.write_inbox("peer")
    assert session.assert_turn_continues(session="") == MAIL
    assert session.assert_turn_ends(session="", held_before=True) == ()
    assert not Path(session.home.state_folder).exists()


@pytest.mark.parametrize("cap", [1, 3, 8])
def test_turn_when_held_as_often_as_the_agent_allows_then_it_ends_stamped(session: JoinedSession, cap: int) -> None:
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
def test_turn_when_the_agent_knows_no_bound_then_every_new_batch_holds_it(session: JoinedSession, cap: int) -> None:
    session.write_transcript()
    for count in range(1, 12):
        session.write_inbox(*["peer"] * count)
        session.assert_turn_continues(held_before=True, hold_limit=cap)


@pytest.mark.parametrize(
    ("said", "cap"), [("", 8), ("3", 3), ("0", 0), ("-1", -1), ("x", 8), ("9" * 5000, 8), (" 4 ", 4)]
)
def test_cap_when_said_then_it_is_read_as_the_agent_reads_it(said: str, cap: int) -> None:
    assert turn_end.read_max_stop_hook_continuations({turn_end.HOLD_LIMIT_VARIABLE: said}) == cap
    assert turn_end.read_max_stop_hook_continuations({}) == 8


def test_count_of_holds_when_an_earlier_turn_was_broken_off_then_it_starts_anew(session: JoinedSession) -> None:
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


def test_turn_when_nothing_can_be_remembered_then_it_is_held_once_and_not_for_ever(session: JoinedSession) -> None:
    """With a full disk the turn goes on: an agent without a bound of its own would be held without end."""
    session.register(floor="user")
    session.write_inbox("peer")
    session.home = session.home._replace(disk=_Full())
    assert session.assert_turn_continues() == MAIL
    assert session.assert_turn_ends(held_before=True) == ()
    assert session.own_entry["state"] == "done"


class _FullForMail(Disk):
    """A disk on which what is remembered of mail cannot be written, and the rest can."""

    def open(self, path: str, flags: int) -> int:
        if "/state/.mail-" in path and flags & 3:
            raise OSError(28, "No space left on device", path)
        return super().open(path, flags)


def test_turn_when_only_a_part_can_be_remembered_then_nothing_of_it_stays_and_the_turn_goes_on(
    session: JoinedSession,
) -> None:
    Path(session.home.inbox_lock_path("h")).mkdir()
    session.enable_inbox_locks()
    session.register()
    session.write_inbox("peer")
    session.home = session.home._replace(disk=_FullForMail())
    assert session.assert_turn_ends(held_before=True) == ()
    assert not [name for name in os.listdir(session.home.state_folder) if "tick" in name]


def test_turn_when_an_earlier_one_was_held_and_never_ended_then_its_notices_are_none_of_this_one(
    session: JoinedSession,
) -> None:
    stop_feedback.record_stop_hook_notice(session.home, KEY, "of an earlier turn")
    session.write_inbox("peer")
    assert session.assert_turn_continues() == MAIL
    assert stop_feedback.read_stop_hook_notices(session.home, KEY) == [MAIL]


def test_running_when_a_turn_was_begun_then_it_is_its_own_session_s_alone_until_it_ends(session: JoinedSession) -> None:
    home, slot = session.home, session.who_am_i().self_file
    turns.record_turn_start(home, slot, "", "user")
    assert turns.get_running_turn(home, slot, "") is None
    turns.record_turn_start(home, slot, KEY, "machine")
    assert turns.get_running_turn(home, slot, KEY) == turns.RunningTurn("machine", session.timestamp_ago(0))
    assert turns.get_running_turn(home, slot, "other") is None
    assert turns.get_running_turn(home, slot, "") is None
    turns.record_turn_end(home, slot)
    assert turns.get_running_turn(home, slot, KEY) is None


def test_hold_when_it_could_not_be_told_then_nothing_is_remembered_of_it(session: JoinedSession) -> None:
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


def test_fault_when_it_lasts_then_it_holds_one_turn_and_is_named_in_every_block(faulty: JoinedSession) -> None:
    """RDR-09: whenever the hook holds a turn, its message mentions the lock fault."""
    assert faulty.assert_turn_continues() == LOCK
    assert faulty.assert_turn_ends() == ()
    faulty.write_inbox("peer")
    assert faulty.assert_turn_continues() == f"{LOCK}\n{MAIL}"
    assert faulty.assert_turn_ends() == ()


def test_fault_when_it_is_over_then_the_next_one_is_told_anew(faulty: JoinedSession) -> None:
    faulty.assert_turn_continues()
    lock = Path(faulty.home.inbox_lock_path("h"))
    lock.rmdir()
    assert faulty.assert_turn_ends() == ()
    assert faulty.read_scratch_file(f"lock-fault-h.{KEY}.tick") is None
    lock.unlink()
    lock.mkdir()
    assert faulty.assert_turn_continues() == LOCK


def test_count_when_it_fails_then_it_is_named_and_never_read_as_none(session: JoinedSession) -> None:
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
def test_turn_when_it_passes_then_its_marker_and_its_stop_are_one_stamp(
    session: JoinedSession, facts: dict[str, str], texts: list[str], state: tuple[str, str]
) -> None:
    session.register(**facts)
    session.write_transcript(*texts)
    assert session.assert_turn_ends() == ()
    assert (session.own_entry["state"], session.own_entry["summary"]) == state
    assert not {"floor", "dialog", "stop_at"} & set(session.own_entry)
    assert ("done" in session.own_entry) is (state[0] == "done")
    assert session.own_entry["last_seen"] == session.own_entry["status_at"] == session.timestamp_ago(0)


def test_turn_when_it_is_held_then_only_the_mark_is_stamped(session: JoinedSession) -> None:
    """WAK-15: a report marker does not get past unread mail; it takes effect once the turn may end."""
    session.register(floor="user", note="n")
    session.write_transcript("SITREP: done")
    session.write_inbox("peer")
    before = session.own_entry
    session.assert_turn_continues()
    assert session.own_entry == {**before, "stop_at": session.timestamp_ago(0)}
    session.assert_turn_ends(held_before=True)
    assert (session.own_entry["state"], session.own_entry["summary"]) == ("done", "done")


def test_turn_when_it_began_after_a_marker_then_the_note_of_its_start_tells(session: JoinedSession) -> None:
    session.register()
    session.prompt("go")
    said = '"message":{"role":"assistant","content":"SITREP: x"}'
    session.transcript.write_text('{"type":"assistant","timestamp":"2026-01-02T03:00:00.000Z",' + said + "}\n")
    assert session.assert_turn_ends() == ()
    assert session.own_entry["summary"] == ""


def test_turn_when_it_passes_then_what_was_kept_for_it_is_gone(session: JoinedSession) -> None:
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


def test_turn_when_another_row_took_the_handle_meanwhile_then_nothing_is_stamped(session: JoinedSession) -> None:
    here = session.who_am_i()
    session.write_registry({"h": session.entry(workspace_id="ws-9", floor="user")})
    before = session.agents()
    outcome = turn_end.decide_whether_turn_may_end(session.home, here, turn_end.TurnEndEvent(KEY, False, "", ""))
    assert outcome == turn_end.AllowTurnEndDecision()
    assert session.agents() == before


def test_turn_when_the_registry_cannot_be_written_then_it_ends_and_says_so(
    session: JoinedSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "0")
    here = session.who_am_i()
    Path(session.home.registry_path).write_text("broken")
    outcome = turn_end.decide_whether_turn_may_end(session.home, here, turn_end.TurnEndEvent(KEY, False, "", ""))
    assert outcome == turn_end.AllowTurnEndDecision((registry.NOT_WRITTEN,))


def test_scratch_when_two_write_at_once_then_neither_fails(session: JoinedSession) -> None:
    """The folder is made by the first who needs it, which may be another one just then."""

    class Racing(Disk):
        def mkdir(self, path: str) -> None:
            super().mkdir(path)
            super().mkdir(path)

    home = session.home._replace(disk=Racing())
    assert scratch.write_file(home, "x.tick", "1")
    assert scratch.read_file(home, "x.tick") == "1"
