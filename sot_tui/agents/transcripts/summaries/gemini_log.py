"""Summarises Gemini CLI's chat log, in which a message is written again whenever one of its tool calls changes."""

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
    kind, message, now = text(record, "type"), "\n".join(events.texts(record.get("content"))), time_of(record)
    if kind == "user" and message and not message.startswith(("<session_context>", "/")):
        return summary.begin_turn(now).with_prompt(message)
    if kind == "gemini":
        return _after_message(summary, message, listed(record.get("toolCalls")), now)
    if kind == "error" and summary.turn:
        return summary.failed(wording.error_message(text(message)), now)
    if kind == "info" and message.startswith("Request cancelled"):
        return summary.interrupted(now)
    return summary.named(text(record, "$set", "summary"))


def _after_message(summary: Summary, message: str, calls: list[Any], now: float) -> Summary:
    summary = summary.in_turn(now).with_message(message, now)
    for call in calls:
        summary = summary.with_call(text(call, "id"), text(call, "name"), at(call, "args"), time_of(call) or now)
        if text(call, "status") in {"success", "error", "cancelled"}:
            summary = summary.with_result(text(call, "id"), now)
    if calls and all(text(call, "status") == "cancelled" for call in calls):
        return summary.interrupted(time_of(calls[-1]) or now)
    return summary if calls else summary.finished(now)


FORMAT = LogFormat(_step, rb'\{"\$set": ?\{"lastUpdated":"[^"]*"\}')
