"""Converts a record of an agent's log to transcript entries for display. Unrecognised records yield nothing."""

import re
from collections.abc import Iterator
from typing import Any

from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, parse_json_object
from sot_tui.agents.transcripts import claude_records, codex_items, events, tags
from sot_tui.agents.transcripts.reading.entries import (
    ANSWER,
    CALL,
    COMPACTED,
    EDITED,
    INTERRUPTED,
    MAIL,
    NOTE,
    PROMPT,
    READ,
    REFUSED,
    RESULT,
    STOPPED,
    TOOL_CHARS,
    TranscriptEntry,
    build_tool_call_entry,
    truncate_middle,
)

type Record = dict[str, Any]

_EXIT_CODE = re.compile(r"^(?:Process exited with code|Exit code:) [1-9]", re.MULTILINE)
"""A line that reports a failed command, such as `Exit code: 1`."""
_NOT_RUN = r"(?:aborted|rejected) by user|The user refused this|^approval policy is |^\w+ failed\b"
"""Codex's words for a call that it did not run to its end, such as `exec_command failed`."""
_MCP_HEADER = re.compile(r"Wall time: \S+ seconds\n")
"""All that precedes the output of an MCP tool. Only the call's item tells whether it has failed."""
_STOPPED = re.compile(
    r"The user doesn't want to proceed.*was stopped while running|(?:Wall time: .*\n)?aborted by user"
)
"""The output of a tool call that the user stopped, such as `aborted by user`."""
_REFUSED = re.compile(
    r"(?:PermissionRequest hook: )?The user (?:doesn't want to proceed|refused this)"
    r"|(?:exec command|patch) rejected by user"
    r"""|\w+ failed.*Rejected\(\\?"(?:rejected by user|The user refused this)"""
)
"""Both match only at the start of a result, where the agent itself writes, and so never a command's own output."""


def _join_message_texts(content: object) -> str:
    return "\n\n".join(events.extract_message_texts(content))


def _extract_content_blocks(content: object) -> list[Record]:
    return [block for block in content if isinstance(block, dict)] if isinstance(content, list) else []


def _build_prompt_entry(content: object, entry_id: str = "") -> TranscriptEntry:
    return TranscriptEntry(PROMPT, events.event_from_prompt(events.extract_message_texts(content))[1], id=entry_id)


def _build_tool_result_entries(call_id: str, output: str, *, failed: bool) -> Iterator[TranscriptEntry]:
    verb = ""
    if failed and _STOPPED.match(output):
        verb = STOPPED
    elif failed and _REFUSED.match(output):
        verb = REFUSED
    yield TranscriptEntry(RESULT, output, id=call_id, verb=verb, failed=failed)
    for _, message in events.mail_events_from_tool_output(output):
        yield TranscriptEntry(MAIL, message, id=call_id)


def parse_claude_record(record: Record) -> Iterator[TranscriptEntry]:
    """Yield the notes, messages, tool calls and tool results in one record of Claude Code's transcript.

    A sub-agent's records (`isSidechain`) are skipped. Messages come from the parser in `claude_records`, so the
    transcript and the history agree on what counts as a prompt.
    """
    kind = get_nested_text(record, "type")
    content = get_nested_value(record, "message", "content")
    if record.get("isSidechain"):
        return
    if record.get("isApiErrorMessage"):
        yield TranscriptEntry(NOTE, _join_message_texts(content), failed=True)
    elif record.get("subtype") == "compact_boundary":
        yield TranscriptEntry(NOTE, COMPACTED)
    elif kind == "user" and _join_message_texts(content).startswith("[Request interrupted"):
        yield TranscriptEntry(NOTE, INTERRUPTED)
    for event, message in claude_records.FORMAT.events(record):
        if event in {events.USER, events.ASSISTANT}:
            yield TranscriptEntry(PROMPT if event == events.USER else ANSWER, message)
    if kind not in {"user", "assistant"}:
        return
    for block in _extract_content_blocks(content):
        if block.get("type") == "tool_use":
            yield build_tool_call_entry(
                get_nested_text(block, "id"), get_nested_text(block, "name"), block.get("input")
            )
        elif block.get("type") == "tool_result":
            output = _join_message_texts(block.get("content"))
            yield from _build_tool_result_entries(
                get_nested_text(block, "tool_use_id"), output, failed=bool(block.get("is_error"))
            )


