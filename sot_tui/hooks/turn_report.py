"""Finds the `SITREP` line (report marker) with which an agent says how its turn ended.

The last such line in the turn sets the agent's status, even if the Stop hook made the agent continue after writing it
(WAK-15). The transcript is read backwards, a block at a time. Earlier turns never count, and unparsable lines are
skipped.
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from sot_tui.agents.transcripts import senders, tags
from sot_tui.base.jsonline import decode_leniently_like_jq
from sot_tui.base.records import Record
from sot_tui.comm.report_line import KEYWORD, TurnReport, find_report
from sot_tui.hooks.stop_feedback import is_stop_hook_feedback
lazy from sot_tui.comm.home import CommHome

MAX_TRANSCRIPT_BYTES = 32 << 20
"""The most bytes read from the end of a transcript. Only the end of a longer turn is searched."""
_FIRST_BLOCK_BYTES = 1 << 18
"""The size of the first backward read. Each later read is twice as large."""

_MARKER_KEYWORD = KEYWORD.encode()


class _TranscriptMessage(Record):
    role: str
    text: str
    time: str
    """The message's timestamp; empty if the transcript has none."""
    starts_turn: bool


def find_turn_report_marker(
    home: CommHome, transcript: str, last_message: str, since: str, notices: Sequence[str]
) -> TurnReport | None:
    """Return the last `SITREP` line (the agent's own status report) of the turn that is about to end, or None.

    `last_message` is the agent's final message, which may not be in the transcript yet. `since` is the timestamp of the
    turn's start, if known. `notices` are the messages that the Stop hook sent during this turn; they must not be
    mistaken for the prompt that started it.
    """
    marker = find_report(tags.strip_tags(last_message))
    if marker is not None or not transcript:
        return marker
    # Walk back to the start of the turn: its prompt, or any message older than `since`.
    for line in _read_lines_reversed(home, transcript):
        if _MARKER_KEYWORD not in line and not _may_be_user_prompt_line(line):
            continue
        entry = _parse_transcript_line(line, notices)
        if entry is None:
            continue
        if entry.time and since and entry.time < since:
            return None
        if entry.starts_turn:
            return None
        if entry.role == "assistant":
            marker = find_report(tags.strip_tags(entry.text))
            if marker is not None:
                return marker
    return None


# -- Reading the transcript --------------------------------------------------------------------------------------------


def _may_be_user_prompt_line(line: bytes) -> bool:
    """Check cheaply, without parsing, whether a transcript line could be a prompt rather than a tool result.

    The search terms include their JSON quotes, so they cannot match inside a string, where quotes are escaped.
    """
    return b'"user"' in line and b'"tool_result"' not in line


def _parse_transcript_line(line: bytes, notices: Sequence[str]) -> _TranscriptMessage | None:
    """Parse a line of a Claude Code or Codex transcript; None if it is not a user or assistant message."""
    record = decode_leniently_like_jq(line)
    if not isinstance(record, dict) or record.get("isSidechain") is True:
        return None
    # Claude Code stores a message under `message`, and Codex under `payload`.
    message = record.get("message") if record.get("type") in {"user", "assistant"} else record.get("payload")
    if not isinstance(message, dict):
        return None
    role = message.get("role")
    text = _extract_message_text(message.get("content"))
    if role not in {"user", "assistant"} or text is None:
        return None
    time = record.get("timestamp")
    # Claude Code flags generated messages and compaction summaries, which can also appear in the middle of a turn.
    is_generated = (
        record.get("isMeta") is True or record.get("isCompactSummary") is True or is_stop_hook_feedback(text, notices)
    )
    # Cut to whole seconds, so that it compares with the timestamp of the turn's start.
    timestamp = f"{time[:19]}Z" if isinstance(time, str) else ""
    is_prompt = not is_generated or senders.is_agent_message(text)
    return _TranscriptMessage(role, text, timestamp, starts_turn=role == "user" and is_prompt)


def _extract_message_text(content: Any) -> str | None:
    """Return a message's text; None if it is a tool result."""
    if isinstance(content, str):
        return content
    if not isinstance(content, list):
        return None
    texts = []
    for part in content:
        if not isinstance(part, dict):
            continue
        if part.get("type") == "tool_result":
            return None
        text = part.get("text")
        if isinstance(text, str):
            texts.append(text)
    return "\n".join(texts)


def _read_lines_reversed(home: CommHome, path: str) -> Iterator[bytes]:
    """Yield the lines in the last `MAX_TRANSCRIPT_BYTES` of a file, last line first.

    Yields nothing if the file cannot be read.
    """
    disk = home.disk
    try:
        descriptor = disk.open(path, os.O_RDONLY)
    except OSError, ValueError:
        return
    try:
        end = disk.size(descriptor)
        min_offset = max(0, end - MAX_TRANSCRIPT_BYTES)
        block = _FIRST_BLOCK_BYTES
        rest = b""
        while end > min_offset:
            start = max(min_offset, end - block)
            first, *lines = (disk.read_at(descriptor, end - start, start) + rest).split(b"\n")
            yield from reversed(lines)
            end = start
            rest = first  # it may begin in the block before
            block *= 2
        if not end:
            yield rest
    except OSError:
        return
    finally:
        with suppress(OSError):  # the file was only read
            disk.close(descriptor)
