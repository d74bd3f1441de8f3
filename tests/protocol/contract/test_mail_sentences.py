"""The rules for frames, cursors, filing, lock waits, reading and the result of a send."""

import fcntl
import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from sot_tui.base.clock import SystemClock, format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.client import routes
from sot_tui.comm import cursor, frames, inbox, inbox_lock, mounts
from sot_tui.comm.home import CommHome
from sot_tui.comm.inbox import AppendFailed, InboxBusy, MessagesAppended, UnreadCount, UnreadMessageBatch
from tests.support.fake_system import JumpingClock
from tests.support.mailbox import TS, MachineWithId, mail_home

LINE = frames.encode_frame("b", "h", "beta", "hello", TS)
NFS = "nfs4 server:/export"


@pytest.fixture
def home(comm_home: Path) -> CommHome:
    """Return a comm home where @h is listed and live, and a process here may append."""
    made = mail_home(comm_home)
    seen = format_timestamp(SystemClock().now())
    entries = {"h": {"host": "box", "last_seen": seen}, "other": {"host": "box", "last_seen": seen}}
    (comm_home / "registry.json").write_text(json.dumps({"protocol_version": 1, "agents": entries}))
    return made


@pytest.fixture
def held(home: CommHome) -> Iterator[int]:
    """Hold the inbox lock of @h as another writer would."""
    descriptor = os.open(home.inbox_lock_path("h"), os.O_RDWR | os.O_CREAT, 0o600)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    yield descriptor
    os.close(descriptor)


def put(home: CommHome, data: bytes, said: str | None = None) -> None:
    with open(home.inbox_path("h"), "wb") as file:
        file.write(data)
    if said is not None:
        with open(home.cursor_path("h"), "w") as file:
            file.write(said)


