"""Remembers where each line of an inbox begins and which thread it belongs to. It holds no text, and is never stored.

An inbox only grows, so an update reads just the new lines. If the last known line has changed, the inbox was cut back
or replaced, and is read again. No lock is taken, for the reason given in `inbox_pages`.
"""

from __future__ import annotations

import os
import re
import zlib
from array import array
from collections import defaultdict
from datetime import datetime
from functools import lru_cache, partial

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import cursor, frames, inbox
from sot_tui.comm.threads import ThreadId, ThreadKind, identify_thread

if TYPE_CHECKING:
    from sot_tui.comm.home import CommHome

_BLOCK_BYTES = 1 << 22
_USUAL_START = re.compile(
    rb'\{"from":"([\w.-]{1,64})","to":"[\w.-]+","repo":"[^"]*","msg":"(\[(?:answer|unanswered) )?'
)
_USUAL_END = re.compile(rb'","ts":"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ)"\}')
_END_BYTES = len(b'","ts":"2000-01-01T00:00:00Z"}')
_REPLY_DELAY_SECS = 0.5
"""Added to a reply's time, so that it follows a question that was asked in the same second."""


class InboxIndex:
    """The index of one inbox. Lines are numbered from 1. Methods that read raise OSError."""

    def __init__(self, home: CommHome, handle: str) -> None:
        self._home = home
        self.handle = handle
        self.fingerprint: tuple[object, ...] | None = None
        """The state of the inbox and its cursor at the last update."""
        self.read_up_to = 0
        """The last line that the cursor has passed."""
        self._inode = 0
        self._clear()

    def _clear(self) -> None:
        self.threads: defaultdict[ThreadId, array[int]] = defaultdict(partial(array, "L"))
        self.broadcast_contents: dict[int, int] = {}
        """A hash of each broadcast's text, by line."""
        self.times = array("d", [0.0])
        """When each line was sent. A line without a valid time has that of the line before it."""
        self._ends = array("Q", [0])
        self._last_line_crc = 0
        self._is_addressed: dict[int, bool] = {}

    @property
    def total(self) -> int:
        return len(self._ends) - 1

    def update(self) -> None:
        fingerprint = inbox.read_inbox_and_cursor_fingerprint(self._home, self.handle)
        if fingerprint == self.fingerprint:
            return
        cursor_data = inbox.read_cursor_file(self._home, self.handle)  # first, so that it never points past the inbox
        inode = self._home.disk.stat_following_links(self._home.inbox_path(self.handle)).st_ino
        if inode != self._inode or zlib.crc32(self.read_line(self.total)) != self._last_line_crc:
            self._clear()
        self._inode = inode
        self._read_new_lines()
        self.read_up_to = self._find_read_position(cursor_data)
        self.fingerprint = fingerprint

    def read_line(self, number: int) -> bytes:
        """Return a line without its newline; empty if there is no such line."""
        with self._home.disk.opened(self._home.inbox_path(self.handle), os.O_RDONLY) as descriptor:
            return self._read_line_from(descriptor, number)

    def list_unread(self) -> list[int]:
        """Return the lines past the cursor that count as unread mail."""
        past_cursor = range(self.read_up_to + 1, self.total + 1)
        with self._home.disk.opened(self._home.inbox_path(self.handle), os.O_RDONLY) as descriptor:
            for number in past_cursor:
                if number not in self._is_addressed:
                    line = self._read_line_from(descriptor, number)
                    self._is_addressed[number] = frames.is_message_addressed_to(line, self.handle)
        return [number for number in past_cursor if self._is_addressed[number]]

    def _read_line_from(self, descriptor: int, number: int) -> bytes:
        if not 0 < number <= self.total:
            return b""
        start = self._ends[number - 1]
        return self._home.disk.read_at(descriptor, self._ends[number] - start - 1, start)

    def _find_read_position(self, cursor_data: bytes) -> int:
        if cursor.is_timestamp_cursor(cursor_data):
            whole_inbox = self._home.disk.read(self._home.inbox_path(self.handle))
            return cursor.compute_read_position(cursor_data, whole_inbox).lines
        last_read = self.read_line(cursor.parse_cursor_line_count(cursor_data))
        return cursor.read_position_from_line_count(cursor_data, self.total, last_read).lines

    def _read_new_lines(self) -> None:
        disk = self._home.disk
        unfinished = b""
        with disk.opened(self._home.inbox_path(self.handle), os.O_RDONLY) as descriptor:
            size = disk.size(descriptor)
            for offset in range(self._ends[-1], size, _BLOCK_BYTES):
                block = disk.read_at(descriptor, min(_BLOCK_BYTES, size - offset), offset)
                *lines, unfinished = (unfinished + block).split(b"\n")
                for line in lines:
                    self._add_line(line)
                if lines:
                    self._last_line_crc = zlib.crc32(lines[-1])

    def _add_line(self, line: bytes) -> None:
        number = len(self._ends)
        # Nearly every line is as `encode_frame` wrote it. Matching its two ends is several times faster than parsing.
        start = _USUAL_START.match(line)
        sent_at = _parse_usual_end(line[-_END_BYTES:])
        if start and sent_at:
            sender, is_reply = start.groups()
            thread = _identify_pair(sender, self.handle)
            if is_reply:
                sent_at += _REPLY_DELAY_SECS
        elif frame := frames.parse_inbox_line(line):
            thread = identify_thread(frame.sender, self.handle, is_broadcast=frame.to == "")
            sent_at = parse_timestamp(frame.ts)
            if thread.kind is ThreadKind.BROADCAST:
                self.broadcast_contents[number] = hash(frame.msg)
        else:
            thread = identify_thread("", self.handle)
        self.threads[thread].append(number)
        self.times.append(sent_at or self.times[-1])
        self._ends.append(self._ends[-1] + len(line) + 1)


@lru_cache(256)
def _identify_pair(sender: bytes, handle: str) -> ThreadId:
    return identify_thread(sender.decode(), handle)


def _parse_usual_end(end: bytes) -> float | None:
    match = _USUAL_END.match(end)
    try:
        return datetime.fromisoformat(match[1].decode()).timestamp() if match else None
    except ValueError:
        return None
