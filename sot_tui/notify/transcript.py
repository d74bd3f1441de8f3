"""Scans a Claude Code transcript for an active goal, the last response's id and the latest messages.

The file is read once each time the Stop hook runs. The id identifies the finished turn (NFR-15). An active goal means
that the agent will continue by itself. The file is untrusted, so it is streamed line by line with limits on memory and
time. Anything unexpected marks the id as unreliable; it is never guessed.
"""

import json
import os
import re
from collections.abc import Iterator
from typing import Any

from sot_tui.agents.transcripts import senders
from sot_tui.base.records import Record
from sot_tui.notify import event as events, text
lazy from sot_tui.comm.home import CommHome

LINE_BYTES = 10 * 1024 * 1024
"""A line this long aborts the scan. Real records are far smaller."""
ASSISTANT_BYTES = 2000
"""How much of the end of the assistant's last message is kept."""
USER_BYTES = 8192
"""How much of the user's last message is kept. More is never sent."""
SCAN_SECS = 20.0
"""The scan's timeout. A hook has 90 seconds in total."""

_CHUNK = 1 << 16
_REMINDER = re.compile(r"<system-reminder>.*?</system-reminder>", re.DOTALL)
"""Text that the agent adds to a prompt: `<system-reminder>...</system-reminder>`."""


class TranscriptScanResult(Record):
    """What a transcript scan found: whether a goal is active, the last response's id, and the latest messages."""

    goal_active: bool = False
    """Whether an active goal will continue after this turn. Valid even if the scan was aborted."""
    completion_id: str = ""
    """The id of the last response; empty if it is not reliable."""
    user: str = ""
    assistant: str = ""

    @property
    def has_reliable_latest_messages(self) -> bool:
        """Whether the last response's id and the latest messages were read reliably from the transcript."""
        return bool(self.completion_id)


class _MalformedTranscriptLine(Exception):
    """A transcript line does not have the expected structure."""


def scan_transcript(home: CommHome, path: str) -> TranscriptScanResult:
    """Scan the transcript at `path`. A missing or unreadable file gives an unreliable result."""
    # Whenever the scan is cut short or unreliable, only the goal's state is returned, without an id or messages.
    state = _TranscriptScanState()
    if not path or "\0" in path:
        return TranscriptScanResult()
    deadline = home.clock.monotonic() + SCAN_SECS
    try:
        descriptor = _open_transcript(home, path)
        try:
            for line in _read_lines(home, descriptor):
                if line is None or home.clock.monotonic() > deadline:
                    return TranscriptScanResult(state.goal_active)
                state.update_from_transcript_line(line)
        finally:
            home.disk.close(descriptor)
    except OSError, ValueError:
        return TranscriptScanResult(state.goal_active)
    if not state.reliable:
        return TranscriptScanResult(state.goal_active)
    return TranscriptScanResult(state.goal_active, state.uuid or state.message_id, state.user, state.assistant)


def _open_transcript(home: CommHome, path: str) -> int:
    """Open a transcript without blocking. Raises OSError for a symlink that leads out of its folder."""
    try:
        target = os.readlink(path)
    except OSError:
        target = ""  # not a symlink, or missing, which open() will report
    if target and (os.path.isabs(target) or os.path.normpath(target).startswith("..")):
        raise OSError("a link that leaves its folder")
    return home.disk.open(path, os.O_RDONLY)


def _read_lines(home: CommHome, descriptor: int) -> Iterator[bytes | None]:
    """Yield each line without its line ending. On an oversized line, yield None and stop."""
    parts: list[bytes] = []
    buffered = 0
    offset = 0
    while chunk := home.disk.read_at(descriptor, _CHUNK, offset):
        offset += len(chunk)
        *complete, rest = chunk.split(b"\n")
        for piece in complete:
            if buffered + len(piece) >= LINE_BYTES:
                yield None
                return
            yield b"".join((*parts, piece)).removesuffix(b"\r")
            parts = []
            buffered = 0
        parts.append(rest)
        buffered += len(rest)
        if buffered >= LINE_BYTES:
            yield None
            return
    if buffered:
        yield b"".join(parts).removesuffix(b"\r")


