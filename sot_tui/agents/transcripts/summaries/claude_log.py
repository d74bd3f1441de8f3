"""Summarises Claude Code's transcript."""

from __future__ import annotations

from sot_tui.agents.doors.request_form import list_or_empty
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, parse_timestamp
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries.summary import (
    ConversationSummary,
    TranscriptSummaryRules,
    parse_record_timestamp,
)
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import Any

_NO_TURN = ("<command-", "<local-command-", "<bash-", "/")
"""Prefixes of slash command and `!` command records. If one starts a turn, the agent's next record shows that."""


def _add_record_to_summary(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    if record.get("isSidechain") or record.get("isCompactSummary"):
        return summary
    match get_nested_text(record, "type"):
        case "user":
            return _apply_user_record(summary, record)
        case "assistant":
            return _apply_assistant_record(summary, record)
        case "system":
            return _apply_system_record(summary, record)
        case "custom-title":
            return summary.with_conversation_name(get_nested_text(record, "customTitle"))
        case "ai-title" if not summary.name:
            return summary.with_conversation_name(get_nested_text(record, "aiTitle"))
        case _:
            return summary


def _apply_system_record(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    if record.get("subtype") == "turn_duration":
        return summary.with_turn_finished(parse_record_timestamp(record))
    notice = get_nested_text(record, "content")
    if notice.startswith(("Usage limit reached", "Automatic continue")):  # the latter: cancelled, stopped or turned off
        return summary._replace(continues_at_reset="set to continue automatically" in notice)
    return summary


def _apply_user_record(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    content, now = get_nested_value(record, "message", "content"), parse_record_timestamp(record)
    results = [
        get_nested_text(block, "tool_use_id")
        for block in list_or_empty(content)
        if get_nested_value(block, "type") == "tool_result"
    ]
    for call_id in results:
        summary = summary.with_tool_result(call_id, now)
    parts = events.extract_message_texts(content)
    if any(part.startswith("[Request interrupted") for part in parts):
        return summary.with_turn_interrupted(now)
    if results or not parts or record.get("isMeta") or parts[0].startswith(_NO_TURN):
        return summary
    return summary.with_turn_started(now).with_first_prompt(events.event_from_prompt(parts)[1])


def _apply_assistant_record(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    content, now = get_nested_value(record, "message", "content"), parse_record_timestamp(record)
    message = "\n".join(events.extract_message_texts(content))
    if record.get("isApiErrorMessage"):
        return summary.with_turn_failed(get_nested_text(message), now)._replace(
            limit_resets=parse_timestamp(get_nested_value(record, "quotaLimits", "resetsAt"))
        )
    if get_nested_value(record, "message", "model") == "<synthetic>":
        return summary
    summary = summary.with_assistant_message(message, now)
    for block in list_or_empty(content):
        if get_nested_value(block, "type") == "tool_use":
            summary = summary.with_tool_call(
                get_nested_text(block, "id"), get_nested_text(block, "name"), get_nested_value(block, "input"), now
            )
    return (
        summary.with_turn_finished(now)
        if message and get_nested_value(record, "message", "stop_reason") == "end_turn"
        else summary
    )


FORMAT = TranscriptSummaryRules(
    _add_record_to_summary,
    rb'\{"type": ?"(?!user"|assistant"|system"|custom-title"|ai-title")'
    rb'|\{"parentUuid":[^,]*+, ?"isSidechain": ?(?:true|false, ?"attachment")',
    lambda summary: summary.is_last_turn_outcome_known,  # Claude Code repeats the title near the end
)
