"""Turns one record of each agent's log into entries. A record of an unknown shape yields nothing."""

from __future__ import annotations

import re

from sot_tui.agents.sessions.session import at, object_in, text
from sot_tui.agents.transcripts import claude_records, events
from sot_tui.agents.transcripts.reading.entries import (
    ANSWER,
    COMPACTED,
    INTERRUPTED,
    MAIL,
    NOTE,
    PROMPT,
    RESULT,
    Entry,
    tool_call,
)
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

    Record = dict[str, Any]

_EXIT_CODE = re.compile(r"^(?:Process exited with code|Exit code:) [1-9]", re.MULTILINE)


def _joined(content: object) -> str:
    return "\n\n".join(events.texts(content))


def _objects(content: object) -> list[Record]:
    return [block for block in content if isinstance(block, dict)] if isinstance(content, list) else []


def _prompt(content: object, entry_id: str = "") -> Entry:
    return Entry(PROMPT, events.prompt(events.texts(content))[1], id=entry_id)


def _result(call_id: str, output: str, *, failed: bool) -> Iterator[Entry]:
    yield Entry(RESULT, output, id=call_id, failed=failed)
    for _, message in events.mail(output):
        yield Entry(MAIL, message, id=call_id)


def claude(record: Record) -> Iterator[Entry]:
    kind, content = text(record, "type"), at(record, "message", "content")
    if record.get("isSidechain"):
        return
    if record.get("isApiErrorMessage"):
        yield Entry(NOTE, _joined(content), failed=True)
    elif record.get("subtype") == "compact_boundary":
        yield Entry(NOTE, COMPACTED)
    elif kind == "user" and _joined(content).startswith("[Request interrupted"):
        yield Entry(NOTE, INTERRUPTED)
    for event, message in claude_records.FORMAT.events(record):
        if event in {events.USER, events.ASSISTANT}:
            yield Entry(PROMPT if event == events.USER else ANSWER, message)
    for block in _objects(content) if kind in {"user", "assistant"} else ():
        if block.get("type") == "tool_use":
            yield tool_call(text(block, "id"), text(block, "name"), block.get("input"))
        elif block.get("type") == "tool_result":
            output = _joined(block.get("content"))
            yield from _result(text(block, "tool_use_id"), output, failed=bool(block.get("is_error")))


def codex(record: Record) -> Iterator[Entry]:
    kind, role, call_id = (text(record, "payload", key) for key in ("type", "role", "call_id"))
    payload = record.get("payload")
    if record.get("type") == "compacted":
        yield Entry(NOTE, COMPACTED)
    elif role == "user":
        yield _prompt(at(payload, "content"))
    elif role == "assistant":
        yield Entry(ANSWER, _joined(at(payload, "content")))
    elif kind in {"function_call", "custom_tool_call"}:
        arguments = object_in(_joined(at(payload, "arguments")).encode("utf-8", "replace"))
        yield tool_call(call_id, text(payload, "name"), arguments or at(payload, "input"))
    elif kind == "web_search_call":
        yield tool_call(call_id, "web_search", at(payload, "action"))
    elif kind in {"function_call_output", "custom_tool_call_output"}:
        header, separator, output = _joined(at(payload, "output")).partition("Output:")
        failed = bool(_EXIT_CODE.search(header) if separator else re.search("(?:aborted|rejected) by user", header))
        yield from _result(call_id, output.strip() if separator else header, failed=failed)
    elif kind == "turn_aborted":
        yield Entry(NOTE, INTERRUPTED)
    elif kind == "task_complete":
        yield Entry(NOTE, text(payload, "error", "message") or text(payload, "error"), failed=True)


def copilot(record: Record) -> Iterator[Entry]:
    kind, data = record.get("type"), record.get("data")
    if record.get("agentId") or at(data, "parentToolCallId"):  # a sub-agent's
        return
    if kind == "user.message":
        yield _prompt(at(data, "content"))
    elif kind == "assistant.message":
        yield Entry(ANSWER, _joined(at(data, "content")))
        for call in _objects(at(data, "toolRequests")):
            yield tool_call(text(call, "toolCallId"), text(call, "name"), call.get("arguments"))
    elif kind == "tool.execution_complete":
        output = _joined(at(data, "result", "content")) or text(data, "error", "message")
        failed = not at(data, "success") or bool(at(data, "shellExecution", "exitCode"))
        yield from _result(text(data, "toolCallId"), output, failed=failed)
    elif kind == "session.error":
        yield Entry(NOTE, text(data, "message"), failed=True)
    elif kind == "abort":
        yield Entry(NOTE, INTERRUPTED)


def gemini(record: Record) -> Iterator[Entry]:
    """Parse a Gemini CLI message, which is logged again under the same id whenever it changes."""
    kind, message_id, content = text(record, "type"), text(record, "id"), record.get("content")
    if kind == "user" and not _joined(content).startswith("<session_context>"):
        yield _prompt(record.get("displayContent") or content, message_id)
    elif kind == "error":
        yield Entry(NOTE, _joined(content), id=message_id, failed=True)
    elif kind == "gemini":
        yield Entry(ANSWER, _joined(content), id=message_id)
        for call in _objects(record.get("toolCalls")):
            yield tool_call(text(call, "id"), text(call, "name"), call.get("args"))
            yield from _result(
                text(call, "id"), _joined(call.get("resultDisplay")), failed=call.get("status") == "error"
            )


def pi(record: Record) -> Iterator[Entry]:
    message = record.get("message")
    role, content = at(message, "role"), at(message, "content")
    if record.get("type") == "compaction":
        yield Entry(NOTE, COMPACTED)
    elif role == "user":
        yield _prompt(content)
    elif role == "toolResult":
        yield from _result(text(message, "toolCallId"), _joined(content), failed=bool(at(message, "isError")))
    elif role == "assistant":
        yield Entry(ANSWER, _joined(content))
        for block in _objects(content):
            if block.get("type") == "toolCall":
                yield tool_call(text(block, "id"), text(block, "name"), block.get("arguments"))
        if at(message, "stopReason") == "aborted":
            yield Entry(NOTE, INTERRUPTED)
        else:
            yield Entry(NOTE, text(message, "errorMessage"), failed=True)


def opencode(kind: str, data: Record) -> Iterator[Entry]:
    """Parse a row of opencode's `session_message` table."""
    if kind == "user":
        yield _prompt(data.get("text"))
    elif kind == "compaction":
        yield Entry(NOTE, COMPACTED)
    elif kind == "assistant":
        for block in _objects(data.get("content")):
            if block.get("type") == "text":
                yield Entry(ANSWER, _joined(block.get("text")))
            elif block.get("type") == "tool":
                state = block.get("state")
                output = _joined(at(state, "content")) or text(state, "error", "message")
                yield tool_call(text(block, "id"), text(block, "name"), at(state, "input"))
                failed = at(state, "status") == "error" or bool(at(state, "metadata", "exit"))
                yield from _result(text(block, "id"), output, failed=failed)
        yield Entry(NOTE, text(data, "error", "message"), failed=True)
