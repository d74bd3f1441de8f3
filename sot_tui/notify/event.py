"""The notification event that a hook payload is converted to, and its validation rules.

An adapter builds each event once (NFR-14), with no control characters in its metadata (NFR-21). The frame decoder, the
encoder and the adapters all validate it here. A validated event is never changed and has only its fourteen fields: no
environment, transcript path or raw hook payload.
"""

from __future__ import annotations

from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.notify import text

if TYPE_CHECKING:
    from typing import Final

VERSION = 1
"""`event.version`, the version of the whole request (NFR-12)."""
CLAUDE: Final = "claude-code"
PI: Final = "pi"
COMPLETION: Final = "completion"
INPUT: Final = "input"
CLEANUP: Final = "cleanup"
IGNORED: Final = "ignored"
STOP: Final = "Stop"
TURN_COMPLETE: Final = "TurnComplete"
NOTIFICATION: Final = "Notification"
SESSION_END: Final = "SessionEnd"
PERMISSION: Final = "permission_prompt"
ELICITATIONS = frozenset({"elicitation_dialog", "elicitation_url_dialog"})
NEEDS_INPUT: Final = "agent_needs_input"
ASKING = ELICITATIONS | {PERMISSION, NEEDS_INPUT}
"""The notification types that mean an agent is waiting for the user."""

ID_BYTES = 256
"""The size limit for session, completion and agent ids, and for the workspace (NFR-19, NFR-20)."""
CWD_BYTES = 4096
"""The size limit for the working directory (NFR-20)."""
WORD_BYTES = 128
"""The size limit for the source event and the notification type (NFR-20)."""


class InvalidEvent(Refused):
    """An event failed validation. The message is fixed and never includes the event's data."""

    def __init__(self) -> None:
        super().__init__("notify: invalid prepared event")


class Event(NamedTuple):
    """Something that happened in an agent's session and may be pushed. The fields are in wire order."""

    version: int
    harness: str
    session_id: str
    kind: str
    source_event: str
    cwd: str
    completion_id: str
    user: str
    assistant: str
    notification_type: str
    message: str
    agent_id: str
    agent_type: str
    goal_active: bool


def kind_of(harness: str, source_event: str, notification_type: str) -> str:
    """Map a harness's own event name to one of our event kinds."""
    if harness == PI:
        return COMPLETION if source_event == TURN_COMPLETE else IGNORED
    if source_event == STOP:
        return COMPLETION
    if source_event == NOTIFICATION and notification_type in ASKING:
        return INPUT
    return CLEANUP if source_event == SESSION_END else IGNORED


def is_identifier(value: str) -> bool:
    """Return whether `value` is a valid session or completion id: 1 to 256 bytes, no control characters."""
    return bool(value) and is_metadata(value, ID_BYTES)


def is_metadata(value: object, limit: int) -> bool:
    """Return whether `value` is a string of at most `limit` bytes without control characters or lone surrogates."""
    return isinstance(value, str) and _is_text(value) and text.size(value) <= limit and not text.has_control(value)


def check(event: Event) -> Event:
    """Return the event if its field types, sizes and combination are valid. Raises InvalidEvent otherwise."""
    if not (_has_fields(event) and _has_shape(event)):
        raise InvalidEvent
    return event


def _has_fields(event: Event) -> bool:
    limits = (
        (event.harness, WORD_BYTES),
        (event.kind, WORD_BYTES),
        (event.source_event, WORD_BYTES),
        (event.notification_type, WORD_BYTES),
        (event.session_id, ID_BYTES),
        (event.completion_id, ID_BYTES),
        (event.agent_id, ID_BYTES),
        (event.agent_type, ID_BYTES),
        (event.cwd, CWD_BYTES),
    )
    return (
        _is_exactly(event.version, VERSION)
        and (_is_exactly(event.goal_active, True) or _is_exactly(event.goal_active, False))
        and all(is_metadata(value, limit) for value, limit in limits)
        and _is_text(event.user)
        and _is_text(event.assistant)
        and text.size(event.user) + text.size(event.assistant) <= text.BUDGET_BYTES
        and _is_text(event.message)
        and text.is_message(event.message)
    )


def _has_shape(event: Event) -> bool:
    if event.harness not in {CLAUDE, PI} or not event.source_event:
        return False
    # `kind` must agree with the kind derived from the source event.
    if event.kind != kind_of(event.harness, event.source_event, event.notification_type):
        return False
    if event.kind == COMPLETION:
        is_bare = not event.notification_type and not event.message
        return is_bare and not (event.harness == PI and event.goal_active)
    if event.completion_id or event.user or event.assistant or event.goal_active:
        return False
    return event.kind != CLEANUP or not (event.notification_type or event.message)


def _is_exactly(value: object, expected: object) -> bool:
    return type(value) is type(expected) and value == expected  # plain == would accept True or 1.0 for 1


def _is_text(value: object) -> bool:
    if not isinstance(value, str):
        return False
    try:
        value.encode("utf-8")
    except UnicodeEncodeError:
        return False
    return True
