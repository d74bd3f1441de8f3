"""Detects that a Claude Code sub-agent's permission request has been answered.

This reads the sub-agent's transcript, because no hook runs on a refusal.
"""

from __future__ import annotations

from sot_tui.agents.doors.request_form import list_or_empty
from sot_tui.agents.sessions.session import (
    get_nested_text,
    get_nested_value,
    iter_records_containing_bytes,
    parse_timestamp,
)
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.agents.sessions.session import CachedFileReader


def has_requested_tool_call_finished(files: CachedFileReader, event: Mapping[str, Any], since: float) -> bool:
    """Return whether a tool call for which a sub-agent asked permission has finished; False if that is unknown.

    A call that finished before the time `since` does not count.
    """
    transcript, agent = (
        get_nested_text(event, "transcript_path").removesuffix(".jsonl"),
        get_nested_text(event, "agent_id"),
    )
    if not transcript or not agent or "/" in agent:
        return False
    calls = files.read_and_parse(f"{transcript}/subagents/agent-{agent}.jsonl", _parse_tool_calls, end=True)
    same_tool = [call for call in calls if call[0] == event.get("tool_name")]
    same_input = [call for call in same_tool if call[1] == event.get("tool_input")]
    ends = [ended for *_, ended in same_input or same_tool]  # a hook's input may have defaults filled in
    return bool(ends) and all(ends) and max(ends) >= int(since)


def _parse_tool_calls(data: bytes) -> list[tuple[object, object, float]]:
    """Return each tool call's name, input and completion time (0 if it has no result yet)."""
    ended: dict[str, float] = {}
    calls: list[tuple[object, object, float]] = []
    for record in iter_records_containing_bytes(data, b'"tool_use'):
        for block in list_or_empty(get_nested_value(record, "message", "content")):
            if get_nested_value(block, "type") == "tool_result":
                ended[get_nested_text(block, "tool_use_id")] = parse_timestamp(record.get("timestamp"))
            elif get_nested_value(block, "type") == "tool_use":
                calls.append((block.get("name"), block.get("input"), ended.get(get_nested_text(block, "id"), 0.0)))
    return calls
