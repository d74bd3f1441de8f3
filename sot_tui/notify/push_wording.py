"""The title and body of the push for a hook's event, with what a composer made; `engine_pushes` words the others."""

import os

from sot_tui.base.light_typing import NamedTuple
from sot_tui.notify import event as events, text
from sot_tui.notify.decide import Notice

NO_COMPOSER = "composer unavailable"
NO_HELPER = "helper unavailable"
BAD_CONFIGURATION = "invalid configuration"
NOTHING_SAID = "turn complete"
"""The body of a completion whose assistant said nothing that can be shown."""


class Words(NamedTuple):
    """What was found or made for one event beyond what it says itself."""

    label: str = ""
    """The session's name; empty for none."""
    body: str = ""
    """A composed body; empty when nobody composed one."""
    error: str = ""
    """Why not, as one of the fixed categories."""
    labels_failed: bool = False
    """Whether the store of labels could not be read or written."""


def notice(event: events.Event, urgency: str, workspace: str, host: str, label: str = "", composed: str = "") -> Notice:
    """Return the push for an event that is sent; `label` names the session, `composed` is a body made for it."""
    where = host if event.notification_type == events.NEEDS_INPUT else workspace or host
    return Notice(f"{label or project(event.cwd)} · {where}", _body(event, composed), urgency)


def project(cwd: str) -> str:
    """Return the name of the folder a session works in."""
    bare = cwd.rstrip("/")
    if not bare:
        return "/" if cwd else "."
    return os.path.basename(bare)


def _body(event: events.Event, composed: str) -> str:
    if event.kind == events.INPUT:
        asks = "needs permission" if event.notification_type == events.PERMISSION else "needs input"
        return event.message or asks
    if composed:
        return text.head(composed, text.COMPOSED_BYTES)
    return text.tail(text.plain(event.assistant), text.MESSAGE_BYTES) or NOTHING_SAID
