"""Starts a turn in a thread of a Codex server, and reads how turns ended.

Each function raises OSError if the server is gone, and Refused with the server's words if it declines.
"""

from __future__ import annotations

import re
from contextlib import suppress

from sot_tui.agents.doors.request_form import listed
from sot_tui.agents.sessions.session import at, text as text_at
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.agents.sessions.codex_server import Server

_SEARCHED_TURNS = 20


class LastTurn(NamedTuple):
    """The newest turn of a thread; all is empty before the first."""

    runs: bool
    id: str = ""
    status: str = ""
    """`completed`, `interrupted` or `failed`."""
    answer: str = ""


def slash_command(text: str) -> tuple[str, str] | None:
    """Return the name and the arguments of a slash command. A path such as `/etc/hosts` is none."""
    match = re.fullmatch(r"/([\w:-]+)(?:\s+(.*))?", text.strip(), re.DOTALL)
    return (match[1], match[2] or "") if match else None


def last_turn(server: Server, thread: str) -> LastTurn:
    """Return the newest turn."""
    if _is_active(server, thread):
        return LastTurn(runs=True)
    turn = next(iter(_turns(server, thread, 1, "summary")), None)
    answers = [at(item, "text") for item in listed(at(turn, "items")) if at(item, "type") == "agentMessage"]
    status = text_at(turn, "status")
    return LastTurn(status == "inProgress", text_at(turn, "id"), status, str(answers[-1]) if answers else "")


def start(server: Server, thread: str, text: str, message_id: str) -> bool:
    """Start a turn. Return False if one runs, because the text would then cut into it."""
    if _is_active(server, thread):
        return False
    match slash_command(text):
        case None:
            words = [{"type": "text", "text": text}]
            server.call("turn/start", threadId=thread, input=words, clientUserMessageId=message_id)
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
    """Tell whether a message of ours began one of the latest turns; None while a turn has no message yet."""
    is_active = _is_active(server, thread)
    turns = [listed(at(turn, "items")) for turn in _turns(server, thread, _SEARCHED_TURNS, "summary")]
    if any(at(item, "clientId") == message_id for items in turns for item in items):
        return True
    return None if is_active else False


def _is_active(server: Server, thread: str) -> bool:
    return text_at(server.call("thread/read", threadId=thread), "thread", "status", "type") == "active"


def _turns(server: Server, thread: str, count: int, view: str) -> list[Any]:
    with suppress(Refused):  # a thread in which nothing was said has no log to list
        return listed(at(server.call("thread/turns/list", threadId=thread, limit=count, itemsView=view), "data"))
    return []
