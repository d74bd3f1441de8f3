"""Filing, polling and the lock manager's record, with every single step of the disk failing, lying or dying.

After any step: what was answered `filed` is there once and whole, what was refused is not there, nothing torn is ever
shown, and the next filing leaves whole lines behind a dead writer's partial.
"""

import errno
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.comm import cursor, frames, inbox, inbox_pages, mounts
from sot_tui.comm.home import CommHome
from sot_tui.comm.inbox import AppendFailed, InboxReadFailed, MessagesAppended, UnreadMessageBatch
from tests.protocol.faults.disks import CountingDisk, CrashingDisk, FailingDisk, Step, crashes, record_steps
from tests.support.fake_system import MountedDisk
from tests.support.mailbox import TS, MachineWithId, mail_home

pytestmark = pytest.mark.disk

OLD = frames.encode_frame("x", "a", "beta", "old", TS)
LINE = frames.encode_frame("b", "a", "beta", "hello", TS)
NEXT = frames.encode_frame("c", "a", "beta", "next", TS)

STARTS = {
    "no folder": None,
    "no inbox": None,
    "an empty inbox": b"",
    "whole lines": OLD * 3,
    "a partial": OLD + b'{"from":"y","to":',
    "only a long partial": b"p" * 100_000,
}
"""What the inbox holds when the writer comes."""

MANY = 10_000
"""More steps than any run has."""


def fresh(folder: Path, start: str) -> list[bytes]:
    """Lay a comm home in a state of `STARTS`; return its whole lines."""
    mail_home(folder)
    held = STARTS[start]
    if start == "no folder":
        (folder / "inbox").rmdir()
    if held is None:
        return []
    (folder / "inbox" / "a.jsonl").write_bytes(held)
    return held.splitlines(keepends=True)[: held.count(b"\n")]


def filing(folder: Path, disk: Disk) -> MessagesAppended | AppendFailed:
    home = mail_home_here(folder, disk)
    return inbox.append_lines(home, "a", LINE, wait_s=0)


def mail_home_here(folder: Path, disk: Disk) -> CommHome:
    return CommHome(str(folder), disk, procs=MachineWithId())


def lines_of(folder: Path) -> list[bytes]:
    """Return what a poll would take for lines: the whole ones."""
    path = folder / "inbox" / "a.jsonl"
    data = path.read_bytes() if path.exists() else b""
    return data.splitlines(keepends=True)[: data.count(b"\n")]


def next_is_filed(folder: Path, before: list[bytes]) -> None:
    """The next writer files behind whole lines, and a poll shows them all."""
    assert isinstance(inbox.append_lines(mail_home_here(folder, MountedDisk()), "a", NEXT, wait_s=0), MessagesAppended)
    assert (folder / "inbox" / "a.jsonl").read_bytes() == b"".join(before) + NEXT
    batch = inbox.read_unread_batch(mail_home_here(folder, MountedDisk()), "a", wait_s=0)
    assert isinstance(batch, UnreadMessageBatch)
    assert [line + b"\n" for line in batch.lines] == [*before, NEXT]


def runs(tmp_path: Path, start: str) -> Iterator[tuple[int, Step, Path]]:
    """Yield a number for each step of a filing that meets no fault, the step, and a folder for the run that does."""
    fresh(tmp_path / "count", start)
    for number, step in enumerate(record_steps(lambda disk: filing(tmp_path / "count", disk)), 1):
        yield number, step, tmp_path / str(number)


@pytest.mark.parametrize("start", STARTS)
@pytest.mark.parametrize("error", [errno.EIO, errno.ENOSPC, errno.ESTALE])
@pytest.mark.slow
def test_line_is_filed_and_present_or_refused_and_absent_if_any_one_step_fails(
    tmp_path: Path, start: str, error: int
) -> None:
    for number, step, folder in runs(tmp_path, start):
        before = fresh(folder, start)
        disk = FailingDisk(number, error)
        answer = filing(folder, disk)
        disk.close_descriptors()
        after = [*before, LINE] if isinstance(answer, MessagesAppended) else before
        assert lines_of(folder) == after, f"{step}: {answer}"
        next_is_filed(folder, after)


