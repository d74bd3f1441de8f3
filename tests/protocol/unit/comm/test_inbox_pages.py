"""Older pages of an inbox and the search backwards: the right lines with their numbers, a bounded part at a time."""

from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.comm import cursor, frames, inbox_pages
from sot_tui.comm.home import CommHome
from sot_tui.comm.inbox import InboxReadFailed
from sot_tui.comm.inbox_pages import InboxLine, InboxSearchMatches
from tests.support.mailbox import TS, mail_home

COUNT = 40_000
"""Lines of the big inbox: some chunks of a mebibyte."""
_LINE = frames.encode_frame("b", "a", "r", "n%d", TS)[:-1]
LINES = [_LINE % number for number in range(1, COUNT + 1)]


def put(path: Path, inbox: bytes, said: bytes = b"") -> CommHome:
    home = mail_home(path)
    (path / "inbox" / "a.jsonl").write_bytes(inbox)
    (path / "read" / "a.cursor").write_bytes(said)
    return home


def joined(lines: list[bytes]) -> bytes:
    return b"".join(line + b"\n" for line in lines)


@pytest.mark.parametrize("before", [1, 2, 300, 20_001, COUNT, COUNT + 1, COUNT + 70])
@pytest.mark.parametrize("shown", [0, 19_900, 20_000, COUNT])
@pytest.mark.slow
def test_peek_gives_requested_older_lines_with_their_numbers_and_marks(
    comm_home: Path, before: int, shown: int
) -> None:
    said = cursor.format_cursor(shown, LINES[shown - 1]).encode() if shown else b""
    home = put(comm_home, joined(LINES) + b'{"torn', said)
    seen = inbox_pages.read_inbox_page_without_marking_read(home, "a", 256, before)
    assert isinstance(seen, inbox_pages.InboxPage)
    assert seen.total == COUNT
    wanted = range(max(1, before - 256), min(COUNT + 1, before))
    assert seen.lines == [InboxLine(at, LINES[at - 1], at <= shown) for at in wanted]


def test_peek_marks_older_lines_by_the_same_rule_after_the_last_line_was_cut_back(
    comm_home: Path,
) -> None:
    home = put(comm_home, joined(LINES[:9]), b"5 1-1")
    seen = inbox_pages.read_inbox_page_without_marking_read(home, "a", 4, 7)
    assert isinstance(seen, inbox_pages.InboxPage)
    assert [(line.number, line.read) for line in seen.lines] == [(3, True), (4, True), (5, False), (6, False)]


def test_peek_compares_older_lines_with_an_old_timestamp_cursor_too(comm_home: Path) -> None:
    stamps = [f"2026-01-{1 + number // 2:02}T00:00:00Z" for number in range(20)]
    home = put(
        comm_home, b"".join(frames.encode_frame("b", "a", "r", "x", ts) for ts in stamps), b"2026-01-04T00:00:00Z"
    )
    seen = inbox_pages.read_inbox_page_without_marking_read(home, "a", 4, 11)
    assert isinstance(seen, inbox_pages.InboxPage)
    assert [(line.number, line.read) for line in seen.lines] == [(7, True), (8, True), (9, False), (10, False)]


@pytest.mark.parametrize("before", [0, 5])
def test_peek_gives_as_many_huge_lines_as_fit_and_at_least_one(comm_home: Path, before: int) -> None:
    huge = [bytes(f"{number}", "ascii") * 300_000 for number in range(1, 5)]
    home = put(comm_home, joined(huge))
    few = inbox_pages.read_inbox_page_without_marking_read(home, "a", 4, before, max_bytes=700_000)
    assert isinstance(few, inbox_pages.InboxPage)
    assert [(line.number, len(line.line)) for line in few.lines] == [(3, 300_000), (4, 300_000)]
    one = inbox_pages.read_inbox_page_without_marking_read(home, "a", 4, before, max_bytes=1)
    assert isinstance(one, inbox_pages.InboxPage)
    assert one.lines == [InboxLine(4, huge[3], read=False)]


@given(st.lists(st.integers(0, 200), max_size=40), st.integers(1, 45), st.integers(1, 45), st.integers(1, 3000))
def test_any_page_of_any_inbox_has_the_last_lines_before_its_end(
    tmp_path_factory: pytest.TempPathFactory, sizes: list[int], newest: int, before: int, most: int
) -> None:
    lines = [b"%d " % at + b"x" * size for at, size in enumerate(sizes, 1)]
    home = put(tmp_path_factory.mktemp("peek"), joined(lines))
    seen = inbox_pages.read_inbox_page_without_marking_read(home, "a", newest, before, most)
    assert isinstance(seen, inbox_pages.InboxPage)
    wanted = list(enumerate(lines, 1))[max(0, before - 1 - newest) : before - 1]
    got = [(line.number, line.line) for line in seen.lines]
    assert got == wanted[len(wanted) - len(got) :]
    assert bool(got) == bool(wanted)
    assert seen.total == len(lines)


