"""Remembers where each line of an inbox begins and which thread it belongs to. It holds no text, and is never stored.

An inbox only grows, so an update reads just the new lines. If the last known line has changed, the inbox was cut back
or replaced, and is read again. No lock is taken, for the reason given in `inbox_pages`.
"""

import io
import os
import re
import zlib
from array import array
from collections import defaultdict
from collections.abc import Sequence
from functools import lru_cache, partial
from itertools import accumulate
from math import nan

from sot_tui.base.clock import parse_timestamp
from sot_tui.comm import cursor, frames, inbox, questions
from sot_tui.comm.threads import CLOCK_SKEW_SECS, ThreadId, ThreadKind, identify_thread
lazy from sot_tui.comm.home import CommHome

_BLOCK_BYTES = 1 << 18
_TEXT_KEY = b',"msg":"'
_USUAL_HEAD = re.compile(rb'\{"from":"([\w.-]{1,64})","to":"[\w.-]+","repo":"[^"]*"')
_USUAL_HOUR = re.compile(rb'","ts":"(\d{4}-\d\d-\d\dT\d\d)')
_USUAL_END = re.compile(rb':([0-5]\d):([0-5]\d)Z"\}\n')
_END = slice(-len(b':00:00Z"}\n'), None)
_HOUR = slice(_END.start - len(b'","ts":"2000-01-01T00'), _END.start)
_REPLY_TAGS = (f"[{questions.ANSWER} ".encode(), f"[{questions.UNANSWERED} ".encode())
_REPLY_DELAY_SECS = 0.5
"""Added to a reply's time, so that it follows a question that was asked in the same second."""


