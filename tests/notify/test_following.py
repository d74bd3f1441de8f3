"""The decision log as it grows: what is new is told once, whatever happens to the file."""

import os
from pathlib import Path

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.notify import decision_log, engine_pushes, event as events
from sot_tui.notify.decide import SEND, SILENT
from sot_tui.notify.decision_feed import (
    ENTRIES_LOST,
    MAX_POLL_BYTES,
    DecisionFeedEntry,
    DecisionLogFollower,
    parse_decision_feed_entry,
)
from tests.notify.sample_events import STOP
from tests.notify.stand_ins import home
from tests.support.process_resources import list_open_files_below

__all__ = ["home"]

EVENT = events.NotifyEvent(
    1, "claude-code", "s", events.IGNORED, "Stop", "", "c", "", "", "", "", "", "", goal_active=False
)


class Log:
    """A decision log, and somebody who follows it."""

    def __init__(self, short_tmp_path: Path) -> None:
        self.home = CommHome(str(short_tmp_path / "comm"))
        self.base = str(short_tmp_path / "base")
        self.file = Path(self.base, decision_log.FILE_NAME)
        self.following = DecisionLogFollower(self.home, self.base)

    def add(self, title: str) -> None:
        assert decision_log.append_decision_log_entry(
            self.home, self.base, EVENT, decision_log.DecisionLogEntry(SEND, "why", title=title)
        )

    def news(self) -> list[str]:
        return [one.message for one in self.following.read_new_entries()]


@pytest.fixture
def log(short_tmp_path: Path) -> Log:
    return Log(short_tmp_path)


def sent(*titles: str) -> list[str]:
    return [f"“{title}” was sent to your phone (why)" for title in titles]


def test_follower_reports_each_new_line_once_and_no_history(log: Log) -> None:
    log.add("old")
    assert log.news() == []
    log.add("a")
    log.add("b")
    assert log.news() == sent("a", "b")
    assert log.news() == []


def test_all_of_a_log_that_did_not_exist_at_first_is_new(log: Log) -> None:
    assert log.news() == []
    log.add("first")
    assert log.news() == sent("first")


def test_rest_of_a_rotated_log_is_reported_first(log: Log) -> None:
    log.news()
    log.add("a")
    assert log.news() == sent("a")
    log.add("b")
    log.file.rename(f"{log.file}.1")
    log.add("c")
    assert log.news() == sent("b", "c")
    assert log.news() == []


def put_aside(log: Log) -> None:
    log.file.rename(f"{log.file}.1")


def test_follower_reads_both_logs_after_two_rotations_and_warns_of_a_possible_gap(log: Log) -> None:
    log.add("long before")
    put_aside(log)
    log.news()
    log.add("a")
    assert log.news() == sent("a")
    log.add("b")
    put_aside(log)
    log.add("c")
    put_aside(log)
    log.add("d")
    assert log.news() == [*sent("b"), ENTRIES_LOST, *sent("c", "d")]
    log.add("e")
    assert log.news() == sent("e")


def test_older_log_is_not_reported_when_the_current_one_is_removed(log: Log) -> None:
    log.add("long before")
    put_aside(log)
    log.add("before")
    log.news()
    log.file.unlink()
    log.add("new")
    assert log.news() == sent("new")


def test_next_read_reports_everything_after_one_fails_halfway(log: Log) -> None:
    log.news()
    log.add("a")
    log.news()
    log.add("b")
    put_aside(log)
    log.file.mkdir()
    with pytest.raises(UnreadableError):
        log.news()
    log.file.rmdir()
    log.add("c")
    assert log.news() == sent("b", "c")


def test_closed_follower_leaves_no_file_open(log: Log) -> None:
    log.add("a")
    for _ in range(3):
        log.news()
        log.add("b")
        put_aside(log)
        log.add("c")
        put_aside(log)
        log.add("d")
    log.news()
    assert list_open_files_below(log.base)
    log.following.close()
    assert not list_open_files_below(log.base)


def test_truncated_or_replaced_log_is_read_from_its_start(log: Log) -> None:
    log.add("long before")
    log.news()
    log.file.write_bytes(b"")
    log.add("x")
    assert log.news() == sent("x")
    log.file.unlink()
    assert log.news() == []
    log.add("y")
    assert log.news() == sent("y")


def test_partial_line_is_held_until_the_rest_arrives(log: Log) -> None:
    log.news()
    log.add("a")
    whole = log.file.read_bytes()
    log.file.write_bytes(whole[:20])
    assert log.news() == []
    with log.file.open("ab") as file:
        file.write(whole[20:])
    assert log.news() == sent("a")


def test_follower_that_falls_behind_gives_the_newest_lines_and_how_much_it_skipped(log: Log) -> None:
    log.news()
    count = 2 * MAX_POLL_BYTES // 100
    for number in range(count):
        log.add(str(number))
    told = log.news()
    assert "bytes of decisions came at once and are not shown" in told[0]
    assert told[-1:] == sent(str(count - 1))
    assert len(told) < count
    assert log.news() == []


def test_unreadable_log_is_reported_and_nothing_is_lost(log: Log) -> None:
    log.add("old")
    log.news()
    log.add("a")
    aside = log.file.with_suffix(".aside")
    log.file.rename(aside)
    log.file.mkdir()
    with pytest.raises(UnreadableError, match="could not be read"):
        log.news()
    log.file.rmdir()
    aside.rename(log.file)
    assert log.news() == sent("a")


