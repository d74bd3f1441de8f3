"""Starts turns in the threads of a Codex server, and reads their outcomes.

Functions raise OSError if the server is gone, and RefusedError with the server's message if it rejects a call.
"""

from __future__ import annotations

import re

from sot_tui.agents.doors.request_form import list_or_empty
from sot_tui.agents.sessions.session import get_nested_text as text_at, get_nested_value
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.agents.sessions.codex_server import CodexClient

_SEARCHED_TURNS = 10


class CodexTurn(NamedTuple):
    id: str
    status: str
    """`completed`, `interrupted`, `failed` or `inProgress`."""
    prompt: str
    message_id: str
    answer: str


def parse_slash_command(text: str) -> tuple[str, str] | None:
    """Split a slash command into its name and arguments. Returns None for other text, such as the path `/etc/hosts`."""
    match = re.fullmatch(r"/([\w:-]+)(?:\s+(.*))?", text.strip(), re.DOTALL)
    return (match[1], match[2] or "") if match else None


def fetch_latest_turns(server: CodexClient, thread: str) -> list[CodexTurn] | None:
    """Return a thread's latest turns, newest first, or None while a turn is running."""
    state = get_nested_value(server.call_method("thread/read", threadId=thread), "thread")
    turns = [] if _is_thread_active(state) else _fetch_turns(server, state)
    return None if _is_thread_active(state) or (turns and turns[0].status == "inProgress") else turns


def start_turn_if_idle(server: CodexClient, thread: str, text: str, message_id: str) -> bool:
    """Send a prompt or slash command to a Codex thread. If a turn is running, send nothing and return False."""
    if _is_thread_active(get_nested_value(server.call_method("thread/read", threadId=thread), "thread")):
        return False
    match parse_slash_command(text):
        case None:
            content = [{"type": "text", "text": text}]
            server.call_method("turn/start", threadId=thread, input=content, clientUserMessageId=message_id)
        case ("compact", ""):
            server.call_method("thread/compact/start", threadId=thread)
        case ("rename", name) if name:
            server.call_method("thread/name/set", threadId=thread, name=name)
        case ("review", instructions):
            target = (
                {"type": "custom", "instructions": instructions} if instructions else {"type": "uncommittedChanges"}
            )
            server.call_method("review/start", threadId=thread, target=target)
        case (name, _):
            raise RefusedError(f"Codex takes /{name} only in its own terminal")
    return True


def was_message_delivered(server: CodexClient, thread: str, message_id: str) -> bool | None:
    """Return whether the message with this id started one of a Codex thread's recent turns.

    Returns None (unknown) if it has not but a turn is running, because the message may still be delivered.
    """
    state = get_nested_value(server.call_method("thread/read", threadId=thread), "thread")
    if any(turn.message_id == message_id for turn in _fetch_turns(server, state)):
        return True
    return None if _is_thread_active(state) else False


def _is_thread_active(state: Any) -> bool:
    return text_at(state, "status", "type") == "active"


def _fetch_turns(server: CodexClient, state: Any) -> list[CodexTurn]:
    try:
        page = server.call_method(
            "thread/turns/list", threadId=text_at(state, "id"), limit=_SEARCHED_TURNS, itemsView="summary"
        )
    except RefusedError:
        if text_at(state, "preview"):
            raise
        return []  # an empty thread has no log to list
    return list(map(_parse_turn, list_or_empty(get_nested_value(page, "data"))))


def _parse_turn(turn: Any) -> CodexTurn:
    items = list_or_empty(get_nested_value(turn, "items"))
    message = next((item for item in items if get_nested_value(item, "type") == "userMessage"), None)
    answer = next(
        (
            str(get_nested_value(item, "text"))
            for item in reversed(items)
            if get_nested_value(item, "type") == "agentMessage"
        ),
        "",
    )
    prompt = text_at(next(iter(list_or_empty(get_nested_value(message, "content"))), None), "text")
    return CodexTurn(text_at(turn, "id"), text_at(turn, "status"), prompt, text_at(message, "clientId"), answer)