def content(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


# -- frames and cursors


def test_frame_has_the_five_keys_in_order_on_one_line() -> None:
    """FRM-01: each inbox line is a JSON object with `from`, `to`, `repo`, `msg` and `ts`."""
    line = frames.encode_frame("a", "b", "r", "one\ntwo", TS)
    assert list(json.loads(line)) == ["from", "to", "repo", "msg", "ts"]
    assert line.count(b"\n") == 1
    assert line.endswith(b"\n")


def test_cursor_loses_neither_of_two_frames_from_the_same_second(home: CommHome) -> None:
    """FRM-02: the cursor counts lines, so messages that share a timestamp are never skipped."""
    put(home, LINE)
    first = inbox.read_unread_batch(home, "h")
    assert isinstance(first, UnreadMessageBatch)
    inbox.save_read_position(home, "h", first)
    inbox.append_lines(home, "h", LINE)
    assert inbox.read_unread_batch(home, "h") == UnreadMessageBatch([LINE[:-1]], start=1, total=2)


def test_legacy_timestamp_cursor_covers_the_lines_before_the_first_later_one(home: CommHome) -> None:
    """FRM-04, FRM-05: an old timestamp cursor stops at the first newer line, and stays until a poll shows mail."""
    lines = [frames.encode_frame("b", "h", "r", "x", f"2026-01-0{day}T00:00:00Z") for day in (1, 2, 3)]
    put(home, b"".join(lines[:2]), "2026-01-02T00:00:00Z")
    batch = inbox.read_unread_batch(home, "h")
    assert isinstance(batch, UnreadMessageBatch)
    assert batch.lines == []
    inbox.save_read_position(home, "h", batch)
    assert content(home.cursor_path("h")) == b"2026-01-02T00:00:00Z"
    inbox.append_lines(home, "h", lines[2])
    batch = inbox.read_unread_batch(home, "h")
    assert isinstance(batch, UnreadMessageBatch)
    assert batch.lines == [lines[2][:-1]]
    inbox.save_read_position(home, "h", batch)
    assert content(home.cursor_path("h")).decode() == cursor.format_cursor(3, lines[2])


def test_cursor_has_the_count_and_the_crc_and_length_of_the_last_line_without_nul_bytes(home: CommHome) -> None:
    """LAY-14, FRM-06: a cursor is `<count> <crc>-<len>`; it checksums the last line read, minus newline and NULs."""
    put(home, b'x\n{"from":"x","msg":"a\0b"}\n')
    batch = inbox.read_unread_batch(home, "h")
    assert isinstance(batch, UnreadMessageBatch)
    inbox.save_read_position(home, "h", batch)
    assert content(home.cursor_path("h")) == b"2 1102457470-23"


def test_cursor_steps_back_one_line_and_says_so_if_its_hash_no_longer_matches(home: CommHome) -> None:
    """FRM-07: a checksum mismatch means the line was cut, so the reader backs up by one and reports it."""
    put(home, LINE * 2 + frames.encode_frame("c", "h", "r", "new", TS), "3 1-1")
    batch = inbox.read_unread_batch(home, "h")
    assert isinstance(batch, UnreadMessageBatch)
    assert batch.start == 2
    assert batch.note == "note: the last line read from @h's inbox was cut back; reading from the line before it"


def test_cursor_with_only_a_count_still_works(home: CommHome) -> None:
    """FRM-08: a cursor without a checksum is accepted."""
    put(home, LINE * 3, "2")
    assert inbox.read_unread_batch(home, "h") == UnreadMessageBatch([LINE[:-1]], start=2, total=3)


def test_unterminated_last_line_is_not_counted(home: CommHome) -> None:
    """FRM-10: an unfinished last line does not count."""
    put(home, LINE + LINE[:-1])
    assert inbox.count_unread(home, "h") == UnreadCount(1, 1, TS, newest=1)
    assert inbox.read_unread_batch(home, "h") == UnreadMessageBatch([LINE[:-1]], total=1)


@pytest.mark.parametrize(
    ("line", "unread"),
    [
        (b'{"from":"b","to":"h"}', 1),
        (b'{"from":"b","to":""}', 0),
        (b'{"from":"b"}', 0),
        (b'{"from":"b","to":7}', 0),
        (b'{"from":"b","to":"other"}', 0),
        (b'{"from":"h","to":"h"}', 0),
    ],
)
def test_only_directed_mail_is_counted_but_every_kind_of_line_is_shown(
    home: CommHome, line: bytes, unread: int
) -> None:
    """FRM-11, FRM-12, DEL-10: poll shows every line, but only mail from others to this handle counts as unread."""
    put(home, line + b"\n")
    found = inbox.count_unread(home, "h")
    assert isinstance(found, UnreadCount)
    assert found.unread == unread
    assert frames.format_message_for_poll(line) is not None
    assert inbox.read_unread_batch(home, "h") == UnreadMessageBatch([line], total=1)


@pytest.mark.parametrize(
    "line",
    [
        b'{"to":"h","n":"\xff"}',
        b'\xef\xbb\xbf{"to":"h"}',
        b'{"to":"h","n":NaN}',
        b'{"to":"h","n":1e999}',
        b'{"to":"h","n":' + b"[" * 127 + b"]" * 127 + b"}",
    ],
    ids=["invalid UTF-8", "a byte-order mark", "not a number", "an overflow", "nesting past 127"],
)
def test_line_that_is_not_strict_json_is_shown_but_not_counted(home: CommHome, line: bytes) -> None:
    """FRM-14: a line that only a lenient JSON parser accepts never counts as unread, though poll shows it."""
    put(home, line + b"\n")
    assert inbox.count_unread(home, "h") == UnreadCount(0, 1)
    assert frames.format_message_for_poll(line) is not None


# -- filing


def test_filing_appends_under_flock_on_the_inboxs_own_lock_file(home: CommHome, held: int) -> None:
    """LAY-13, RT1-01: a writer holds `flock` on `inbox/<handle>.lock` while it appends."""
    assert isinstance(inbox.append_lines(home, "h", LINE, wait_s=0), AppendFailed)
    assert isinstance(inbox.append_lines(home, "other", LINE, wait_s=0), MessagesAppended)
    fcntl.flock(held, fcntl.LOCK_UN)
    assert isinstance(inbox.append_lines(home, "h", LINE, wait_s=0), MessagesAppended)


def test_filing_flushes_the_line_before_it_answers(comm_home: Path) -> None:
    """RT1-03: a message is reported as filed only after it has reached the disk."""

    class UnflushedDisk(Disk):
        def flush(self, descriptor: int) -> None:
            del descriptor
            raise OSError(5, "Input/output error")

    home = mail_home(comm_home, disk=UnflushedDisk())
    put(home, LINE)
    assert inbox.append_lines(home, "h", LINE) == AppendFailed("the append failed: Input/output error")
    assert content(home.inbox_path("h")) == LINE


def test_filing_first_cuts_back_and_logs_the_partial_line_of_a_dead_writer(home: CommHome) -> None:
    """RT1-04: before appending, a writer removes and logs any torn line at the end of the inbox."""
    put(home, LINE + b'{"from":"y","to":')
    outcome = inbox.append_lines(home, "h", LINE)
    assert content(home.inbox_path("h")) == LINE * 2
    assert inbox.format_removed_partial_line_note("h", outcome) == (
        "note: cut 17 bytes of an unterminated line a dead writer left in @h's inbox"
    )


def test_hub_says_how_to_proceed_if_another_machine_wrote_the_record(home: CommHome) -> None:
    """RT1-15: the hub never overwrites another machine's record; it logs an error instead."""
    with open(home.lock_manager_file_path, "w") as file:
        file.write("local m9\nm9\n")
    own = mounts.identify_file_locking_system(home)
    assert mounts.write_lock_manager_file_if_hub(home, named_hub=True).error == (
        f"the inbox lock record names local m9, written by machine m9, a different lock manager from this hub's {own}: "
        f"stop every daemon on this comm folder, delete {home.lock_manager_file_path}, then start the hub"
    )
    assert content(home.lock_manager_file_path) == b"local m9\nm9\n"


def test_filing_on_a_hub_without_a_machine_id_says_what_to_provide(home: CommHome) -> None:
    """RT1-16: without a machine id the hub writes no record, files nothing, and explains the fix."""
    nameless = home.replace(procs=MachineWithId("-"))
    os.unlink(home.lock_manager_file_path)
    assert mounts.write_lock_manager_file_if_hub(nameless, named_hub=True).error.endswith(
        "give this machine a machine id (/etc/machine-id on Linux), then restart the daemon"
    )
    assert not os.path.exists(home.lock_manager_file_path)
    assert isinstance(routes.send_message(nameless, "a", "r", "h", "x"), routes.SendFailure)


# -- waiting for the lock


def test_default_wait_is_2_seconds_for_a_writer_and_3_for_a_reader(home: CommHome, held: int) -> None:
    """WAI-01, WAI-05, RDR-01: by default writers wait 2 s for the lock and readers 3 s; a variable sets each."""
    del held
    put(home, LINE)
    clock = JumpingClock()
    there = home.replace(clock=clock)
    began = clock.monotonic()
    assert inbox.append_lines(there, "h", LINE, NFS) == AppendFailed(
        "the inbox lock for @h was held for 2s — nothing was appended"
    )
    assert clock.monotonic() - began == pytest.approx(2)
    began = clock.monotonic()
    assert isinstance(inbox.read_unread_batch(there, "h", NFS), InboxBusy)
    assert clock.monotonic() - began == pytest.approx(3)


def test_writers_and_readers_on_nfs4_retry_every_15_to_25_ms(home: CommHome, held: int) -> None:
    """WAI-03, WAI-06: on NFSv4, writers and readers poll for the lock at random intervals of 15 to 25 ms."""
    del held
    put(home, LINE)
    for look in (
        lambda home: inbox.append_lines(home, "h", LINE, NFS),
        lambda home: inbox.count_unread(home, "h", NFS),
    ):
        clock = JumpingClock()
        look(home.replace(clock=clock))
        assert len(clock.slept) > 50
        assert all(0.015 <= pause <= 0.025 for pause in clock.slept[:-1])


@pytest.mark.parametrize("manager", ["local m1", "none@m1"])
def test_wait_on_a_local_or_no_lock_manager_blocks_and_never_sleeps(home: CommHome, held: int, manager: str) -> None:
    """WAI-04: with a `local` or `none@` manager, the wait is a blocking call with a timeout."""
    del held
    clock = JumpingClock()
    assert isinstance(inbox.append_lines(home.replace(clock=clock), "h", LINE, manager, wait_s=0.05), AppendFailed)
    assert clock.slept == []


# -- readers


def test_reader_is_told_to_try_again_and_never_skips_while_a_writer_holds_the_lock(home: CommHome, held: int) -> None:
    """RDR-04: a reader that times out reports a busy inbox and keeps its place."""
    del held
    put(home, LINE * 2, "1")
    assert inbox.read_unread_batch(home, "h", wait_s=0) == InboxBusy("the inbox for @h is being written; try again")
    assert content(home.cursor_path("h")) == b"1"


def test_reader_names_a_lock_that_cannot_be_opened_and_reads_unlocked(home: CommHome) -> None:
    """RDR-08: if the lock is broken rather than busy, the reader reports the fault and reads without it."""
    put(home, LINE)
    os.mkdir(home.inbox_lock_path("h"))
    assert inbox.read_unread_batch(home, "h") == UnreadMessageBatch(
        [LINE[:-1]],
        total=1,
        warning=(
            "WARNING: the inbox lock for @h failed (cannot open its lock file) — "
            "reading without it; a line may show twice, none is lost"
        ),
    )


def test_reader_reports_the_code_and_text_of_a_failed_flock(comm_home: Path) -> None:
    """RDR-08: the report includes the code and message from `flock`."""

    class NoLocks(Disk):
        def lock(self, descriptor: int, operation: int) -> None:
            del descriptor, operation
            raise OSError(37, "No locks available")

    home = mail_home(comm_home, disk=NoLocks())
    put(home, LINE)
    batch = inbox.read_unread_batch(home, "h")
    assert isinstance(batch, UnreadMessageBatch)
    assert batch.warning == (
        "WARNING: the inbox lock for @h failed (flock 37: No locks available) — "
        "reading without it; a line may show twice, none is lost"
    )


def test_failed_count_is_reported_like_a_lock_error_and_never_as_0(home: CommHome) -> None:
    """RDR-07: a failed count produces a warning; it is not mistaken for an empty inbox."""
    os.mkdir(home.inbox_path("h"))
    failed = inbox.count_unread(home, "h")
    assert isinstance(failed, inbox.InboxReadFailed)
    assert inbox.format_unread_count_error("h", failed) == (
        "WARNING: the unread count for @h failed (Is a directory) — run comm-poll.sh to read your mail"
    )


@pytest.mark.parametrize(("now", "start"), [(LINE, 1), (LINE * 2, 1)])
def test_reader_steps_back_one_line_if_its_last_line_was_cut_back(home: CommHome, now: bytes, start: int) -> None:
    """RDR-10: if the line read last has been cut, the checksum reveals it and the reader backs up by one."""
    put(home, now, cursor.format_cursor(2, b"the line that was cut back"))
    batch = inbox.read_unread_batch(home, "h")
    assert isinstance(batch, UnreadMessageBatch)
    assert batch.start == start
    assert batch.note


# -- the result of a send


def test_result_of_a_filed_message_says_filed_and_the_handle(home: CommHome) -> None:
    """RES-01: success is reported as `filed -> @h`."""
    assert routes.send_message(home, "a", "r", "h", "x") == routes.SendSuccess("filed -> @h")


def test_send_fails_and_adds_nothing_if_no_live_session_holds_the_handle(home: CommHome, comm_home: Path) -> None:
    """LVC-01, RES-04: a send to a stale handle fails with `no live session holds @h` and leaves the inbox alone."""
    old = format_timestamp(SystemClock().now() - 601)
    (comm_home / "registry.json").write_text(json.dumps({"agents": {"h": {"host": "box", "last_seen": old}}}))
    assert routes.send_message(home, "a", "r", "h", "x") == routes.SendFailure("FAILED -> @h: no live session holds @h")
    assert not os.path.exists(home.inbox_path("h"))


def test_result_for_a_held_lock_names_the_bound(home: CommHome, held: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """RES-02: a send that times out on the inbox lock fails and says how long it waited."""
    del held
    monkeypatch.setenv(inbox_lock.WRITE_TIMEOUT_VARIABLE, "0.01")
    assert routes.send_message(home, "a", "r", "h", "x") == routes.SendFailure(
        "FAILED -> @h: the inbox lock for @h was held for 0.01s — nothing was appended"
    )


def test_result_for_an_invalid_handle_says_failed_and_quotes_the_text(home: CommHome) -> None:
    """RES-03: an invalid name fails with `not a handle: …`."""
    assert routes.send_message(home, "a", "r", "a/b", "x") == routes.SendFailure('FAILED -> @a/b: not a handle: "a/b"')


def test_result_for_a_handle_not_listed_here_says_that_no_daemon_was_found(home: CommHome) -> None:
    """RES-09: a send that needs a daemon and has none fails with `no sotd daemon found`."""
    assert routes.send_message(home, "a", "r", "nobody", "x") == routes.SendFailure(
        "FAILED -> @nobody: no sotd daemon found; `sotd topology relay-endpoint` gave no endpoint for this box, "
        "or no sotd is installed"
    )


def test_machine_that_may_not_append_does_not_and_tries_no_second_route(home: CommHome) -> None:
    """RT1-11, RES-11: the record's first line decides the route, and there is no queue or fallback."""
    with open(home.lock_manager_file_path, "w") as file:
        file.write("nfs4 server:/export\nm1\n")
    before = sorted(os.listdir(home.path))
    assert routes.send_message(home, "a", "r", "h", "x") == routes.SendFailure(
        "FAILED -> @h: this box cannot take the inbox lock itself, and no daemon is reachable to file it"
    )
    assert sorted(os.listdir(home.path)) == before
    assert os.listdir(home.inbox_folder) == []


def test_nothing_is_sent_if_the_registry_is_unreadable(home: CommHome, comm_home: Path) -> None:
    """WRI-16: without a readable registry the sender cannot be verified, so the send fails."""
    (comm_home / "registry.json").write_bytes(b"not json")
    assert routes.send_message(home, "me", "r", "h", "x") == routes.SendFailure(
        "FAILED -> @h: the registry could not be read, so identity @me is unverified; nothing was sent"
    )
