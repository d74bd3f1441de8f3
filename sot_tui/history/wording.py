"""What the commands and the screens say alike of a conversation."""

from __future__ import annotations

import os
import time

from sot_tui.agents.transcripts import events
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.history.search import Hit

_SPEAKERS = {events.USER: "You", events.MAIL: "Message", events.NAME: "Name"}


def speaker(hit: Hit, role: str) -> str:
    """Return who said something in a conversation."""
    return _SPEAKERS.get(role, hit.file.source.format.table.name)


def moment(at: float, form: str = "%Y-%m-%d %H:%M") -> str:
    """Return a moment in local time; empty if it is not known."""
    return time.strftime(form, time.localtime(at)) if 0 < at < 1 << 35 else ""


def path(folder: str) -> str:
    """Return a folder with `~` for the person's home."""
    home = paths.home_folder(os.environ)
    return "~" + folder.removeprefix(home) if f"{folder}/".startswith(f"{home}/") else folder


def duration(secs: float) -> str:
    """Return how long something took."""
    minutes = int(secs // 60)
    return f"{minutes // 60}h {minutes % 60:02}m" if minutes >= 60 else f"{minutes}m" if minutes else f"{int(secs)}s"


def identity(hit: Hit) -> dict[str, object]:
    """Return the JSON keys that name a place in a conversation."""
    file, agent = hit.file, hit.file.source.format.table.key
    return {"session_id": file.id, "agent": agent, "cwd": hit.folder or None, "file": file.path, "line": hit.line}
