"""Summarises Copilot CLI's event log."""

from __future__ import annotations

from sot_tui.agents.sessions.session import get_nested_text, get_nested_value
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.summary import (
    ConversationSummary,
    PendingToolCall,
    TranscriptSummaryRules,
    parse_record_timestamp,
)
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import Any


def _add_record_to_summary(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    data, now = record.get("data"), parse_record_timestamp(record)
    if (
        get_nested_value(data, "parentToolCallId") and get_nested_text(record, "type") != "permission.requested"
    ):  # a sub-agent's
        return summary
    match get_nested_text(record, "type"):
        case "session.start" | "session.resume":
            return summary._replace(turn="", since=now, calls=())
        case "user.message":
            return summary.with_turn_started(now).with_first_prompt(get_nested_text(data, "content"))
        case "assistant.turn_start":
            return summary.with_turn_started_if_idle(now)
        case "assistant.message":
            summary = summary.with_assistant_message(get_nested_text(data, "content"), now)
            # Copilot's "turn" is one model call. Only a message without tool calls ends a turn in our sense.
            return summary if get_nested_value(data, "toolRequests") else summary.with_turn_finished(now)
        case "abort":
            return summary.with_turn_interrupted(now)
        case "permission.completed" if (
            get_nested_value(data, "result", "interrupt") is True
        ):  # no `abort` follows a hook's refusal
            return summary.with_turn_interrupted(now)
        case "session.error":
            return summary.with_turn_failed(get_nested_text(data, "message"), now)
        case kind:
            return _apply_tool_event(summary, kind, data, now)


def _apply_tool_event(summary: ConversationSummary, kind: str, data: object, now: float) -> ConversationSummary:
    call_id = get_nested_text(data, "requestId") or get_nested_text(data, "toolCallId")
    if kind in {"permission.completed", "tool.execution_complete"}:
        return summary.with_tool_result(call_id, now)
    if kind == "permission.requested":
        request = get_nested_value(data, "permissionRequest")
        subject = wording.to_one_line(
            get_nested_text(request, "fullCommandText") or get_nested_text(request, "intention") or "a tool"
        )
        return summary.with_pending_tool_call(PendingToolCall(call_id, "", subject, now, needs_approval=True))
    if kind == "tool.execution_start" and get_nested_text(data, "toolName") == "ask_user":
        question = (
            get_nested_text(data, "arguments", "question")
            or get_nested_text(data, "arguments", "message")
            or "asks a question"
        )
        return summary.with_pending_tool_call(PendingToolCall(call_id, "", "", now, wording.to_one_line(question)))
    if kind == "tool.execution_start":
        return summary.with_tool_call(
            call_id, get_nested_text(data, "toolName"), get_nested_value(data, "arguments"), now
        )
    return summary


FORMAT = TranscriptSummaryRules(_add_record_to_summary, rb'\{"type": ?"(?:system\.|session\.usage)')
