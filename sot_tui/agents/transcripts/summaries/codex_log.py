"""Summarises Codex's session log (rollout file), including its usage figures."""

from __future__ import annotations

from sot_tui.agents import codex
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, parse_json_object, parse_timestamp
from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage, compute_capped_percent
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.summary import (
    ConversationSummary,
    TranscriptSummaryRules,
    parse_record_timestamp,
)
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import Any


def _add_record_to_summary(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    payload, now = record.get("payload"), parse_record_timestamp(record)
    kind = get_nested_text(payload, "type")
    if record.get("type") == "turn_context" or kind == "token_count":
        return summary._replace(usage=_update_usage_from_record(summary.usage, record))
    if kind == "task_started":
        return summary.with_turn_started(now)
    if kind == "turn_aborted":
        return summary.with_turn_interrupted(now)
    if kind == "task_complete":
        return _apply_turn_end(summary, payload, now)
    return _apply_response_item(summary, kind, payload, now)


def _apply_turn_end(summary: ConversationSummary, payload: object, now: float) -> ConversationSummary:
    if error := get_nested_text(payload, "error", "message"):
        return summary.with_turn_failed(wording.extract_error_message(error), now)
    return (
        summary.with_turn_started_if_idle(now)
        .with_assistant_message(get_nested_text(payload, "last_agent_message"), now)
        .with_turn_finished(now)
    )


def _apply_response_item(summary: ConversationSummary, kind: str, item: object, now: float) -> ConversationSummary:
    if kind.endswith("_call_output"):
        return summary.with_tool_result(get_nested_text(item, "call_id"), now)
    if kind in {"function_call", "custom_tool_call"}:
        arguments = parse_json_object(str(get_nested_value(item, "arguments")).encode("utf-8", "replace")) or item
        return summary.with_tool_call(get_nested_text(item, "call_id"), get_nested_text(item, "name"), arguments, now)
    if get_nested_value(item, "role") == "user":
        return summary.with_first_prompt(
            events.event_from_prompt(events.extract_message_texts(get_nested_value(item, "content")))[1]
        )
    if get_nested_value(item, "role") == "assistant" and not summary.error:
        return summary.with_assistant_message(
            "\n".join(events.extract_message_texts(get_nested_value(item, "content"))), now
        )
    return summary


def _update_usage_from_record(usage: SessionUsage, record: dict[str, Any]) -> SessionUsage:
    """Update the usage figures from a log record.

    Figures that the record lacks keep their values. Rate limits that apply to only one model are ignored.
    """
    now, payload = parse_timestamp(record.get("timestamp")), record.get("payload")
    if record.get("type") == "turn_context":
        return usage._replace(model=get_nested_text(payload, "model"), at=now if usage.context is None else usage.at)
    info, limits = get_nested_value(payload, "info"), get_nested_value(payload, "rate_limits")
    context = compute_capped_percent(
        get_nested_value(info, "last_token_usage", "total_tokens"), get_nested_value(info, "model_context_window")
    )
    if context is not None:
        usage = usage._replace(context=context, at=now)
    windows = tuple(
        RateLimitWindow(
            int(parse_timestamp(get_nested_value(window, "window_minutes"))),
            used,
            parse_timestamp(get_nested_value(window, "resets_at")),
            now,
        )
        for window in (get_nested_value(limits, "primary"), get_nested_value(limits, "secondary"))
        if (used := compute_capped_percent(get_nested_value(window, "used_percent"))) is not None
    )
    if windows and get_nested_text(limits, "limit_id") in {"", codex.TABLE.key}:
        return usage._replace(windows=windows, at=usage.at or now)
    return usage


FORMAT = TranscriptSummaryRules(
    _add_record_to_summary,
    rb'\{"timestamp":[^,]*+, ?(?:"ordinal":[^,]*+, ?)?"type": ?"(?:(?!response_item"|event_msg"|turn_context")'
    rb'|event_msg", ?"payload": ?\{"type": ?"item_)',
    lambda summary: summary.is_last_turn_outcome_known and bool(summary.usage.model and summary.usage.windows),
)