def line(**said: object) -> bytes:
    import json

    return json.dumps({"harness": "pi", "event": "stop", "outcome": SILENT, "reason": "r", **said}).encode()


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (line(), ("pi stop: no push (r)", True, False)),
        (line(outcome=SEND, title="T"), ("“T” was sent to your phone (r)", True, True)),
        (line(outcome=SEND), ("pi stop was sent to your phone (r)", True, True)),
        (line(outcome=SEND, reason="r (send failed)"), ("pi stop was not delivered (r)", False, True)),
        (
            line(outcome=SEND, reason="r (held back: quiet hours)"),
            ("pi stop is held back until the quiet hours are over (r)", True, True),
        ),
        (line(outcome=SEND, reason="r (enriched)"), ("pi stop was sent to your phone (r)", True, True)),
        (
            line(outcome=SEND, reason="r (enrichment failed: helper unavailable)"),
            ("pi stop was sent to your phone (r)", True, True),
        ),
        (
            line(outcome=SEND, reason="r (enrichment failed: helper timed out)"),
            (
                "pi stop was sent to your phone (r; in the agent's own words, not in one sentence: helper timed out)",
                True,
                True,
            ),
        ),
        (line(outcome=SEND, title="a\x1b]0;b\x07"), ("“a␛]0;b␇” was sent to your phone (r)", True, True)),
        (
            line(harness=engine_pushes.HARNESS, event=engine_pushes.MAIL, outcome=SEND, title="T"),
            ("“T” was sent to your phone (r)", True, True),
        ),
        *(
            (
                line(harness=engine_pushes.HARNESS, event=event, outcome=SEND, title="T", reason="r (send failed)"),
                ("“T” was not delivered (r); it is tried again", False, True),
            )
            for event in (engine_pushes.MAIL, engine_pushes.LOCK, engine_pushes.DIGEST)
        ),
        (
            line(
                harness=engine_pushes.HARNESS,
                event=engine_pushes.TEST,
                outcome=SEND,
                title="T",
                reason="r (send failed)",
            ),
            ("“T” was not delivered (r)", False, True),
        ),
        (
            line(outcome=SEND, title="T", composition_error="dry run"),
            ("a rehearsal of “T”: nothing was sent (r)", True, False),
        ),
        (line(outcome=SEND, dry_run=True), ("a rehearsal of pi stop: nothing was sent (r)", True, False)),
        (line(dry_run=True), ("a rehearsal of pi stop: nothing was sent (r)", True, False)),
        (line(outcome=SEND, dry_run="yes"), ("pi stop was sent to your phone (r)", True, True)),
        (line(reason=7), None),
        (b"[]", None),
        (b"", None),
        (b"\xff", None),
    ],
)
def test_parsed_line_gives_the_outcome_of_the_decision(data: bytes, words: tuple[object, ...] | None) -> None:
    found: DecisionFeedEntry | None = parse_decision_feed_entry(data)
    assert (None if found is None else (found.message, found.succeeded, found.pushed)) == words


@pytest.mark.parametrize(
    ("at", "seconds"),
    [
        ("1970-01-01T00:00:01.500000Z", 1.5),
        ("1970-01-01T02:00:01.123456789+02:00", 1.123456),
        ("1970-01-01T00:00:02", 2.0),
        ("yesterday", None),
        (7, None),
    ],
)
def test_line_with_a_timestamp_is_dated_by_it(at: object, seconds: float | None) -> None:
    found = parse_decision_feed_entry(line(time=at))
    assert found is not None
    assert found.at == seconds


def test_long_texts_are_truncated() -> None:
    found = parse_decision_feed_entry(line(outcome=SEND, title="x" * 5000))
    assert found is not None
    assert len(found.message) < 300


def test_log_that_is_a_link_is_followed_to_its_target(log: Log) -> None:
    os.makedirs(log.base)
    there = Path(log.base, "there")
    there.touch()
    log.file.symlink_to(there)
    assert log.news() == []
    with there.open("ab") as file:
        file.write(line(outcome=SEND, title="a", reason="why") + b"\n")
    assert log.news() == sent("a")


@pytest.mark.guard
@pytest.mark.parametrize("other_writer", ["holds the lock", "has just rotated"])
def test_old_log_is_not_overwritten_when_another_writer_rotates_it(home, monkeypatch, other_writer):
    log = Path(home.path, decision_log.FILE_NAME)
    old = Path(home.path, f"{decision_log.FILE_NAME}.1")
    log.write_text("full\n")
    old.write_text("full\n")

    def try_lock(_disk, _descriptor):
        if other_writer == "holds the lock":
            log.write_text("changed\n")
            return False
        log.rename(old)
        log.touch()
        return True

    monkeypatch.setattr(decision_log, "ROTATE_BYTES", 1)
    monkeypatch.setattr(type(home.disk), "try_lock", try_lock)
    assert decision_log.append_decision_log_entry(home, home.path, STOP, decision_log.DecisionLogEntry("send", ""))
    assert old.read_text() == "full\n"
    assert not log.read_text().startswith("full")