class InboxIndex:
    """The index of one inbox. Lines are numbered from 1. Methods that read raise OSError."""

    def __init__(self, home: CommHome, handle: str) -> None:
        self._home = home
        self._path = home.inbox_path(handle)
        self.handle = handle
        self.read_up_to = 0
        """The last line that the cursor has passed."""
        self._fingerprint: tuple[object, ...] | None = None
        self._inode = 0
        self._clear()

    def _clear(self) -> None:
        self.generation = object()
        """Stays the same for as long as each number means the same line."""
        self.threads: defaultdict[ThreadId, array[int]] = defaultdict(partial(array, "L"))
        self.broadcast_contents: dict[int, int] = {}
        """A hash of each broadcast's text, by line."""
        self.times = array("d", [0.0])
        """When each line was sent. A line without a valid time has that of the line before it."""
        self._ends = array("Q", [0])
        self._last_line_crc = 0
        self._is_addressed: dict[int, bool] = {}
        self._checksums: dict[int, str] = {}

    @property
    def total(self) -> int:
        return len(self._ends) - 1

    def is_current(self) -> bool:
        """Return whether the inbox and its cursor are as they were at the last update."""
        return inbox.read_inbox_and_cursor_fingerprint(self._home, self.handle) == self._fingerprint

    def update(self) -> None:
        disk = self._home.disk
        fingerprint = inbox.read_inbox_and_cursor_fingerprint(self._home, self.handle)
        if fingerprint == self._fingerprint:
            return
        cursor_data = inbox.read_cursor_file(self._home, self.handle)  # first, so that it never points past the inbox
        with disk.opened(self._path, os.O_RDONLY) as descriptor:
            status = disk.fstat(descriptor)
            last_line = self._read_with_newline(descriptor, self.total)
            if status.st_ino != self._inode or zlib.crc32(last_line) != self._last_line_crc:
                self._clear()
            self._inode = status.st_ino
            self._read_new_lines(descriptor, max(status.st_mtime, self._home.clock.now()) + CLOCK_SKEW_SECS)
            self.read_up_to = self._find_read_position(descriptor, cursor_data)
        self._fingerprint = fingerprint

    def read_line(self, number: int) -> bytes:
        """Return a line without its newline; empty if there is no such line."""
        with self._home.disk.opened(self._path, os.O_RDONLY) as descriptor:
            return self._read_with_newline(descriptor, number).removesuffix(b"\n")

    def has_line(self, number: int, checksum: str) -> bool:
        if not 0 < number <= self.total:
            return False
        if number not in self._checksums:
            self._checksums[number] = cursor.compute_line_checksum(self.read_line(number))
        return self._checksums[number] == checksum

    def select_addressed(self, numbers: set[int]) -> set[int]:
        """Return those of the lines that can count as unread mail."""
        with self._home.disk.opened(self._path, os.O_RDONLY) as descriptor:
            for number in numbers.difference(self._is_addressed):
                line = self._read_with_newline(descriptor, number)
                self._is_addressed[number] = frames.is_message_addressed_to(line, self.handle)
        return set(filter(self._is_addressed.get, numbers))

    def _read_with_newline(self, descriptor: int, number: int) -> bytes:
        if not 0 < number <= self.total:
            return b""
        start = self._ends[number - 1]
        return self._home.disk.read_at(descriptor, self._ends[number] - start, start)

    def _find_read_position(self, descriptor: int, cursor_data: bytes) -> int:
        if cursor.is_timestamp_cursor(cursor_data):
            indexed_part = self._home.disk.read_at(descriptor, self._ends[-1], 0)
            return cursor.compute_read_position(cursor_data, indexed_part).lines
        last_read = self._read_with_newline(descriptor, cursor.parse_cursor_line_count(cursor_data))
        return cursor.read_position_from_line_count(cursor_data, self.total, last_read).lines

    def _read_new_lines(self, descriptor: int, latest_time: float) -> None:
        disk = self._home.disk
        size = disk.size(descriptor)
        unfinished: list[bytes] = []
        for offset in range(self._ends[-1], size, _BLOCK_BYTES):
            block = disk.read_at(descriptor, min(_BLOCK_BYTES, size - offset), offset)
            lines = io.BytesIO(block).readlines()  # several times faster than `split`
            rest = lines.pop() if lines and not block.endswith(b"\n") else b""
            if lines:
                lines[0] = b"".join([*unfinished, lines[0]])
                unfinished.clear()
                self._add_lines(lines, latest_time)
            unfinished.append(rest)

    def _add_lines(self, lines: Sequence[bytes], latest_time: float) -> None:
        """Index complete lines. This loop decides how long a large inbox takes to open.

        Nearly every line is as `encode_frame` wrote it, and looking up its two ends is much faster than parsing it. So
        a line that is damaged only in between stays in its sender's thread.
        """
        times = self.times
        by_head: dict[bytes, array[int]] = {}
        for number, line in enumerate(lines, self.total + 1):
            head, _, text = line.partition(_TEXT_KEY)
            sent_at = _parse_hour(line[_HOUR]) + _parse_seconds_into_hour(line[_END])
            has_usual_end = sent_at <= latest_time  # false for NaN
            if has_usual_end and head in by_head:
                by_head[head].append(number)
            elif has_usual_end and (match := _USUAL_HEAD.fullmatch(head)):
                by_head[head] = self.threads[identify_thread(match[1].decode(), self.handle)]
                by_head[head].append(number)
            else:
                self._add_unusual_line(number, line, latest_time)
                continue
            times.append(sent_at + _REPLY_DELAY_SECS if text.startswith(_REPLY_TAGS) else sent_at)
        self._ends[-1:] = array("Q", accumulate(map(len, lines), initial=self._ends[-1]))
        self._last_line_crc = zlib.crc32(lines[-1])

    def _add_unusual_line(self, number: int, line: bytes, latest_time: float) -> None:
        frame = frames.parse_inbox_line(line) or frames.ParsedInboxMessage(sender="", to=None, repo="", msg="", ts="")
        thread = identify_thread(frame.sender, self.handle, is_broadcast=frame.to == "")
        self.threads[thread].append(number)
        if thread.kind is ThreadKind.BROADCAST:
            self.broadcast_contents[number] = hash(frame.msg)
        sent_at = parse_timestamp(frame.ts)
        if sent_at is None or sent_at > latest_time:
            sent_at = self.times[-1]
        elif frames.encode_utf8(frame.msg).startswith(_REPLY_TAGS):
            sent_at += _REPLY_DELAY_SECS
        self.times.append(sent_at)


# A timestamp is parsed in two parts, because each of them repeats. They give NaN unless they have the usual form.


@lru_cache(256)
def _parse_hour(part: bytes) -> float:
    match = _USUAL_HOUR.fullmatch(part)
    start = parse_timestamp(f"{match[1].decode()}:00:00Z") if match else None
    return nan if start is None else start


@lru_cache(4096)
def _parse_seconds_into_hour(part: bytes) -> float:
    match = _USUAL_END.fullmatch(part)
    return 60.0 * int(match[1]) + int(match[2]) if match else nan
