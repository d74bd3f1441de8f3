"""Summarises a conversation in opencode 2's database, without modifying it."""

from __future__ import annotations

from sot_tui.agents.doors.request_form import listed
from sot_tui.agents.sessions.session import READ_BYTES, at, moment, object_in, text
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.summaries.summary import EMPTY, Summary
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sqlite3 import Connection

_NEWEST = """SELECT type, time_created, substr(data, 1, ?) FROM session_message
WHERE session_id = ? AND type IN ('user', 'assistant', 'idle') ORDER BY seq DESC LIMIT 4"""


def summarise(database: Connection, session: str, title: str) -> Summary:
    """Summarise a session from its latest messages. Raises sqlite3.Error."""
    summary = EMPTY.named(title)
    for kind, created, data in reversed(database.execute(_NEWEST, (READ_BYTES, session)).fetchall()):
        message, now = object_in(str(data).encode()), moment(created, 1000)
        if kind == "user":
            summary = summary.begin_turn(now).with_prompt(text(message, "text"))
        elif kind == "assistant":
            summary = _after_assistant(summary.in_turn(now), message.get("content"), now)
        elif text(message, "outcome") == "failed":
            summary = summary.failed(text(message, "error", "message"), now)
        else:
            summary = summary.finished(now) if text(message, "outcome") == "succeeded" else summary.interrupted(now)
    return summary


def _after_assistant(summary: Summary, content: object, now: float) -> Summary:
    texts = events.texts([block for block in listed(content) if at(block, "type") == "text"])
    summary = summary.with_message("\n".join(texts), now)
    for block in listed(content):
        if at(block, "type") == "tool" and text(block, "state", "status") not in {"completed", "error"}:
            summary = summary.with_call(text(block, "id"), text(block, "name"), at(block, "state", "input"), now)
    return summary