@pytest.mark.parametrize("start", STARTS)
def test_filing_result_is_accurate_if_a_completed_step_reports_an_error(tmp_path: Path, start: str) -> None:
    for number, step, folder in runs(tmp_path, start):
        before = fresh(folder, start)
        disk = FailingDisk(number, errno.ESTALE, lie=True)
        answer = filing(folder, disk)
        disk.close_descriptors()
        after = [*before, LINE] if isinstance(answer, MessagesAppended) else before
        assert lines_of(folder) == after, f"{step}: {answer}"
        next_is_filed(folder, after)


@pytest.mark.parametrize("start", STARTS)
def test_missing_line_is_never_called_filed_if_all_steps_from_one_on_fail(tmp_path: Path, start: str) -> None:
    """A disk that is gone cannot be cut back either: the refusal then says so, and the line may be there."""
    for number, step, folder in runs(tmp_path, start):
        before = fresh(folder, start)
        disk = FailingDisk(number, errno.EIO, until=MANY)
        answer = filing(folder, disk)
        disk.close_descriptors()
        left = lines_of(folder)
        if isinstance(answer, MessagesAppended):
            assert left == [*before, LINE], step
        elif "could not be cut back" in answer.reason:
            assert left in (before, [*before, LINE]), step
        else:
            assert left == before, step
        next_is_filed(folder, left)


