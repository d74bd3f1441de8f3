"""Pages through the agents' logs. A page takes bounded time and memory, whatever the size of the log."""

import errno
import os
import stat
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Any
lazy import sqlite3
lazy from urllib.parse import quote

from sot_tui.agents import claude, codex, copilot, gemini, opencode, pi
from sot_tui.agents.sessions.session import get_nested_value, parse_json_object, parse_timestamp
from sot_tui.agents.transcripts.reading import records
from sot_tui.agents.transcripts.reading.entries import (
    LogReplacedError,
    TranscriptEntry,
    TranscriptPage,
    TranscriptReader,
    prepare_entries_for_display,
)

type Parser = Callable[[dict[str, Any]], Iterator[TranscriptEntry]]

PAGE_BYTES = 256 << 10
PAGE_ROWS = 20
RECORD_BYTES = 4 << 20
"""A longer record is skipped. Parsing one can take fifteen times its size."""

PARSERS: dict[str, Parser] = {
    claude.TABLE.key: records.parse_claude_record,
    codex.TABLE.key: records.parse_codex_record,
    copilot.TABLE.key: records.parse_copilot_record,
    gemini.TABLE.key: records.parse_gemini_record,
    pi.TABLE.key: records.parse_pi_record,
}


def has_transcript_reader(agent: str) -> bool:
    """Return whether this agent's transcript format is supported."""
    return agent in PARSERS or agent == opencode.TABLE.key


def open_transcript(agent: str, path: str, conversation: str) -> TranscriptReader:
    """Return a reader for the transcript of a supported agent. No I/O happens until a page is requested."""
    return JsonLinesTranscript(path, PARSERS[agent]) if agent in PARSERS else OpencodeTranscript(path, conversation)


@contextmanager
def _open_regular_file(path: str) -> Iterator[tuple[int, os.stat_result]]:
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY)  # a FIFO must not block us
    except ValueError as error:
        raise OSError(errno.EINVAL, "its path is not valid") from error
    try:
        status = os.fstat(descriptor)
        if not stat.S_ISREG(status.st_mode):
            raise OSError(errno.EINVAL, "it is not a regular file")
        yield descriptor, status
    finally:
        os.close(descriptor)


def find_line_offset(path: str, line: int) -> int:
    """Return the offset at which a line starts, counting from 1; the end of the file if it has fewer."""
    offset = 0
    to_skip = line - 1
    with _open_regular_file(path) as (descriptor, _):
        while chunk := os.pread(descriptor, PAGE_BYTES, offset):
            count = chunk.count(b"\n")
            if count >= to_skip:
                return offset + len(chunk) - len(chunk.split(b"\n", to_skip)[-1])
            offset += len(chunk)
            to_skip -= count
    return offset


def read_last_lines(path: str) -> list[bytes]:
    """Return the whole lines on the last page of a log, without the empty ones."""
    with _open_regular_file(path) as (descriptor, status):
        offset = max(0, status.st_size - PAGE_BYTES)
        lines = os.pread(descriptor, PAGE_BYTES, offset).split(b"\n")
    first = 1 if offset else 0
    return [line for line in lines[first:-1] if line.strip()]


