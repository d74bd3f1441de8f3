"""Follows what outlasts a turn in Copilot CLI's event log: sub-agents, their permission requests, and commands.

Each is kept as a call without a result. A detached command is left out, since Copilot does not wait for it either.
"""

import re
from typing import Any

from sot_tui.agents.report import WORKING, BackgroundTask
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.summary import ConversationSummary, PendingToolCall

AGENT = "agent:"
SHELL = "shell:"
REQUEST = "request:"
"""The prefixes of these calls' ids."""

_SHELL_GOES_ON = r"<command (?:started in background )?with shellId: ([^\s>]+)(?![^>]*detached)[^>]*>\s*\Z"
_SHELL_HAS_ENDED = r"<shellId: (\S+) completed[^>]*>\s*\Z"
"""Copilot's own notes, which end a tool's result."""


def is_background_call(call: PendingToolCall) -> bool:
    return call.id.startswith((AGENT, SHELL, REQUEST))


def list_background_tasks(summary: ConversationSummary) -> tuple[BackgroundTask, ...]:
    return tuple(
        BackgroundTask(call.id, WORKING, call.subject, call.since, command=call.id.startswith(SHELL))
        for call in summary.calls
        if call.id.startswith((AGENT, SHELL))
    )


def find_started_call(summary: ConversationSummary, record: dict[str, Any], now: float) -> PendingToolCall | None:
    """Return the sub-agent or command that an event starts, if any."""
    data = record.get("data")
    match get_nested_text(record, "type"):
        case "subagent.started":
            task = wording.to_one_line(get_nested_text(data, "agentDescription"), wording.TITLE_CHARS)
            return PendingToolCall(AGENT + get_nested_text(record, "agentId"), f"Delegating: {task}", task, now)
        case "tool.execution_complete":
            shell = re.search(_SHELL_GOES_ON, _get_result_end(data))
            call_id = get_nested_text(data, "toolCallId")
            call = next((call for call in summary.calls if call.id == call_id), None)
            return call.replace(id=SHELL + shell[1]) if shell and call else None
        case _:
            return None


def find_ended_call_id(summary: ConversationSummary, record: dict[str, Any]) -> str:
    """Return the id of the sub-agent, request or command that an event ends, or ""."""
    data = record.get("data")
    match get_nested_text(record, "type"):
        case "subagent.completed" | "subagent.failed":
            # Between turns, a notification follows and starts the next turn. The agent has not finished meanwhile.
            is_over = summary.turn == WORKING or get_nested_value(data, "cancelled")
            return AGENT + get_nested_text(record, "agentId") if is_over else ""
        case "system.notification":
            shell_id = get_nested_text(data, "kind", "shellId")
            return SHELL + shell_id if shell_id else AGENT + get_nested_text(data, "kind", "agentId")
        case "permission.completed":
            return REQUEST + get_nested_text(data, "requestId")
        case "tool.execution_start" if get_nested_text(data, "toolName") == "stop_bash":
            return SHELL + get_nested_text(data, "arguments", "shellId")
        case "tool.execution_complete":
            shell = re.search(_SHELL_HAS_ENDED, _get_result_end(data))
            return SHELL + shell[1] if shell else ""
        case _:
            return ""


def _get_result_end(data: object) -> str:
    content = get_nested_value(data, "result", "content")
    return content[-1000:] if isinstance(content, str) else ""