class _TranscriptScanState:
    """The state accumulated while scanning a transcript. Later records override earlier ones."""

    def __init__(self) -> None:
        self.goal_active = False
        self.reliable = False
        self.uuid = ""
        self.message_id = ""
        self.user = ""
        self.assistant = ""

    def update_from_transcript_line(self, line: bytes) -> None:
        if not line.strip():
            return
        decoded = line.decode("utf-8", "replace")
        # U+FFFD means invalid UTF-8, unless the line really contains that character.
        is_valid_utf8 = "\ufffd" not in decoded or decoded.encode() == line
        try:
            record = json.loads(decoded)
            if record is not None:
                self._update_from_transcript_record(record, is_valid_utf8=is_valid_utf8)
        except ValueError, RecursionError, _MalformedTranscriptLine:
            self.reliable = False

    def _update_from_transcript_record(self, record: Any, *, is_valid_utf8: bool) -> None:
        if not isinstance(record, dict):
            raise _MalformedTranscriptLine
        kind = _get_type_checked_field(record, "type", str, "")
        is_meta = _get_type_checked_field(record, "isMeta", bool, False)
        message = _get_type_checked_field(record, "message", dict, {})
        role = _get_type_checked_field(message, "role", str, "")
        if not is_valid_utf8:
            self.reliable = False
        if kind == "attachment":
            self._update_whether_goal_is_active(record.get("attachment"))
        content = message.get("content")
        if role == "assistant":
            self.uuid = _valid_event_id_or_empty(record.get("uuid")) if is_valid_utf8 else ""
            self.message_id = _valid_event_id_or_empty(message.get("id")) if is_valid_utf8 else ""
            self.reliable = bool(self.uuid or self.message_id)
            self.assistant = text.keep_last_utf8_bytes(_join_text_blocks(content), ASSISTANT_BYTES) or self.assistant
        elif role == "user":
            # The last response belongs to an earlier turn until another one follows this message.
            self.reliable = False
            if not is_meta:
                self.user = _extract_user_text(content) or self.user

    def _update_whether_goal_is_active(self, attachment: object) -> None:
        if not isinstance(attachment, dict) or attachment.get("type") != "goal_status":
            return
        is_sentinel, met, failed = (
            _get_type_checked_field(attachment, name, bool, False) for name in ("sentinel", "met", "failed")
        )
        self.goal_active = not met and (is_sentinel or not failed)


def _get_type_checked_field(record: dict[str, Any], name: str, expected_type: type, default: Any) -> Any:
    """Return a field, or `default` if it is missing or null. Raises _MalformedTranscriptLine if it has another type."""
    value = record.get(name)
    if value is None:
        return default
    if not isinstance(value, expected_type):
        raise _MalformedTranscriptLine
    return value


def _valid_event_id_or_empty(value: object) -> str:
    return value if isinstance(value, str) and events.is_valid_event_id(value) else ""


def _list_message_content_blocks(content: object) -> list[dict[str, Any]]:
    return [block for block in content if isinstance(block, dict)] if isinstance(content, list) else []


def _join_text_blocks(content: object) -> str:
    parts = (block.get("text") for block in _list_message_content_blocks(content) if block.get("type") == "text")
    return text.replace_surrogates("".join(part for part in parts if isinstance(part, str)))


def _extract_user_text(content: object) -> str:
    """Return the text that the user typed, leaving out tool results and text that Claude Code inserted."""
    if isinstance(content, str):
        typed = text.replace_surrogates(content)
    elif any(block.get("type") == "tool_result" for block in _list_message_content_blocks(content)):
        return ""
    else:
        typed = _join_text_blocks(content)
    typed = _REMINDER.sub("", typed).strip(text.WHITESPACE)
    is_inserted = typed.startswith("<") or senders.is_from_machine(typed)
    return "" if is_inserted else text.keep_last_utf8_bytes(typed, USER_BYTES)
