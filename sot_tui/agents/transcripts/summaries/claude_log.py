"""Summarises Claude Code's transcript."""

from __future__ import annotations

from sot_tui.agents.doors.request_form import listed
from sot_tui.agents.sessions.session import at, moment, text
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries.summary import LogFormat, Summary, time_of
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import Any

_NO_TURN = ("<command-", "<local-command-", "<bash-", "/")
"""Prefixes of slash command and `!` command records. If one starts a turn, the agent's next record shows that."""


def _step(summary: Summary, record: dict[str, Any]) -> Summary:
    if record.get("isSidechain") or record.get("isCompactSummary"):
        return summary
    match text(record, "type"):
        case "user":
            return _after_user(summary, record)
        case "assistant":
            return _after_assistant(summary, record)
        case "system" if record.get("subtype") == "turn_duration":
            return summary.finished(time_of(record))
        case "custom-title":
            return summary.named(text(record, "customTitle"))
        case "ai-title" if not summary.name:
            return summary.named(text(record, "aiTitle"))
        case _:
            return summary


def _after_user(summary: Summary, record: dict[str, Any]) -> Summary:
    content, now = at(record, "message", "content"), time_of(record)
    results = [text(block, "tool_use_id") for block in listed(content) if at(block, "type") == "tool_result"]
    for call_id in results:
        summary = summary.with_result(call_id, now)
    parts = events.texts(content)
    if any(part.startswith("[Request interrupted") for part in parts):
        return summary.interrupted(now)
    if results or not parts or record.get("isMeta") or parts[0].startswith(_NO_TURN):
        return summary
    return summary.begin_turn(now).with_prompt(events.prompt(parts)[1])


def _after_assistant(summary: Summary, record: dict[str, Any]) -> Summary:
    content, now = at(record, "message", "content"), time_of(record)
    message = "\n".join(events.texts(content))
    if record.get("isApiErrorMessage"):
        return summary.failed(text(message), now)._replace(limit_resets=moment(at(record, "quotaLimits", "resetsAt")))
    if at(record, "message", "model") == "<synthetic>":
        return summary
    summary = summary.with_message(message, now)
    for block in listed(content):
        if at(block, "type") == "tool_use":
            summary = summary.with_call(text(block, "id"), text(block, "name"), at(block, "input"), now)
    return summary.finished(now) if message and at(record, "message", "stop_reason") == "end_turn" else summary


FORMAT = LogFormat(
    _step,
    rb'\{"type": ?"(?!user"|assistant"|system"|custom-title"|ai-title")'
    rb'|\{"parentUuid":[^,]*+, ?"isSidechain": ?(?:true|false, ?"attachment")',
    lambda summary: summary.has_outcome,  # Claude Code repeats the title near the end
)
