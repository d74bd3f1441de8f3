"""Detects from a Claude Code sub-agent's transcript that its request was resolved. No hook runs on a refusal."""

from __future__ import annotations

from sot_tui.agents.doors.request_form import listed
from sot_tui.agents.sessions.session import at, moment, newest_with, text
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.agents.sessions.session import Files


def is_settled(files: Files, event: Mapping[str, Any], since: float) -> bool:
    """Return whether the tool call that a sub-agent requested has finished since `since`. False if unknown."""
    transcript, agent = text(event, "transcript_path").removesuffix(".jsonl"), text(event, "agent_id")
    if not transcript or not agent or "/" in agent:
        return False
    calls = files.read(f"{transcript}/subagents/agent-{agent}.jsonl", _calls, end=True)
    same_tool = [call for call in calls if call[0] == event.get("tool_name")]
    same_input = [call for call in same_tool if call[1] == event.get("tool_input")]
    ends = [ended for *_, ended in same_input or same_tool]  # a hook's input may have defaults filled in
    return bool(ends) and all(ends) and max(ends) >= int(since)


def _calls(data: bytes) -> list[tuple[object, object, float]]:
    """Return each tool call's name, input and completion time (0 if it has no result yet)."""
    ended: dict[str, float] = {}
    calls: list[tuple[object, object, float]] = []
    for record in newest_with(data, b'"tool_use'):
        for block in listed(at(record, "message", "content")):
            if at(block, "type") == "tool_result":
                ended[text(block, "tool_use_id")] = moment(record.get("timestamp"))
            elif at(block, "type") == "tool_use":
                calls.append((block.get("name"), block.get("input"), ended.get(text(block, "id"), 0.0)))
    return calls
