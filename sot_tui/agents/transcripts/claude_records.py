"""Parses Claude Code transcripts (`projects/<folder>/<id>.jsonl`), which have one record per message block.

A sub-agent's transcript also tells that its permission request has been answered, since no hook runs on a refusal.

A tool's result has the type `user`, like a prompt. Some records, without their other fields, and their events:

    {"type": "user", "message": {"content": "Write notes"}}
        -> USER "Write notes"
    {"type": "user", "message": {"content": [{"type": "tool_result"}]},
     "toolUseResult": {"filePath": "/srv/shop/notes.md", "structuredPatch": []}}
        -> CHANGED "/srv/shop/notes.md"
    {"type": "assistant", "message": {"content": [{"type": "text", "text": "Done."}], "stop_reason": "end_turn"}}
        -> ASSISTANT "Done.", ENDED
"""

from collections.abc import Iterator, Mapping
from typing import Any

from sot_tui.agents import claude
from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.sessions.session import (
    CachedFileReader,
    get_nested_text,
    get_nested_value,
    iter_records_containing_bytes,
    parse_timestamp,
)
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.events import extract_message_texts
from sot_tui.base.jsonline import get_str


def _parse_claude_record_events(record: dict[str, Any]) -> Iterator[events.Event]:
    """Yield the events in one record. Sub-agents' records, compaction summaries and API errors have none."""
    kind = record.get("type")
    content = get_nested_value(record, "message", "content")
    if record.get("isSidechain") or record.get("isCompactSummary") or record.get("isApiErrorMessage"):
        return
    folder = get_str(record, "cwd")
    if folder:
        yield events.FOLDER, folder
        yield events.BRANCH, get_str(record, "gitBranch")
    if kind == "user":
        yield from _parse_user_events(record, content)
    elif kind == "assistant":
        yield from _parse_assistant_events(record, content)
    elif record.get("subtype") == "turn_duration":
        yield events.ENDED, ""
    elif record.get("subtype") == "local_command":
        yield events.LOCAL, ""
    elif kind == "custom-title":
        yield events.NAME, get_str(record, "customTitle")
    elif get_nested_value(record, "attachment", "type") == "queued_command":  # it arrived while the agent worked
        parts = extract_message_texts(get_nested_value(record, "attachment", "prompt"))
        yield events.event_from_prompt([] if get_nested_value(record, "attachment", "isMeta") else parts)


def _parse_assistant_events(record: dict[str, Any], content: object) -> Iterator[events.Event]:
    parts = extract_message_texts(content)
    # A synthetic message was written by Claude Code itself, not by the model.
    if not parts or get_nested_value(record, "message", "model") == "<synthetic>":
        return
    yield events.ASSISTANT, "\n".join(parts)
    # A fork copies its records, which still name the session that made the request.
    if record.get("requestSessionId") not in (None, record.get("sessionId")):
        yield events.COPIED, ""
    if get_nested_value(record, "message", "stop_reason") == "end_turn":
        yield events.ENDED, ""


def _parse_user_events(record: dict[str, Any], content: object) -> Iterator[events.Event]:
    """Yield the events in a record of type `user`.

    Claude Code uses that type for prompts, for the output of commands that the user ran locally, and for tool results.
    A tool result can show mail that the agent has read, or a file that it has changed.
    """
    parts = extract_message_texts(content)
    if parts:
        if parts[0].startswith(("<local-command-std", "<bash-std")):
            yield events.LOCAL, ""
        yield events.event_from_prompt([] if record.get("isMeta") else parts)
    elif isinstance(content, list) and content:  # a tool's result
        yield from events.mail_events_from_tool_output(
            "\n".join(extract_message_texts(get_nested_value(content[0], "content")))
        )
        result = record.get("toolUseResult")
        if isinstance(result, dict) and ("structuredPatch" in result or "new_source" in result):
            yield events.CHANGED, get_str(result, "filePath") or get_str(result, "notebook_path")


FORMAT = events.TranscriptFormat(
    table=claude.TABLE,
    trees=(("projects", 1),),
    file_name=r"([^.]+)\.jsonl",
    noise=rb'\{"type": ?"(?!user"|assistant"|custom-title"|attachment"|system")'
    rb'|\{"parentUuid":[^,]*+, ?"isSidechain": ?false, ?(?:"attachment": ?\{"type": ?"(?!queued_command)'
    rb'|[^{]{0,200}+\{"role": ?"user", ?"content": ?\[\{"(?:tool_use_id|type": ?"tool_result)"' + events.NO_MAIL + b")",
    work=(b'"structuredPatch"', b'"new_source"'),
    events=_parse_claude_record_events,
    origin=rb'"entrypoint": ?"(sdk-)?',
)


def has_requested_tool_call_finished(files: CachedFileReader, event: Mapping[str, Any], since: float) -> bool:
    """Return whether a tool call for which a sub-agent asked permission has finished; False if that is unknown.

    A call that finished before the time `since` does not count.
    """
    transcript = get_nested_text(event, "transcript_path").removesuffix(".jsonl")
    agent = get_nested_text(event, "agent_id")
    if not transcript or not agent or "/" in agent:
        return False
    calls = files.read_and_parse(f"{transcript}/subagents/agent-{agent}.jsonl", _parse_tool_calls, end=True)
    same_tool = [call for call in calls if call[0] == event.get("tool_name")]
    same_input = [call for call in same_tool if call[1] == event.get("tool_input")]
    ends = [ended for *_, ended in same_input or same_tool]  # a hook's input may have defaults filled in
    # The request names no call id, so it counts as answered only when every call that it could be has ended.
    return bool(ends) and all(ends) and max(ends) >= int(since)


def _parse_tool_calls(data: bytes) -> list[tuple[object, object, float]]:
    """Return each tool call's name, input and completion time (0 if it has no result yet)."""
    ended: dict[str, float] = {}
    calls: list[tuple[object, object, float]] = []
    # Records come newest first, so a result is seen before its call.
    for record in iter_records_containing_bytes(data, b'"tool_use'):
        for block in list_or_empty(get_nested_value(record, "message", "content")):
            if get_nested_value(block, "type") == "tool_result":
                ended[get_nested_text(block, "tool_use_id")] = parse_timestamp(record.get("timestamp"))
            elif get_nested_value(block, "type") == "tool_use":
                calls.append((block.get("name"), block.get("input"), ended.get(get_nested_text(block, "id"), 0.0)))
    return calls
