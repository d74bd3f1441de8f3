"""Starts turns in the threads of a Codex server, and reads their outcomes.

Functions raise OSError if the server is gone, and Refused with the server's message if it rejects a call.
"""

from __future__ import annotations

import re

from sot_tui.agents.doors.request_form import listed
from sot_tui.agents.sessions.session import at, text as text_at
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.agents.sessions.codex_server import Server

_SEARCHED_TURNS = 10


class Turn(NamedTuple):
    id: str
    status: str
    """`completed`, `interrupted`, `failed` or `inProgress`."""
    prompt: str
    message_id: str
    answer: str


def slash_command(text: str) -> tuple[str, str] | None:
    """Split a slash command into its name and arguments. Returns None for other text, such as the path `/etc/hosts`."""
    match = re.fullmatch(r"/([\w:-]+)(?:\s+(.*))?", text.strip(), re.DOTALL)
    return (match[1], match[2] or "") if match else None


def latest_turns(server: Server, thread: str) -> list[Turn] | None:
    """Return a thread's latest turns, newest first, or None while a turn is running."""
    state = at(server.call("thread/read", threadId=thread), "thread")
    turns = [] if _is_active(state) else _turns(server, state)
    return None if _is_active(state) or (turns and turns[0].status == "inProgress") else turns


def start(server: Server, thread: str, text: str, message_id: str) -> bool:
    """Start a turn with a prompt or slash command. Returns False instead of interrupting a running turn."""
    if _is_active(at(server.call("thread/read", threadId=thread), "thread")):
        return False
    match slash_command(text):
        case None:
            content = [{"type": "text", "text": text}]
            server.call("turn/start", threadId=thread, input=content, clientUserMessageId=message_id)
        case ("compact", ""):
            server.call("thread/compact/start", threadId=thread)
        case ("rename", name) if name:
            server.call("thread/name/set", threadId=thread, name=name)
        case ("review", instructions):
            target = (
                {"type": "custom", "instructions": instructions} if instructions else {"type": "uncommittedChanges"}
            )
            server.call("review/start", threadId=thread, target=target)
        case (name, _):
            raise Refused(f"Codex takes /{name} only in its own terminal")
    return True


def has_message(server: Server, thread: str, message_id: str) -> bool | None:
    """Return whether the message with this id started a recent turn, or None if a running turn may still receive it."""
    state = at(server.call("thread/read", threadId=thread), "thread")
    if any(turn.message_id == message_id for turn in _turns(server, state)):
        return True
    return None if _is_active(state) else False


def _is_active(state: Any) -> bool:
    return text_at(state, "status", "type") == "active"


def _turns(server: Server, state: Any) -> list[Turn]:
    try:
        page = server.call(
            "thread/turns/list", threadId=text_at(state, "id"), limit=_SEARCHED_TURNS, itemsView="summary"
        )
    except Refused:
        if text_at(state, "preview"):
            raise
        return []  # an empty thread has no log to list
    return list(map(_turn, listed(at(page, "data"))))


def _turn(turn: Any) -> Turn:
    items = listed(at(turn, "items"))
    message = next((item for item in items if at(item, "type") == "userMessage"), None)
    answer = next((str(at(item, "text")) for item in reversed(items) if at(item, "type") == "agentMessage"), "")
    prompt = text_at(next(iter(listed(at(message, "content"))), None), "text")
    return Turn(text_at(turn, "id"), text_at(turn, "status"), prompt, text_at(message, "clientId"), answer)