def parse_codex_record(record: Record) -> Iterator[TranscriptEntry]:
    payload = record.get("payload")
    kind = get_nested_text(payload, "type")
    role = get_nested_text(payload, "role")
    call_id = get_nested_text(payload, "call_id")
    if record.get("type") == "compacted":
        yield TranscriptEntry(NOTE, COMPACTED)
    elif role == "user":
        yield _build_prompt_entry(get_nested_value(payload, "content"))
    elif role == "assistant":
        yield TranscriptEntry(ANSWER, tags.strip_tags(_join_message_texts(get_nested_value(payload, "content"))))
    elif kind in {"function_call", "custom_tool_call"}:
        yield from _parse_codex_call(call_id, payload)
    elif kind == "web_search_call":
        yield build_tool_call_entry(call_id, "web_search", get_nested_value(payload, "action"))
    elif kind in {"function_call_output", "custom_tool_call_output"}:
        yield from _parse_codex_output(call_id, _join_message_texts(get_nested_value(payload, "output")))
    elif kind == "item_completed":
        yield from _parse_codex_item(codex_items.get_item(payload))
    elif kind == "turn_aborted":
        yield TranscriptEntry(NOTE, INTERRUPTED)
    elif kind == "task_complete":
        # After a successful turn this note is empty, and empty notes are not displayed.
        yield TranscriptEntry(
            NOTE, get_nested_text(payload, "error", "message") or get_nested_text(payload, "error"), failed=True
        )


def _parse_codex_call(call_id: str, call: object) -> Iterator[TranscriptEntry]:
    tool = codex_items.get_tool_name(call)
    if tool in codex_items.SCRIPT_TOOLS | codex_items.ASKING_TOOLS:
        return  # their items tell what was done or said
    arguments = parse_json_object(_join_message_texts(get_nested_value(call, "arguments")).encode("utf-8", "replace"))
    yield build_tool_call_entry(call_id, tool, arguments or get_nested_value(call, "input"))


def _parse_codex_output(call_id: str, text: str) -> Iterator[TranscriptEntry]:
    # Only the header is searched, because the command's own output could imitate these words.
    header, separator, output = text.partition("Output:")
    if header.startswith("Script failed"):
        # A call that Codex rejects at once, such as a forbidden command, has no item. This is its only trace.
        error = output.rpartition("Script error:")[2].strip()
        if not _REFUSED.match(error):  # the user's refusal does have an item
            yield TranscriptEntry(NOTE, truncate_middle(error, TOOL_CHARS), failed=True)
    elif not (header.startswith("Script ") or _MCP_HEADER.fullmatch(header)):
        failed = bool(_EXIT_CODE.search(header) if separator else re.search(_NOT_RUN, header))
        yield from _build_tool_result_entries(call_id, output.strip() if separator else header, failed=failed)


def _parse_codex_item(item: Record) -> Iterator[TranscriptEntry]:
    item_id = get_nested_text(item, "id")
    is_step = codex_items.is_script_step(item)
    if codex_items.is_message_to_user(item):
        yield TranscriptEntry(ANSWER, _join_message_texts(item.get("content")))
    if is_step:
        yield _build_codex_step_entry(item_id, item)
    if item.get("status") == "declined":
        # The output that follows may say only "aborted by user", as it does for a command stopped while running.
        yield TranscriptEntry(RESULT, "", id=item_id, verb=REFUSED, failed=True)
    elif is_step or item.get("type") == "McpToolCall":
        outputs = (
            *map(item.get, ("aggregated_output", "stderr", "stdout")),
            get_nested_value(item, "result", "content"),
            get_nested_value(item, "error", "message"),
        )
        output = next(filter(None, map(_join_message_texts, outputs)), "")
        yield from _build_tool_result_entries(item_id, output, failed=item.get("status") == "failed")


def _build_codex_step_entry(item_id: str, item: Record) -> TranscriptEntry:
    """Build the entry for a call that a script has made."""
    match item:
        case {"type": "CommandExecution"}:
            return build_tool_call_entry(item_id, "exec_command", item)
        case {"type": "FileChange", "changes": dict(changes)}:
            targets = (get_nested_text(change, "move_path") for change in changes.values())
            return TranscriptEntry(CALL, "\n".join([*changes, *filter(None, targets)]), id=item_id, verb=EDITED)
        case {"type": "ImageView"}:
            return TranscriptEntry(CALL, get_nested_text(item, "path").removeprefix("file://"), id=item_id, verb=READ)
        case {"type": "McpToolCall"}:
            tool = f"mcp__{get_nested_text(item, 'server')}__{get_nested_text(item, 'tool')}"
            return build_tool_call_entry(item_id, tool, item.get("arguments"))
        case _:
            tool = get_nested_text(item, "kind") or get_nested_text(item, "type")
            return build_tool_call_entry(item_id, tool, get_nested_text(item, "query"))


