"""Summarises a conversation in opencode 2's database, without modifying it."""

lazy from sqlite3 import Connection

from sot_tui.agents.channels.request_form import list_or_empty
from sot_tui.agents.report import DONE, WORKING
from sot_tui.agents.sessions.session import (
    READ_BYTES,
    get_nested_text,
    get_nested_value,
    parse_json_object,
    parse_timestamp,
)
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries.summary import EMPTY, ConversationSummary

_NEWEST = """SELECT type, time_created, substr(data, 1, :size) FROM session_message WHERE session_id = :id AND (
seq IN (SELECT seq FROM session_message WHERE session_id = :id AND type = 'user' ORDER BY seq DESC LIMIT 8) OR
seq IN (SELECT seq FROM session_message WHERE session_id = :id AND type IN ('assistant', 'idle')
ORDER BY seq DESC LIMIT 4)) ORDER BY seq"""
"""The last replies, and enough prompts to tell whether the user or mail began the last turns."""

_RUNNING_SUBAGENTS = """SELECT id, title FROM session_v2 WHERE parent_id = :id
AND time_busy > ifnull(time_idle, 0)
AND time_busy >= (SELECT max(time_created) FROM session_message WHERE session_id = :id AND type = 'user')"""
"""Only those since the last prompt count, because one that was killed may never be marked as idle."""


def summarise_session(database: Connection, session: str, title: str) -> ConversationSummary:
    """Summarise a session from its latest messages. Raises sqlite3.Error."""
    summary = EMPTY.with_conversation_name(title)
    for kind, created, data in database.execute(_NEWEST, {"size": READ_BYTES, "id": session}).fetchall():
        message = parse_json_object(str(data).encode())
        now = parse_timestamp(created, 1000)
        if kind == "user":
            summary = summary.with_turn_started(now).with_user_message(
                events.extract_message_texts(get_nested_value(message, "text"))
            )
        elif kind == "assistant":
            summary = _apply_assistant_message(summary.with_turn_started_if_idle(now), message.get("content"), now)
        elif get_nested_text(message, "outcome") == "failed":
            summary = summary.with_turn_failed(get_nested_text(message, "error", "message"), now)
        elif get_nested_text(message, "outcome") == "succeeded":
            summary = summary.with_turn_finished(now)
        else:
            summary = summary.with_turn_interrupted(now)
    if summary.turn == DONE:
        # opencode tells its terminal that it works for as long as a sub-agent does, also one in the background.
        for child, task in database.execute(_RUNNING_SUBAGENTS, {"id": session}).fetchall():
            summary = summary.replace(turn=WORKING)
            summary = summary.with_tool_call(str(child), "subagent", {"description": task}, summary.since)
    return summary


def _apply_assistant_message(summary: ConversationSummary, content: object, now: float) -> ConversationSummary:
    texts = events.extract_message_texts(
        [block for block in list_or_empty(content) if get_nested_value(block, "type") == "text"]
    )
    summary = summary.with_assistant_message("\n".join(texts), now)
    for block in list_or_empty(content):
        has_ended = get_nested_text(block, "state", "status") in {"completed", "error"}
        if get_nested_value(block, "type") == "tool" and not has_ended:
            summary = summary.with_tool_call(
                get_nested_text(block, "id"),
                get_nested_text(block, "name"),
                get_nested_value(block, "state", "input"),
                now,
            )
    return summary
