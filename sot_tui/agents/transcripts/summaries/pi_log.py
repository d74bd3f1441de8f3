"""Summarises pi's session log."""

from __future__ import annotations

from sot_tui.agents.doors.request_form import listed
from sot_tui.agents.sessions.session import at, text
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.summary import LogFormat, Summary, time_of
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import Any


def _step(summary: Summary, record: dict[str, Any]) -> Summary:
    message, now = record.get("message"), time_of(record)
    match text(message, "role"):
        case "user":
            return summary.begin_turn(now).with_prompt("\n".join(events.texts(at(message, "content"))))
        case "assistant":
            return _after_assistant(summary, message, now)
        case "toolResult":
            return summary.with_result(text(message, "toolCallId"), now)
        case _:
            return summary.named(text(record, "name")) if record.get("type") == "session_info" else summary


def _after_assistant(summary: Summary, message: object, now: float) -> Summary:
    content, stop = at(message, "content"), text(message, "stopReason")
    if stop == "error":
        return summary.failed(wording.error_message(text(message, "errorMessage")), now)
    if stop == "aborted":
        return summary.interrupted(now)
    summary = summary.in_turn(now).with_message("\n".join(events.texts(content)), now)
    for block in listed(content):
        if at(block, "type") == "toolCall":
            summary = summary.with_call(text(block, "id"), text(block, "name"), at(block, "arguments"), now)
    return summary if stop == "toolUse" else summary.finished(now)


FORMAT = LogFormat(_step)