def parse_copilot_record(record: Record) -> Iterator[TranscriptEntry]:
    """Yield the entries for one event in Copilot's log, unless it is a sub-agent's.

    A tool call counts as failed if Copilot says so, or if its shell command had a non-zero exit code.
    """
    kind = record.get("type")
    data = record.get("data")
    if record.get("agentId") or get_nested_value(data, "parentToolCallId"):  # a sub-agent's
        return
    if kind == "user.message":
        yield _build_prompt_entry(get_nested_value(data, "content"))
    elif kind == "assistant.message":
        yield TranscriptEntry(ANSWER, _join_message_texts(get_nested_value(data, "content")))
        for call in _extract_content_blocks(get_nested_value(data, "toolRequests")):
            yield build_tool_call_entry(
                get_nested_text(call, "toolCallId"), get_nested_text(call, "name"), call.get("arguments")
            )
    elif kind == "tool.execution_complete":
        output = _join_message_texts(get_nested_value(data, "result", "content")) or get_nested_text(
            data, "error", "message"
        )
        failed = not get_nested_value(data, "success") or bool(get_nested_value(data, "shellExecution", "exitCode"))
        yield from _build_tool_result_entries(get_nested_text(data, "toolCallId"), output, failed=failed)
    elif kind == "session.error":
        yield TranscriptEntry(NOTE, get_nested_text(data, "message"), failed=True)
    elif kind == "abort":
        yield TranscriptEntry(NOTE, INTERRUPTED)


def parse_gemini_record(record: Record) -> Iterator[TranscriptEntry]:
    """Parse a Gemini CLI message, which is logged again under the same id whenever it changes."""
    kind = get_nested_text(record, "type")
    message_id = get_nested_text(record, "id")
    content = record.get("content")
    if kind == "user" and not _join_message_texts(content).startswith("<session_context>"):
        yield _build_prompt_entry(record.get("displayContent") or content, message_id)
    elif kind == "error":
        yield TranscriptEntry(NOTE, _join_message_texts(content), id=message_id, failed=True)
    elif kind == "gemini":
        yield TranscriptEntry(ANSWER, _join_message_texts(content), id=message_id)
        for call in _extract_content_blocks(record.get("toolCalls")):
            yield build_tool_call_entry(get_nested_text(call, "id"), get_nested_text(call, "name"), call.get("args"))
            yield from _build_tool_result_entries(
                get_nested_text(call, "id"),
                _join_message_texts(call.get("resultDisplay")),
                failed=call.get("status") == "error",
            )


def parse_pi_record(record: Record) -> Iterator[TranscriptEntry]:
    """Yield the entries for one record of pi's log. An assistant message holds its tool calls and its stop reason."""
    message = record.get("message")
    role = get_nested_value(message, "role")
    content = get_nested_value(message, "content")
    if record.get("type") == "compaction":
        yield TranscriptEntry(NOTE, COMPACTED)
    elif role == "user":
        yield _build_prompt_entry(content)
    elif role == "toolResult":
        yield from _build_tool_result_entries(
            get_nested_text(message, "toolCallId"),
            _join_message_texts(content),
            failed=bool(get_nested_value(message, "isError")),
        )
    elif role == "assistant":
        yield TranscriptEntry(ANSWER, _join_message_texts(content))
        for block in _extract_content_blocks(content):
            if block.get("type") == "toolCall":
                yield build_tool_call_entry(
                    get_nested_text(block, "id"), get_nested_text(block, "name"), block.get("arguments")
                )
        if get_nested_value(message, "stopReason") == "aborted":
            yield TranscriptEntry(NOTE, INTERRUPTED)
        else:
            yield TranscriptEntry(NOTE, get_nested_text(message, "errorMessage"), failed=True)


def parse_opencode_record(kind: str, data: Record) -> Iterator[TranscriptEntry]:
    """Parse a row of opencode's `session_message` table."""
    if kind == "user":
        yield _build_prompt_entry(data.get("text"))
    elif kind == "compaction":
        yield TranscriptEntry(NOTE, COMPACTED)
    elif kind == "assistant":
        for block in _extract_content_blocks(data.get("content")):
            if block.get("type") == "text":
                yield TranscriptEntry(ANSWER, _join_message_texts(block.get("text")))
            elif block.get("type") == "tool":
                state = block.get("state")
                output = _join_message_texts(get_nested_value(state, "content")) or get_nested_text(
                    state, "error", "message"
                )
                yield build_tool_call_entry(
                    get_nested_text(block, "id"), get_nested_text(block, "name"), get_nested_value(state, "input")
                )
                failed = get_nested_value(state, "status") == "error" or bool(
                    get_nested_value(state, "metadata", "exit")
                )
                yield from _build_tool_result_entries(get_nested_text(block, "id"), output, failed=failed)
        yield TranscriptEntry(NOTE, get_nested_text(data, "error", "message"), failed=True)
