"""Keeps summaries of growing transcripts up to date.

The first read takes a limited number of bytes from the start and the end of a file. Later reads take only the bytes
that were appended since.
"""

import os
import re

from sot_tui.agents.sessions.session import READ_BYTES, parse_json_object
from sot_tui.agents.transcripts.summaries.summary import EMPTY, ConversationSummary, TranscriptSummaryRules
from sot_tui.base.records import Record
lazy from sot_tui.base.disk import Disk

_ANCHOR_BYTES = 256
_SMALL_BYTES = 1 << 16
_SEARCH_BYTES = READ_BYTES // 2


class _TranscriptReadState(Record):
    """How far a transcript has been read, and the summary of it up to there."""

    version: tuple[int, int, int] = (0, 0, 0)
    """The file's inode, size and modification time."""
    offset: int = 0
    anchor: bytes = b""
    """The bytes before `offset`. If they have changed, the file was rewritten."""
    summary: ConversationSummary = EMPTY


class TranscriptFollower:
    """Keeps an up-to-date summary and read position for each requested transcript."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self.needs_turn_starts = False
        """Whether a short log is read back to the start of its last turn. A single request can fill the first tail."""
        self._current: dict[str, _TranscriptReadState] = {}
        self._previous: dict[str, _TranscriptReadState] = {}

    def evict_logs_unused_in_last_scan(self) -> None:
        """Start a new scan, and drop the cached summaries of logs that the previous scan did not ask for."""
        self._previous = self._current
        self._current = {}

    def read_summary(self, path: str, log: TranscriptSummaryRules) -> ConversationSummary | None:
        """Return the summary of a log, or None if there is no such file or it cannot be read."""
        position = self._current.get(path) or self._previous.get(path) or _TranscriptReadState()
        try:
            stat = self._disk.stat_following_links(path)
            version = (stat.st_ino, stat.st_size, stat.st_mtime_ns)
            if version != position.version:
                with self._disk.opened(path, os.O_RDONLY) as descriptor:
                    position = self._read_new_records(descriptor, position, version, log)
        except OSError, ValueError:
            return None
        self._current[path] = position
        return position.summary

    def _read_new_records(
        self, descriptor: int, old: _TranscriptReadState, version: tuple[int, int, int], log: TranscriptSummaryRules
    ) -> _TranscriptReadState:
        """Bring `old` up to date with a changed file, reading a bounded number of bytes.

        If more is new than fits in that bound, the middle is skipped: only the first prompt and the tail are read.
        """
        inode, size, _ = version
        offset = old.offset
        summary = old.summary
        has_grown = inode == old.version[0] and size > old.version[1]
        # A file that has not simply grown was replaced or rewritten, and is read from its start again.
        if not has_grown or self._read_bytes_before_offset(descriptor, offset) != old.anchor:
            offset = 0
            summary = EMPTY
        # The first prompt is near the start of the log, which the read of the tail below may skip.
        for length in (_SMALL_BYTES, READ_BYTES):
            if size - offset > length and not summary.first_prompt:
                head = summarise_records(
                    self._disk.read_at(descriptor, length, offset), log, summary, until_prompt=True
                )
                summary = summary.replace(first_prompt=head.first_prompt, name=head.name)
        # On the first read a short tail is often enough, which matters to a command that reads sixty logs.
        needs_long_tail = offset or self._has_lasting_record(descriptor, size, log)
        lengths = [READ_BYTES] if needs_long_tail else [_SMALL_BYTES, 4 * _SMALL_BYTES, READ_BYTES]
        while True:
            start = max(offset, size - lengths.pop(0))
            data = self._read_complete_lines(descriptor, start, size)
            # A log only grows during turns, so after skipped bytes the known turn state is out of date.
            before = summary if start == offset else summary.with_turn_started(0.0)
            newer = summarise_records(data, log, before)
            lacks_start = self.needs_turn_starts and size <= READ_BYTES and not newer.turn_started
            # A question outlasts the turns that mail begins, so it may be further back.
            may_lack_question = newer.is_mail_turn and not (newer.prompted_at or newer.reported_at)
            is_enough = log.is_complete(newer) and not (lacks_start or may_lack_question)
            if start == offset or not lengths or is_enough:
                end = start + len(data)
                return _TranscriptReadState(version, end, self._read_bytes_before_offset(descriptor, end), newer)

    def _has_lasting_record(self, descriptor: int, size: int, log: TranscriptSummaryRules) -> bool:
        """Return whether a longer tail has a record that must not be skipped. Searching is much faster than parsing."""
        if not log.lasting or size <= _SMALL_BYTES:
            return False
        data = self._disk.read_at(descriptor, _SEARCH_BYTES, max(0, size - _SEARCH_BYTES))
        return any(marker in data for marker in log.lasting)

    def _read_complete_lines(self, descriptor: int, start: int, end: int) -> bytes:
        """Read a byte range of a transcript, dropping a last line that is still being written."""
        data = self._disk.read_at(descriptor, end - start, start)
        last_line = data.rpartition(b"\n")[2]
        return data if parse_json_object(last_line) else data[: len(data) - len(last_line)]

    def _read_bytes_before_offset(self, descriptor: int, offset: int) -> bytes:
        return self._disk.read_at(descriptor, min(offset, _ANCHOR_BYTES), max(0, offset - _ANCHOR_BYTES))


def summarise_records(
    data: bytes, log: TranscriptSummaryRules, summary: ConversationSummary = EMPTY, *, until_prompt: bool = False
) -> ConversationSummary:
    """Apply the JSON Lines records in `data` to a summary. Damaged lines are skipped."""
    is_noise = re.compile(log.noise).match
    for line in data.split(b"\n"):
        if not line or is_noise(line):
            continue
        record = parse_json_object(line)
        if record:
            summary = log.step(summary, record)
            if until_prompt and summary.first_prompt:
                break
    return summary