@pytest.mark.parametrize("start", STARTS)
@pytest.mark.parametrize(
    ("after", "part"),
    [(True, None), (False, None), (True, 0), (True, 1), (True, len(LINE) // 2), (True, len(LINE) - 1)],
)
@pytest.mark.slow
def test_next_writer_cuts_the_partial_line_of_one_that_died_at_any_step(
    tmp_path: Path, start: str, *, after: bool, part: int | None
) -> None:
    for number, step, folder in runs(tmp_path, start):
        before = fresh(folder, start)
        disk = CrashingDisk(number, after=after, part=part)
        assert crashes(lambda folder=folder, disk=disk: filing(folder, disk))  # type: ignore[misc]  # bound at once
        left = lines_of(folder)
        assert left in (before, [*before, LINE]), step
        next_is_filed(folder, left)


def test_only_closing_is_left_once_a_filing_has_its_answer(tmp_path: Path) -> None:
    """Whatever a death cuts before the flush was never answered: the flush is the last step that changes anything."""
    fresh(tmp_path, "whole lines")
    changes = [step.name for step in record_steps(lambda disk: filing(tmp_path, disk)) if step.changes]
    assert changes[-2:] == ["write", "flush"]


# -- polling


def polled(folder: Path, disk: Disk) -> list[bytes]:
    """Poll as the verb does: show, then move the cursor; return what was shown."""
    home = mail_home_here(folder, disk)
    batch = inbox.read_unread_batch(home, "a", wait_s=0)
    if not isinstance(batch, UnreadMessageBatch):
        assert isinstance(batch, InboxReadFailed)
        return []
    shown = list(batch.lines)
    SHOWN.extend(shown)
    inbox.save_read_position(home, "a", batch)
    return shown


SHOWN: list[bytes] = []
"""What the poll that is under test has shown, also when it dies right after."""


@pytest.mark.parametrize("read", [0, 2])
@pytest.mark.parametrize("torn", [b"", b'{"from":'])
@pytest.mark.parametrize("fault", ["fails", "lies", "dies after", "dies before", "dies in the write"])
@pytest.mark.slow
def test_poll_skips_and_tears_no_line_if_any_step_fails_or_dies(
    tmp_path: Path, read: int, torn: bytes, fault: str
) -> None:
    lines = [frames.encode_frame("b", "a", "r", f"n{number}", TS) for number in range(5)]

    def lay(folder: Path) -> None:
        mail_home(folder)
        (folder / "inbox" / "a.jsonl").write_bytes(b"".join(lines) + torn)
        if read:
            (folder / "read" / "a.cursor").write_text(cursor.format_cursor(read, lines[read - 1]))

    def disk_at(number: int) -> CountingDisk:
        if fault == "fails":
            return FailingDisk(number, errno.EIO)
        if fault == "lies":
            return FailingDisk(number, errno.ESTALE, lie=True)
        return CrashingDisk(number, after=fault == "dies after", part=3 if fault == "dies in the write" else None)

    lay(tmp_path / "count")
    steps = record_steps(lambda disk: polled(tmp_path / "count", disk))
    for number, step in enumerate(steps, 1):
        folder = tmp_path / str(number)
        lay(folder)
        SHOWN.clear()
        disk = disk_at(number)
        crashes(lambda folder=folder, disk=disk: polled(folder, disk))  # type: ignore[misc]  # bound at once
        disk.close_descriptors()
        first = list(SHOWN)
        assert set(first) <= {line[:-1] for line in lines}, step
        again = polled(folder, MountedDisk())
        assert {line[:-1] for line in lines[read:]} <= {*first, *again}, f"{step}: skipped"
        assert polled(folder, MountedDisk()) == [], step
        assert (folder / "read" / "a.cursor").read_text() == cursor.format_cursor(5, lines[-1]), step
        assert (folder / "inbox" / "a.jsonl").read_bytes() == b"".join(lines) + torn, step


@pytest.mark.parametrize("torn", [b"", b'{"from":'])
def test_count_and_peek_answer_or_fail_but_never_undercount_if_any_step_fails(tmp_path: Path, torn: bytes) -> None:
    """Unreadable is never empty: a count under a fault is the true one or none at all."""
    home = mail_home(tmp_path)
    (tmp_path / "inbox" / "a.jsonl").write_bytes(OLD * 2 + torn)
    (tmp_path / "read" / "a.cursor").write_text(cursor.format_cursor(1, OLD))
    for look in (
        lambda disk: inbox.count_unread(home.replace(disk=disk), "a", wait_s=0),
        lambda disk: inbox_pages.read_inbox_page_without_marking_read(home.replace(disk=disk), "a", 5),
    ):
        for number in range(1, len(record_steps(look)) + 1):
            disk = FailingDisk(number, errno.EIO)
            found = look(disk)
            disk.close_descriptors()
            if isinstance(found, inbox.UnreadCount):
                assert found.unread in (1, 2)  # 2: the cursor could not be read
            elif isinstance(found, inbox_pages.InboxPage):
                assert len(found.lines) == 2
            else:
                assert isinstance(found, InboxReadFailed)


# -- the lock manager's record


@pytest.mark.parametrize("before", [None, "nfs4 server:/old\nm1\n"])
@pytest.mark.parametrize("fault", ["fails", "lies", "dies after", "dies before", "dies in the write"])
def test_record_is_whole_or_unchanged_after_any_fault_and_the_next_start_settles_it(
    tmp_path: Path, before: str | None, fault: str
) -> None:
    def lay(folder: Path) -> None:
        mail_home(folder)
        (folder / "inbox-lock-manager").unlink()
        if before is not None:
            (folder / "inbox-lock-manager").write_text(before)

    def start(folder: Path, disk: Disk) -> mounts.LockManagerCheckResult:
        return mounts.write_lock_manager_file_if_hub(mail_home_here(folder, disk), named_hub=True)

    lay(tmp_path / "count")
    own = mounts.identify_file_locking_system(mail_home_here(tmp_path / "count", MountedDisk()))
    for number, step in enumerate(record_steps(lambda disk: start(tmp_path / "count", disk)), 1):
        folder = tmp_path / str(number)
        lay(folder)
        disk: CountingDisk
        if fault in {"fails", "lies"}:
            disk = FailingDisk(number, errno.ESTALE, lie=fault == "lies")
        else:
            disk = CrashingDisk(number, after=fault == "dies after", part=3 if fault == "dies in the write" else None)
        crashes(lambda folder=folder, disk=disk: start(folder, disk))  # type: ignore[misc]  # bound at once
        disk.close_descriptors()
        path = folder / "inbox-lock-manager"
        found = path.read_text() if path.exists() else None
        assert found in (before, f"{own}\nm1\n", "none@m1\nm1\n"), step
        assert start(folder, MountedDisk()) == mounts.LockManagerCheckResult(own, ""), step
        assert path.read_text() == f"{own}\nm1\n", step
        if fault == "fails" and step.name != "unlink":
            assert [name for name in os.listdir(folder) if name.startswith(".inbox")] == [], step
