"""Summarises pi's session log.

Some records, without their other fields, and the turn after each:

    {"message": {"role": "user", "content": [{"type": "text", "text": "Run the tests"}]}}
        -> WORKING
    {"message": {"role": "assistant", "stopReason": "toolUse",
                 "content": [{"type": "toolCall", "id": "t1", "name": "bash", "arguments": {"command": "make test"}}]}}
        -> WORKING, with the open call `make test`
    {"message": {"role": "toolResult", "toolCallId": "t1"}}
        -> WORKING
    {"message": {"role": "assistant", "stopReason": "stop", "content": [{"type": "text", "text": "All pass."}]}}
        -> DONE, with the answer "All pass."
"""

from typing import Any

from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.agents.transcripts.summaries.summary import (
    ConversationSummary,
    TranscriptSummaryRules,
    parse_record_timestamp,
)


def _add_record_to_summary(summary: ConversationSummary, record: dict[str, Any]) -> ConversationSummary:
    message = record.get("message")
    now = parse_record_timestamp(record)
    match get_nested_text(message, "role"):
        case "user":
            return summary.with_turn_started(now).with_user_message(
                events.extract_message_texts(get_nested_value(message, "content"))
            )
        case "assistant":
            return _apply_assistant_message(summary, message, now)
        case "toolResult":
            return summary.with_tool_result(get_nested_text(message, "toolCallId"), now)
        case _:
            if record.get("type") == "session_info":
                return summary.with_conversation_name(get_nested_text(record, "name"))
            return summary


def _apply_assistant_message(summary: ConversationSummary, message: object, now: float) -> ConversationSummary:
    """Add a message of the model's to the summary. Its stop reason says whether the turn goes on, and how it ended."""
    content = get_nested_value(message, "content")
    stop = get_nested_text(message, "stopReason")
    if stop == "error":
        return summary.with_turn_failed(wording.extract_error_message(get_nested_text(message, "errorMessage")), now)
    if stop == "aborted":
        return summary.with_turn_interrupted(now)
    summary = summary.with_turn_started_if_idle(now).with_assistant_message(
        "\n".join(events.extract_message_texts(content)), now
    )
    for block in list_or_empty(content):
        if get_nested_value(block, "type") == "toolCall":
            summary = summary.with_tool_call(
                get_nested_text(block, "id"), get_nested_text(block, "name"), get_nested_value(block, "arguments"), now
            )
    return summary if stop == "toolUse" else summary.with_turn_finished(now)


FORMAT = TranscriptSummaryRules(_add_record_to_summary)
