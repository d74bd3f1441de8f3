"""Summarises Codex's rollout file, including its usage figures."""

from __future__ import annotations

from sot_tui.agents import codex
from sot_tui.agents.sessions.session import at, moment, object_in, text
from sot_tui.agents.sessions.usage import Usage, Window, percent
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.summary import LogFormat, Summary, time_of
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from typing import Any


def _step(summary: Summary, record: dict[str, Any]) -> Summary:
    payload, now = record.get("payload"), time_of(record)
    kind = text(payload, "type")
    if record.get("type") == "turn_context" or kind == "token_count":
        return summary._replace(usage=_usage(summary.usage, record))
    if kind == "task_started":
        return summary.begin_turn(now)
    if kind == "turn_aborted":
        return summary.interrupted(now)
    if kind == "task_complete":
        return _after_turn(summary, payload, now)
    return _after_item(summary, kind, payload, now)


def _after_turn(summary: Summary, payload: object, now: float) -> Summary:
    if error := text(payload, "error", "message"):
        return summary.failed(wording.error_message(error), now)
    return summary.in_turn(now).with_message(text(payload, "last_agent_message"), now).finished(now)


def _after_item(summary: Summary, kind: str, item: object, now: float) -> Summary:
    if kind.endswith("_call_output"):
        return summary.with_result(text(item, "call_id"), now)
    if kind in {"function_call", "custom_tool_call"}:
        arguments = object_in(str(at(item, "arguments")).encode("utf-8", "replace")) or item
        return summary.with_call(text(item, "call_id"), text(item, "name"), arguments, now)
    if at(item, "role") == "user":
        return summary.with_prompt(events.prompt(events.texts(at(item, "content")))[1])
    if at(item, "role") == "assistant" and not summary.error:
        return summary.with_message("\n".join(events.texts(at(item, "content"))), now)
    return summary


def _usage(usage: Usage, record: dict[str, Any]) -> Usage:
    """Update the usage figures from a record. A token count may lack context or plan data, or cover only one model."""
    now, payload = moment(record.get("timestamp")), record.get("payload")
    if record.get("type") == "turn_context":
        return usage._replace(model=text(payload, "model"), at=now if usage.context is None else usage.at)
    info, limits = at(payload, "info"), at(payload, "rate_limits")
    context = percent(at(info, "last_token_usage", "total_tokens"), at(info, "model_context_window"))
    if context is not None:
        usage = usage._replace(context=context, at=now)
    windows = tuple(
        Window(int(moment(at(window, "window_minutes"))), used, moment(at(window, "resets_at")), now)
        for window in (at(limits, "primary"), at(limits, "secondary"))
        if (used := percent(at(window, "used_percent"))) is not None
    )
    if windows and text(limits, "limit_id") in {"", codex.TABLE.key}:
        return usage._replace(windows=windows, at=usage.at or now)
    return usage


FORMAT = LogFormat(
    _step,
    rb'\{"timestamp":[^,]*+, ?(?:"ordinal":[^,]*+, ?)?"type": ?"(?:(?!response_item"|event_msg"|turn_context")'
    rb'|event_msg", ?"payload": ?\{"type": ?"item_)',
    lambda summary: summary.has_outcome and bool(summary.usage.model and summary.usage.windows),
)