class JsonLinesTranscript(TranscriptReader):
    """Reads a JSON Lines transcript. Positions are byte offsets, and a line is ignored until its newline is written."""

    def __init__(self, path: str, parse: Parser) -> None:
        self._path = path
        self._parse = parse

    def find_line_offset(self, line: int) -> int:
        return find_line_offset(self._path, line)

    def read_page_before(self, position: int | None) -> TranscriptPage:
        with _open_regular_file(self._path) as (descriptor, status):
            self._raise_if_replaced(status, position)
            stop = status.st_size if position is None else position
            size = PAGE_BYTES
            # Read ever larger blocks until one holds a whole line. The partial lines at its two ends are dropped.
            while True:
                offset = max(0, stop - size)
                data = os.pread(descriptor, stop - offset, offset)
                first = data.find(b"\n") + 1 if offset else 0
                last = data.rfind(b"\n") + 1
                if first < last or not offset:
                    entries = self._parse_entries(data[first:last], offset + first)
                    return TranscriptPage(entries, offset + first, offset + last, has_more=offset > 0)
                if size >= RECORD_BYTES:  # the rest of this line is no valid record either
                    return TranscriptPage([], offset, offset + last if last else stop, has_more=True)
                size *= 4

    def read_page_after(self, position: int) -> TranscriptPage:
        with _open_regular_file(self._path) as (descriptor, status):
            self._raise_if_replaced(status, position)
            size = PAGE_BYTES
            while True:
                data = os.pread(descriptor, max(0, min(size, status.st_size - position)), position)
                last = data.rfind(b"\n") + 1
                has_more = len(data) == size
                if last or not has_more:
                    return TranscriptPage(
                        self._parse_entries(data[:last], position), position, position + last, has_more
                    )
                if size >= RECORD_BYTES:  # the line is too long to parse, so it is skipped
                    return TranscriptPage([], position, position + size, has_more=True)
                size *= 4

    def _raise_if_replaced(self, status: os.stat_result, position: int | None) -> None:
        previous = self.file_identity
        self.file_identity = str(status.st_ino)
        if position is not None and (position > status.st_size or previous not in {"", self.file_identity}):
            raise LogReplacedError

    def _parse_entries(self, data: bytes, position: int) -> list[TranscriptEntry]:
        entries: list[TranscriptEntry] = []
        for line in data.split(b"\n"):
            if line.startswith(b"{"):
                # One invalid byte would otherwise lose the whole record.
                record = parse_json_object(line if line.isascii() else line.decode("utf-8", "replace").encode())
                parsed = list(self._parse(record))
                if parsed:
                    entries += prepare_entries_for_display(parsed, position, parse_timestamp(record.get("timestamp")))
            position += len(line) + 1
        return entries


class OpencodeTranscript(TranscriptReader):
    """Reads one conversation from opencode's SQLite database. Positions are message sequence numbers."""

    _SELECT = (
        "SELECT seq, type, CASE WHEN length(data) <= ? THEN CAST(data AS BLOB) ELSE x'' END FROM session_message "
        "WHERE session_id = ? AND typeof(seq) = 'integer' AND "
    )

    def __init__(self, path: str, conversation: str) -> None:
        self._path = path
        self._conversation = conversation

    def read_page_before(self, position: int | None) -> TranscriptPage:
        entries, numbers, end = self._query_page("seq < ? ORDER BY seq DESC", 1 << 62 if position is None else position)
        return TranscriptPage(entries, min(numbers, default=0), end, len(numbers) == PAGE_ROWS)

    def read_page_after(self, position: int) -> TranscriptPage:
        entries, numbers, end = self._query_page("seq >= ? ORDER BY seq", position)
        has_more = len(numbers) == PAGE_ROWS
        return TranscriptPage(entries, position, max(numbers) + 1 if has_more else max(end, position), has_more)

    def _query_page(self, clause: str, position: int) -> tuple[list[TranscriptEntry], list[int], int]:
        """Return a page's entries, their sequence numbers, and the position at which the next page starts.

        If the agent is still writing the last answer, the next page starts at that answer, so that it is read again.
        """
        entries: list[TranscriptEntry] = []
        numbers = []
        last_answer = (-1, True)  # its sequence number, and whether it is complete
        if not stat.S_ISREG(os.stat(self._path).st_mode):
            raise OSError(errno.EINVAL, "it is not a regular file")
        try:
            with closing(sqlite3.connect(f"file:{quote(self._path)}?mode=ro", uri=True, timeout=1)) as database:
                values = (RECORD_BYTES, self._conversation, position, PAGE_ROWS)
                for number, kind, raw in database.execute(f"{self._SELECT}{clause} LIMIT ?", values):
                    data = parse_json_object(raw)
                    entries += prepare_entries_for_display(
                        records.parse_opencode_record(kind, data),
                        number,
                        parse_timestamp(get_nested_value(data, "time", "created"), 1000),
                    )
                    numbers.append(number)
                    if kind == "assistant":
                        last_answer = max(last_answer, (number, bool(get_nested_value(data, "time", "completed"))))
        except sqlite3.Error as error:
            raise OSError(errno.EIO, str(error)) from error
        answer_number, is_complete = last_answer
        end = max(numbers, default=-1) + 1 if is_complete else answer_number
        return sorted(entries, key=lambda entry: entry.key), numbers, end
