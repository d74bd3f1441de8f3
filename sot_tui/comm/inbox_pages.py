"""Browses an inbox without moving its cursor: the newest lines, older pages, and a backward search.

The cursor counts the complete lines already shown (FRM-02, FRM-10), so each line is returned with its number and
whether it has been read. No lock is taken, because the results are only informational: if an append is rolled back, its
line is gone at the next read. An inbox may have 100,000 lines and a line 10 MB, so each call loads only a bounded part.
"""

import os
import sys
from collections.abc import Callable

from sot_tui.base.records import Record
from sot_tui.comm import cursor, inbox
from sot_tui.comm.inbox import InboxReadFailed
lazy from sot_tui.comm.home import CommHome

MAX_PAGE_BYTES = 1 << 25
"""The most bytes in one page of an inbox, unless a single line is longer. For more, request the previous page."""

_BACKWARD_BLOCK_BYTES = 1 << 16
"""Block size for scanning backwards for a newline. Most lines are shorter."""
_COUNT_BLOCK_BYTES = 1 << 20
"""Block size for counting newlines."""


class InboxLine(Record):
    """One inbox line, with its line number and whether it has been read."""

    number: int
    """The 1-based line number."""
    line: bytes
    """The line without its newline."""
    read: bool
    """Whether the reader's cursor has passed it."""


class InboxPage(Record):
    """A page of inbox lines, newest last."""

    lines: list[InboxLine]
    total: int
    """Number of complete lines in the inbox."""


class InboxSearchMatches(Record):
    """The result of searching one part of an inbox."""

    lines: list[InboxLine]
    """The matching lines, newest last."""
    start: int
    """The byte offset at which the searched part begins. The next search ends there; 0 means nothing is left."""


def read_inbox_page_without_marking_read(
    home: CommHome, handle: str, newest: int, before: int = 0, max_bytes: int = MAX_PAGE_BYTES
) -> InboxPage | InboxReadFailed:
    """Return one page of an inbox's lines, without marking them as read.

    The page holds the last `newest` lines, or fewer if they exceed `max_bytes`. If `before` is given, the page ends
    just before that line number. Earlier lines are only counted, not parsed.
    """
    disk = home.disk
    cursor_data = inbox.read_cursor_file(home, handle)  # read first, so that it never points past the inbox
    try:
        with disk.opened(home.inbox_path(handle), os.O_RDONLY) as descriptor:
            if before:
                start, end, total = _find_line_offsets(home, descriptor, before - newest, before)
                start, part = _read_last_lines_in_range(home, descriptor, start, end, max_bytes)
            else:
                start, part = _read_last_lines_in_range(home, descriptor, 0, disk.size(descriptor), max_bytes, newest)
                total = -1
            lines_before = _count_newlines(home, descriptor, start)
        full_inbox = disk.read(home.inbox_path(handle)) if cursor.is_timestamp_cursor(cursor_data) else b""
    except FileNotFoundError:
        return InboxPage([], 0)
    except OSError as error:
        return InboxReadFailed(f"{error.strerror}")
    lines = part.split(b"\n")[:-1]
    if total < 0:  # the page reaches the end of the inbox
        total = lines_before + len(lines)
    read = _count_lines_marked_read(cursor_data, full_inbox, lines_before, part, total - lines_before - len(lines))
    page = lines[max(0, len(lines) - newest) :]
    first = lines_before + len(lines) - len(page) + 1
    return InboxPage([InboxLine(number, line, number <= read) for number, line in enumerate(page, first)], total)