def looked_through(home: CommHome, most: int) -> tuple[list[InboxLine], int]:
    found: list[InboxLine] = []
    end: int | None = None
    looks = 0
    while end != 0:
        got = inbox_pages.search_inbox_backwards(home, "a", end, most, lambda line: b"7" in line)
        assert isinstance(got, InboxSearchMatches)
        assert end is None or got.start < end
        found = got.lines + found
        end = got.start
        looks = looks + 1
    return found, looks


@pytest.mark.parametrize("most", [1, 70_000, 1 << 20, 1 << 30])
@pytest.mark.slow
def test_backward_search_to_the_start_finds_every_matching_line_once(comm_home: Path, most: int) -> None:
    count = 3000 if most == 1 else COUNT
    home = put(comm_home, joined(LINES[:count]) + b"7 torn", cursor.format_cursor(70, LINES[69]).encode())
    found, looks = looked_through(home, most)
    wanted = [at for at in range(1, count + 1) if b"7" in LINES[at - 1]]
    assert found == [InboxLine(at, LINES[at - 1], at <= 70) for at in wanted]
    assert looks > 1 or most > 1 << 20


def test_backward_search_reads_all_of_a_line_longer_than_one_step(comm_home: Path) -> None:
    home = put(comm_home, joined([LINES[6], b"x" * 500_000 + b"7", LINES[16]]))
    found, _ = looked_through(home, 1000)
    assert [(line.number, len(line.line)) for line in found] == [
        (1, len(LINES[6])),
        (2, 500_001),
        (3, len(LINES[16])),
    ]


def test_backward_search_is_finished_if_there_is_nothing_to_read(comm_home: Path) -> None:
    home = put(comm_home, b"")
    assert inbox_pages.search_inbox_backwards(home, "a", None, 10, bool) == InboxSearchMatches([], 0)
    assert inbox_pages.search_inbox_backwards(home, "nobody", None, 10, bool) == InboxSearchMatches([], 0)
    (comm_home / "inbox" / "dir.jsonl").mkdir()
    assert inbox_pages.search_inbox_backwards(home, "dir", None, 10, bool) == InboxReadFailed("Is a directory")


def test_backward_search_continues_at_the_end_of_an_inbox_that_was_cut_back(comm_home: Path) -> None:
    home = put(comm_home, joined(LINES[:7]))
    got = inbox_pages.search_inbox_backwards(home, "a", 1 << 20, 1 << 20, lambda line: b"n7" in line)
    assert got == InboxSearchMatches([InboxLine(7, LINES[6], read=False)], 0)


def test_backward_search_compares_lines_with_an_old_timestamp_cursor_too(comm_home: Path) -> None:
    stamps = [f"2026-01-{1 + number // 2:02}T00:00:00Z" for number in range(20)]
    lines = [frames.encode_frame("b", "a", "r", "x" * 4000, ts) for ts in stamps]
    home = put(comm_home, b"".join(lines), b"2026-01-04T00:00:00Z")
    found: list[InboxLine] = []
    end: int | None = None
    for _ in range(2):  # the second look has the stamps that the cursor is compared to behind it
        got = inbox_pages.search_inbox_backwards(home, "a", end, 50_000, bool)
        assert isinstance(got, InboxSearchMatches)
        found = got.lines + found
        end = got.start
    assert [(line.number, line.read) for line in found] == [(at, at <= 8) for at in range(1, 21)]


@pytest.mark.parametrize("before", [0, 1025])
def test_peek_reads_no_further_block_once_whole_blocks_reach_the_byte_limit(comm_home: Path, before: int) -> None:
    """A peek returns fewer lines than requested rather than exceed `most_bytes`."""
    lines = [b"%4d " % number + b"x" * 122 for number in range(1, 1025)]
    most = 1 << 16
    home = put(comm_home, joined(lines))
    seen = inbox_pages.read_inbox_page_without_marking_read(home, "a", 1024, before, most)
    assert isinstance(seen, inbox_pages.InboxPage)
    got = [line.line for line in seen.lines]
    assert got == lines[-len(got) :]
    assert most // 2 < sum(len(line) + 1 for line in got) <= most


@pytest.mark.parametrize("newest", [1, 5])
def test_line_that_spans_two_reads_is_whole_at_either_end_of_a_page(comm_home: Path, newest: int) -> None:
    """The newline before the line is the last one of a mebibyte, which ends in the middle of the line."""
    lines = [b"%5d " % number + b"x" * 999 for number in range(1, 3001)]
    home = put(comm_home, joined(lines))
    shared = (1 << 20) // len(lines[0] + b"\n") + 1
    for before in (shared, shared + newest):
        seen = inbox_pages.read_inbox_page_without_marking_read(home, "a", newest, before)
        assert isinstance(seen, inbox_pages.InboxPage)
        assert seen.lines == [InboxLine(at, lines[at - 1], read=False) for at in range(before - newest, before)]
