"""Formatting of past conversations, shared by the commands and the screens."""

from __future__ import annotations

import os
import time

from sot_tui.agents.transcripts import events
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.history.search import ConversationHit

_SPEAKERS = {events.USER: "You", events.MAIL: "Message", events.NAME: "Name"}


def speaker_name(hit: ConversationHit, role: str) -> str:
    """Return the display name for a message's author: `You`, `Message`, `Name` or the agent's name."""
    return _SPEAKERS.get(role, hit.file.source.format.table.name)


def format_time(timestamp: float, pattern: str = "%Y-%m-%d %H:%M") -> str:
    """Format a Unix timestamp in local time, or return "" if it is unknown."""
    return time.strftime(pattern, time.localtime(timestamp)) if 0 < timestamp < 1 << 35 else ""


def abbreviate_home(folder: str) -> str:
    """Abbreviate the user's home folder in a path to `~`."""
    home = paths.home_folder(os.environ)
    return "~" + folder.removeprefix(home) if f"{folder}/".startswith(f"{home}/") else folder


def format_duration(secs: float) -> str:
    """Format seconds as a short duration, such as `45s`, `12m` or `1h 05m`."""
    minutes = int(secs // 60)
    return f"{minutes // 60}h {minutes % 60:02}m" if minutes >= 60 else f"{minutes}m" if minutes else f"{int(secs)}s"


def location_as_json(hit: ConversationHit) -> dict[str, object]:
    """Return the JSON fields that identify a conversation and a line in it."""
    file, agent = hit.file, hit.file.source.format.table.key
    return {"session_id": file.id, "agent": agent, "cwd": hit.folder or None, "file": file.path, "line": hit.line}
