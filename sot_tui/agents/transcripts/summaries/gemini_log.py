"""Summarises Gemini CLI's chat log, in which a message is written again whenever one of its tool calls changes.

A message without calls counts as the end of the turn, unless it is written again with calls. Some records, without
their other fields, and the turn after each:

    {"type": "user", "content": [{"text": "Run the tests"}]}
        -> WORKING
    {"type": "gemini", "content": "I will."}
        -> DONE
    {"type": "gemini", "content": "I will.",
     "toolCalls": [{"id": "t1", "name": "run_shell_command", "args": {"command": "make test"}, "status": "scheduled"}]}
        -> WORKING, with the open call `make test`
"""

from typing import Any

from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.report import DONE, WORKING
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.summary import (
    ConversationSummary,
    TranscriptSummaryRules,
    parse_record_timestamp,
)


def _add_record_to_summary(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    kind = get_nested_text(record, "type")
    message = "\n".join(events.extract_message_texts(record.get("content")))
    now = parse_record_timestamp(record)
    # Every log starts with the session context, which looks like a prompt. Slash commands start no turn either.
    if kind == "user" and message and not message.startswith(("<session_context>", "/")):
        return summary.with_turn_started(now).with_user_message([message])
    if kind == "gemini":
        return _apply_assistant_message(summary, message, list_or_empty(record.get("toolCalls")), now)
    if kind == "error" and summary.turn:
        return summary.with_turn_failed(wording.extract_error_message(get_nested_text(message)), now)
    if kind == "info" and message.startswith("Request cancelled"):
        return summary.with_turn_interrupted(now)
    return summary.with_conversation_name(get_nested_text(record, "$set", "summary"))


def _apply_assistant_message(
    summary: ConversationSummary, message: str, calls: list[Any], now: float
) -> ConversationSummary:
    if calls and summary.is_mail_turn and summary.turn == DONE:  # this message was first logged without its calls
        summary = summary.replace(turn=WORKING)
    summary = summary.with_turn_started_if_idle(now).with_assistant_message(message, now)
    for call in calls:
        summary = summary.with_tool_call(
            get_nested_text(call, "id"),
            get_nested_text(call, "name"),
            get_nested_value(call, "args"),
            parse_record_timestamp(call) or now,
        )
        if get_nested_text(call, "status") in {"success", "error", "cancelled"}:
            summary = summary.with_tool_result(get_nested_text(call, "id"), now)
    if calls and all(get_nested_text(call, "status") == "cancelled" for call in calls):
        return summary.with_turn_interrupted(parse_record_timestamp(calls[-1]) or now)
    return summary if calls else summary.with_turn_finished(now)


FORMAT = TranscriptSummaryRules(_add_record_to_summary, rb'\{"\$set": ?\{"lastUpdated":"[^"]*"\}')
