"""The cursor: every form, the worked example, and the hash."""

import pytest

from sot_tui.comm.cursor import (
    ReadPosition,
    compute_line_checksum,
    compute_read_position,
    find_line_start,
    format_cursor,
    parse_cursor_line_count,
    posix_cksum,
)
from sot_tui.comm.frames import is_message_addressed_to

WORKED = (
    b'{"from":"api-boxa","to":"web-boxb","repo":"api","msg":"one","ts":"2026-02-03T10:00:00Z"}',
    b'{"from":"api-boxa","to":"web-boxb","repo":"api","msg":"two","ts":"2026-02-03T10:00:00Z"}',
    b'{"from":"web-boxb","to":"web-boxb","repo":"web","msg":"note","ts":"2026-02-03T10:05:00Z"}',
    b'{"from":"api-boxa","to":"","repo":"api","msg":"all","ts":"2026-02-03T10:06:00Z"}',
)
INBOX = b"".join(line + b"\n" for line in WORKED)


def read(lines: int) -> tuple[int, bool]:
    return lines, False


def cut(lines: int) -> tuple[int, bool]:
    return lines, True


@pytest.mark.parametrize(
    ("line", "hashed"),
    list(zip(WORKED, ("1146297069-88", "1780864533-88", "3347125749-89", "2750562323-80"), strict=True)),
)
def test_line_hash_matches_the_worked_example(line: bytes, hashed: str) -> None:
    assert compute_line_checksum(line) == hashed


@pytest.mark.parametrize(
    ("cursor", "where", "unread"),
    [
        (b"", read(0), 2),
        (b"\n\n", read(0), 2),
        (b"0", read(0), 2),
        (b"0 1-1", read(0), 2),
        (b"1 1146297069-88", read(1), 1),
        (b"1 1146297069-88\n", read(1), 1),
        (b"01 1146297069-88", read(1), 1),
        (b"2 1780864533-88", read(2), 0),
        (b"2 999-1", cut(1), 1),
        (b"2", read(2), 0),
        (b"3 ", read(3), 0),
        (b"3 3347125749-89 more", cut(2), 0),
        (b"4 2750562323-80", read(4), 0),
        (b"4 2750562323-81", cut(3), 0),
        (b"5 77-8", cut(4), 0),
        (b"5 ", read(0), 2),
        (b"5", read(0), 2),
        (b"6 77-8", read(0), 2),
        (b"9 77-8", read(0), 2),
        (b"9" * 9000 + b" 77-8", read(0), 2),
        (b"-1 77-8", read(0), 2),
        (b"2026-02-03T09:59:59Z", read(0), 2),
        (b"2026-02-03T10:00:00Z", read(2), 0),
        (b"2026-02-04T00:00:00Z", read(4), 0),
        (b"oops", read(4), 0),
        (b" 4 2750562323-80", read(0), 2),
        (b"\xff\xfe", read(4), 0),
        (b"\0\0\0\0", read(0), 2),
        (b"\x002 1780864533-88", read(2), 0),
    ],
    ids=lambda value: repr(value)[:40],
)
def test_offset_of_each_cursor_form_matches_what_the_shell_reads(
    cursor: bytes, where: tuple[int, bool], unread: int
) -> None:
    found = compute_read_position(cursor, INBOX)
    assert (found.lines, found.stepped_back, found.total) == (*where, 4)
    assert sum(is_message_addressed_to(line, "web-boxb") for line in WORKED[found.lines :]) == unread


@pytest.mark.parametrize(
    ("cursor", "inbox", "where"),
    [
        (b"2026-02-04T00:00:00Z", INBOX + b'{"ts":', read(0)),  # five segments are above four lines
        (b"2026-02-03T10:00:00Z", INBOX + b'{"ts":', read(2)),
        (b"2026-02-04T00:00:00Z", b"\n\n" + INBOX, read(4)),  # blank segments do not count, and are shown again
        (b"1", b"no newline", read(0)),
        (b"1 5-5", b"no newline", cut(0)),
        (b"0", b"", read(0)),
        (b"x", b"", read(0)),
        (b"2 4294967295-0", b"x\n\n", read(2)),
        (b"1 1102457470-23", b'{"from":"x","msg":"a\0b"}\n', read(1)),
    ],
)
def test_offset_counts_only_the_whole_lines_of_a_malformed_inbox(
    cursor: bytes, inbox: bytes, where: tuple[int, bool]
) -> None:
    assert compute_read_position(cursor, inbox) == ReadPosition(where[0], inbox.count(b"\n"), where[1])


@pytest.mark.parametrize(
    ("ts", "later"),
    [
        (b'"m"', False),
        (b'"ma"', True),
        (b'"n"', True),
        (b'""', False),
        (b"null", False),
        (b"false", False),
        (b"true", False),
        (b"9e99", False),
        (b"[]", True),
        (b"{}", True),
    ],
)
def test_timestamp_cursor_compares_ts_in_jqs_order(ts: bytes, *, later: bool) -> None:
    assert compute_read_position(b"m", b'{"ts":' + ts + b"}\n").lines == (0 if later else 1)


def test_cursor_text_has_the_count_and_hash_that_offset_accepts() -> None:
    cursor = format_cursor(4, WORKED[3] + b"\n")
    assert cursor == "4 2750562323-80"
    assert compute_read_position(cursor.encode(), INBOX) == ReadPosition(4, 4)


def test_posix_cksum_matches_known_outputs_of_the_command() -> None:
    assert posix_cksum(b"") == 4294967295
    assert posix_cksum(b"hello") == 3287646509
    assert posix_cksum(b"x" * 70_000) == 4215398528


def test_each_line_starts_just_after_the_previous_newline() -> None:
    inbox = b"\nab\n\n\ncdefghij\nk"
    assert [find_line_start(inbox, lines, 5) for lines in range(6)] == [0, 1, 4, 5, 6, 15]


@pytest.mark.parametrize("tail", [b"", b"torn"])
def test_line_start_is_the_same_from_either_end_of_many_lines(tail: bytes) -> None:
    lines = [b"x" * (number % 7) + b"\n" for number in range(1000)]
    inbox = b"".join(lines) + tail
    starts = [0]
    for line in lines:
        starts.append(starts[-1] + len(line))
    assert [find_line_start(inbox, number, 1000) for number in range(1001)] == starts


def test_count_with_more_digits_than_any_inbox_needs_is_past_the_end() -> None:
    assert parse_cursor_line_count(b"0" * 30 + b"9" * 18) == 10**18 - 1
    assert parse_cursor_line_count(b"9" * 19) == parse_cursor_line_count(b"9" * 9000) == 10**18
