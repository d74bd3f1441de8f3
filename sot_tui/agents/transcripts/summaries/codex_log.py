"""Summarises Codex's log: its last turn, its open calls and its usage. No I/O."""

from typing import Any

from sot_tui.agents import codex
from sot_tui.agents.channels.request_form import string_or_empty
from sot_tui.agents.report import WORKING
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value, parse_json_object, parse_timestamp
from sot_tui.agents.sessions.usage import RateLimitWindow, SessionUsage, compute_capped_percent
from sot_tui.agents.transcripts import codex_items, events
from sot_tui.agents.transcripts.summaries import endings, wording
from sot_tui.agents.transcripts.summaries.summary import (
    ConversationSummary,
    PendingToolCall,
    TranscriptSummaryRules,
    parse_record_timestamp,
)

RUNNING_SCRIPT = "Running a script"
"""The log names a script's command only once that has ended. Until then, only Codex's server knows it."""


def _add_record_to_summary(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    payload = record.get("payload")
    now = parse_record_timestamp(record)
    kind = get_nested_text(payload, "type")
    if record.get("type") == "turn_context" or kind == "token_count":
        return summary.replace(usage=_update_usage_from_record(summary.usage, record))
    if kind == "task_started":
        return summary.with_turn_started(now)
    if kind == "turn_aborted":
        return summary.with_turn_interrupted(now)
    if kind == "task_complete":
        return _apply_turn_end(summary, payload, now)
    return _apply_response_item(summary, kind, payload, now)


def _apply_turn_end(summary: ConversationSummary, payload: object, now: float) -> ConversationSummary:
    error = get_nested_text(payload, "error", "message")
    if error:
        return summary.with_turn_failed(wording.extract_error_message(error), now)
    summary = summary.with_turn_started_if_idle(now)
    # The record repeats the last message. Its time is after the Stop hook's, so it must not date a report line again.
    answer = string_or_empty(get_nested_value(payload, "last_agent_message"))
    if endings.quote_ending(answer) != summary.answer_end:
        summary = summary.with_assistant_message(answer, now)
    return summary.with_turn_finished(now)


def _apply_response_item(summary: ConversationSummary, kind: str, item: object, now: float) -> ConversationSummary:
    """Add a tool call, a tool result or a message to the summary. Any other item changes nothing."""
    if kind.endswith("_call_output"):
        return summary.with_tool_result(get_nested_text(item, "call_id"), now)
    if kind in {"function_call", "custom_tool_call"}:
        return _apply_tool_call(summary, item, now)
    if get_nested_value(item, "role") == "user":
        return summary.with_user_message(events.extract_message_texts(get_nested_value(item, "content")))
    if get_nested_value(item, "role") == "developer" and _is_notice_after_answer(summary, item):
        return summary.with_turn_held_for_mail(now)
    if get_nested_value(item, "role") == "assistant" and not summary.error:
        return summary.with_assistant_message(
            "\n".join(events.extract_message_texts(get_nested_value(item, "content"))), now
        )
    return summary


def _apply_tool_call(summary: ConversationSummary, call: object, now: float) -> ConversationSummary:
    call_id = get_nested_text(call, "call_id")
    tool = codex_items.get_tool_name(call)
    # A custom tool has no JSON arguments. Its input is a field of the call itself.
    arguments = parse_json_object(str(get_nested_value(call, "arguments")).encode("utf-8", "replace")) or call
    if tool in codex_items.SCRIPT_TOOLS:
        return summary.with_pending_tool_call(PendingToolCall(call_id, RUNNING_SCRIPT, "", now))
    if pause := _describe_pause(get_nested_text(call, "namespace"), tool, arguments):
        return summary.with_pending_tool_call(PendingToolCall(call_id, pause, "", now, is_pause=True))
    return summary.with_tool_call(call_id, tool, arguments, now)


def _describe_pause(namespace: str, tool: str, arguments: object) -> str:
    """Describe a call in which Codex only waits. Returns "" for any other."""
    if (namespace, tool) == ("clock", "sleep"):
        seconds = parse_timestamp(get_nested_value(arguments, "duration_ms"), per_second=1000)
        length = f"{seconds:.0f} s" if seconds < 120 else f"{seconds / 60:.0f} min"
        return f"Sleeping for {length}"
    return "Waiting for its sub-agents" if tool == "wait_agent" else ""


def _is_notice_after_answer(summary: ConversationSummary, message: object) -> bool:
    """Return whether a message is a notice of mail that makes a turn go on although the model has answered."""
    has_answered = summary.turn == WORKING and bool(summary.last_step)
    texts = events.extract_message_texts(get_nested_value(message, "content"))
    return has_answered and any(text.startswith(events.MAIL_NOTICE_TAG) for text in texts)


def _update_usage_from_record(usage: SessionUsage, record: dict[str, Any]) -> SessionUsage:
    """Update the usage figures from a log record.

    Figures that the record lacks keep their values. Rate limits that apply to only one model are ignored.
    """
    now = parse_timestamp(record.get("timestamp"))
    payload = record.get("payload")
    if record.get("type") == "turn_context":
        return usage.replace(model=get_nested_text(payload, "model"), at=now if usage.context is None else usage.at)
    info = get_nested_value(payload, "info")
    limits = get_nested_value(payload, "rate_limits")
    context = compute_capped_percent(
        get_nested_value(info, "last_token_usage", "total_tokens"), get_nested_value(info, "model_context_window")
    )
    if context is not None:
        usage = usage.replace(context=context, at=now)
    windows = []
    for key in ("primary", "secondary"):
        window = get_nested_value(limits, key)
        used = compute_capped_percent(get_nested_value(window, "used_percent"))
        if used is not None:
            minutes = int(parse_timestamp(get_nested_value(window, "window_minutes")))
            resets = parse_timestamp(get_nested_value(window, "resets_at"))
            windows.append(RateLimitWindow(minutes, used, resets, at=now))
    if windows and get_nested_text(limits, "limit_id") in {"", codex.TABLE.key}:
        return usage.replace(windows=tuple(windows), at=usage.at or now)
    return usage


FORMAT = TranscriptSummaryRules(
    _add_record_to_summary,
    rb'\{"timestamp":[^,]*+, ?(?:"ordinal":[^,]*+, ?)?"type": ?"(?:(?!response_item"|event_msg"|turn_context")'
    rb'|event_msg", ?"payload": ?\{"type": ?"item_)',
    lambda summary: summary.is_last_turn_outcome_known and bool(summary.usage.model and summary.usage.windows),
)
