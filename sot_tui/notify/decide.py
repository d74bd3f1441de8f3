"""Decides whether a hook's event is pushed, how urgently, and in which words. See also `engine_pushes`.

The first matching rule wins. The rules look at the kind of event, so a session's text never changes the urgency.
`ignored` events are never pushed. Neither are events from sub-agents, or turns after which the agent continues towards
an active goal, so the user gets one push per finished turn.
"""

import os

from sot_tui.base.records import Record
from sot_tui.notify import event as events, text
from sot_tui.notify.event import NotifyEvent

SEND = "send"
SILENT = "silent"
BLOCKED = "blocked"
"""Urgency: the agent is waiting for the user."""
DONE = "done"
"""Urgency: a turn has finished."""
INFO = "info"
"""Urgency: information only. Never used for hook events."""
WARNING = "warning"
"""Urgency: a tap on a push button did not work."""
NO_COMPOSER = "composer unavailable"
NO_HELPER = "helper unavailable"
BAD_CONFIGURATION = "invalid configuration"
DEFAULT_BODY = "turn complete"
"""The body used when the assistant's last message has no displayable text."""


class PushDecision(Record):
    """Whether to push an event, with the urgency and the reason for the log."""

    outcome: str
    urgency: str
    """Empty when nothing is sent."""
    reason: str


class PushNotification(Record):
    """A push notification that is ready to send."""

    title: str
    body: str
    urgency: str


def decide_push(event: NotifyEvent) -> PushDecision:
    """Decide whether to push an event, and how urgently."""
    if event.agent_id or event.agent_type:
        return PushDecision(SILENT, "", "agent context")
    if event.source_event == events.SESSION_END:
        return PushDecision(SILENT, "", "session end")
    if event.kind == events.COMPLETION:
        if event.goal_active:
            return PushDecision(SILENT, "", "goal active: deferring to built-in /goal")
        return PushDecision(SEND, DONE, "root completion")
    if event.kind == events.INPUT:
        return PushDecision(SEND, BLOCKED, _describe_input_request(event.notification_type))
    if event.source_event == events.NOTIFICATION:
        return PushDecision(SILENT, "", f"unhandled notification type: {event.notification_type}")
    return PushDecision(SILENT, "", f"unhandled event: {event.source_event}")


def can_deduplicate_event(event: NotifyEvent) -> bool:
    """Return whether the event is a finished turn that will be pushed and has the ids needed to deduplicate it."""
    has_ids = bool(event.session_id and event.completion_id)
    return has_ids and event.kind == events.COMPLETION and decide_push(event).outcome == SEND


def _describe_input_request(notification_type: str) -> str:
    if notification_type == events.PERMISSION:
        return "permission prompt"
    return "background session needs input" if notification_type == events.NEEDS_INPUT else "elicitation dialog"


class GeneratedPushText(Record):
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
    location = workspace or host
    if event.notification_type == events.NEEDS_INPUT:
        location = host
    name = label or get_project_name_from_cwd(event.cwd)
    return PushNotification(f"{name} · {location}", _build_push_body(event, composed), urgency)


def get_project_name_from_cwd(cwd: str) -> str:
    """Return the name of a session's working directory."""
    path = cwd.rstrip("/")
    if not path:
        return "/" if cwd else "."
    return os.path.basename(path)


def _build_push_body(event: events.NotifyEvent, composed: str) -> str:
    """Return what the agent asks for or, after a turn, the generated summary or else the end of its last message."""
    if event.kind == events.INPUT:
        default = "needs permission" if event.notification_type == events.PERMISSION else "needs input"
        return event.message or default
    if composed:
        return text.truncate_end(composed, text.COMPOSED_BYTES)
    return text.truncate_start(text.strip_markdown(event.assistant), text.MESSAGE_BYTES) or DEFAULT_BODY
