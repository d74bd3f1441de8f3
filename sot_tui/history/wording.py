"""Formatting of past conversations, shared by the commands and the screens."""

from __future__ import annotations

from sot_tui.agents.transcripts import events
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.history.search import ConversationHit

_SPEAKERS = {events.USER: "You", events.MAIL: "Message", events.NAME: "Name"}


def get_message_author_name(hit: ConversationHit, role: str) -> str:
    """Return the name to show for who wrote a line of a conversation: `You` or the agent's name.

    Mail and conversation titles are shown as `Message` and `Name`.
    """
    return _SPEAKERS.get(role, hit.file.source.format.table.name)


def serialize_search_hit_location(hit: ConversationHit) -> dict[str, object]:
    """Return the JSON fields that identify a conversation and a line in it."""
    file, agent = hit.file, hit.file.source.format.table.key
    return {"session_id": file.id, "agent": agent, "cwd": hit.folder or None, "file": file.path, "line": hit.line}
