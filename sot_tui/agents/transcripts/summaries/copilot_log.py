"""Summarises Copilot CLI's event log."""

from __future__ import annotations

from sot_tui.agents.sessions.session import at, text
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.summary import Call, LogFormat, Summary, time_of
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import Any


def _step(summary: Summary, record: dict[str, Any]) -> Summary:
    data, now = record.get("data"), time_of(record)
    if at(data, "parentToolCallId") and text(record, "type") != "permission.requested":  # a sub-agent's
        return summary
    match text(record, "type"):
        case "session.start" | "session.resume":
            return summary._replace(turn="", since=now, calls=())
        case "user.message":
            return summary.begin_turn(now).with_prompt(text(data, "content"))
        case "assistant.turn_start":
            return summary.in_turn(now)
        case "assistant.message":
            summary = summary.with_message(text(data, "content"), now)
            # Copilot's "turn" is one model call. Only a message without tool calls ends a turn in our sense.
            return summary if at(data, "toolRequests") else summary.finished(now)
        case "abort":
            return summary.interrupted(now)
        case "permission.completed" if at(data, "result", "interrupt") is True:  # no `abort` follows a hook's refusal
            return summary.interrupted(now)
        case "session.error":
            return summary.failed(text(data, "message"), now)
        case kind:
            return _after_tool_event(summary, kind, data, now)


def _after_tool_event(summary: Summary, kind: str, data: object, now: float) -> Summary:
    call_id = text(data, "requestId") or text(data, "toolCallId")
    if kind in {"permission.completed", "tool.execution_complete"}:
        return summary.with_result(call_id, now)
    if kind == "permission.requested":
        request = at(data, "permissionRequest")
        subject = wording.one_line(text(request, "fullCommandText") or text(request, "intention") or "a tool")
        return summary.with_open_call(Call(call_id, "", subject, now, needs_approval=True))
    if kind == "tool.execution_start" and text(data, "toolName") == "ask_user":
        question = text(data, "arguments", "question") or text(data, "arguments", "message") or "asks a question"
        return summary.with_open_call(Call(call_id, "", "", now, wording.one_line(question)))
    if kind == "tool.execution_start":
        return summary.with_call(call_id, text(data, "toolName"), at(data, "arguments"), now)
    return summary


FORMAT = LogFormat(_step, rb'\{"type": ?"(?:system\.|session\.usage)')
