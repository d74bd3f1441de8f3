"""Builds the title and body of the push for a hook's event. Pushes from the engine are built in `engine_pushes`."""

import os

from sot_tui.base.light_typing import NamedTuple
from sot_tui.notify import event as events, text
from sot_tui.notify.decide import PushNotification

NO_COMPOSER = "composer unavailable"
NO_HELPER = "helper unavailable"
BAD_CONFIGURATION = "invalid configuration"
DEFAULT_BODY = "turn complete"
"""The body used when the assistant's last message has no displayable text."""


class GeneratedPushText(NamedTuple):
    """The session label and generated body for a push, with any error from producing them."""

    label: str = ""
    """The session's label; empty for none."""
    body: str = ""
    """Empty if no body was generated."""
    error: str = ""
    """Why no body was generated, as a fixed message."""
    labels_failed: bool = False
    """Whether the label store could not be read or written."""


def build_push_for_hook_event(
    event: events.NotifyEvent, urgency: str, workspace: str, host: str, label: str = "", composed: str = ""
) -> PushNotification:
    """Build the push notification for a hook event. `label` names the session; `composed` is a generated summary."""
    location = host if event.notification_type == events.NEEDS_INPUT else workspace or host
    return PushNotification(
        f"{label or get_project_name_from_cwd(event.cwd)} · {location}", _build_push_body(event, composed), urgency
    )


def get_project_name_from_cwd(cwd: str) -> str:
    """Return the name of a session's working directory."""
    bare = cwd.rstrip("/")
    if not bare:
        return "/" if cwd else "."
    return os.path.basename(bare)


def _build_push_body(event: events.NotifyEvent, composed: str) -> str:
    if event.kind == events.INPUT:
        default = "needs permission" if event.notification_type == events.PERMISSION else "needs input"
        return event.message or default
    if composed:
        return text.truncate_end(composed, text.COMPOSED_BYTES)
    return text.truncate_start(text.strip_markdown(event.assistant), text.MESSAGE_BYTES) or DEFAULT_BODY