def search_inbox_backwards(
    home: CommHome, handle: str, end: int | None, max_bytes: int, predicate: Callable[[bytes], bool]
) -> InboxSearchMatches | InboxReadFailed:
    """Search about `max_bytes` of an inbox, going backwards from byte `end`, or from the inbox's end if it is None.

    Returns the matching lines and the offset at which to continue. A line longer than `max_bytes` is searched in full,
    so every call makes progress towards the start.
    """
    disk = home.disk
    cursor_data = inbox.read_cursor_file(home, handle)
    try:
        with disk.opened(home.inbox_path(handle), os.O_RDONLY) as descriptor:
            size = disk.size(descriptor)
            stop = size if end is None else min(end, size)
            start, part = _read_last_lines_in_range(home, descriptor, 0, stop, max_bytes)
            lines = part.split(b"\n")[:-1]
            matches = [index for index, line in enumerate(lines) if predicate(line)]
            if not matches:
                return InboxSearchMatches([], start)
            lines_before = _count_newlines(home, descriptor, start)
            total = _count_newlines(home, descriptor, size)
        full_inbox = disk.read(home.inbox_path(handle)) if cursor.is_timestamp_cursor(cursor_data) else b""
    except FileNotFoundError:
        return InboxSearchMatches([], 0)
    except OSError as error:
        return InboxReadFailed(f"{error.strerror}")
    read = _count_lines_marked_read(cursor_data, full_inbox, lines_before, part, total - lines_before - len(lines))
    return InboxSearchMatches(
        [InboxLine(lines_before + index + 1, lines[index], lines_before + index + 1 <= read) for index in matches],
        start,
    )


def _count_lines_marked_read(
    cursor_data: bytes, full_inbox: bytes, lines_before: int, part: bytes, lines_after: int
) -> int:
    """Return how many inbox lines the read cursor marks as read, when only `part` of the inbox is loaded.

    The lines that are not loaded are treated as blank, because a normal cursor checks the content of at most one line.
    An old timestamp cursor is compared with every line, so for it the caller must pass `full_inbox`.
    """
    padded = full_inbox or b"\n" * lines_before + part + b"\n" * lines_after
    return cursor.compute_read_position(cursor_data, padded).lines


def _read_last_lines_in_range(
    home: CommHome, descriptor: int, start: int, end: int, max_bytes: int, max_lines: int = sys.maxsize
) -> tuple[int, bytes]:
    """Read about `max_bytes` of whole lines from the end of a byte range, and always at least one line.

    Stops early once `max_lines` lines are covered. Returns the offset of the first line read, and the bytes.
    """
    blocks: list[bytes] = []
    offset = end
    newlines = 0
    # It takes two newlines to be sure of one whole line.
    while offset > start and newlines <= max_lines and (end - offset < max_bytes or newlines < 2):
        low = max(start, offset - _BACKWARD_BLOCK_BYTES)
        blocks.append(home.disk.read_at(descriptor, offset - low, low))
        newlines += blocks[-1].count(b"\n")
        offset = low
    part = b"".join(reversed(blocks))
    skipped = 0 if offset == start else part.index(b"\n") + 1  # the first line may be incomplete
    return offset + skipped, part[skipped:]


def _find_line_offsets(home: CommHome, descriptor: int, first: int, before: int) -> tuple[int, int, int]:
    """Return the byte offsets of the lines numbered `first` and `before`, and the inbox's total line count.

    A line number past the last line gives the offset of the end of the file.
    """
    start = 0 if first <= 1 else -1  # -1 until it is found
    end = -1
    counted = 0
    size = home.disk.size(descriptor)
    for offset in range(0, size, _COUNT_BLOCK_BYTES):
        chunk = home.disk.read_at(descriptor, min(_COUNT_BLOCK_BYTES, size - offset), offset)
        newlines = chunk.count(b"\n")
        if start < 0 and counted + newlines >= first - 1:
            start = offset + cursor.find_line_start(chunk, first - 1 - counted, newlines)
        if end < 0 and counted + newlines >= before - 1:
            end = offset + cursor.find_line_start(chunk, before - 1 - counted, newlines)
        counted += newlines
    if end < 0:
        end = size
    if start < 0:
        start = end
    return start, end, counted


def _count_newlines(home: CommHome, descriptor: int, end: int) -> int:
    return sum(
        home.disk.read_at(descriptor, min(_COUNT_BLOCK_BYTES, end - start), start).count(b"\n")
        for start in range(0, end, _COUNT_BLOCK_BYTES)
    )
