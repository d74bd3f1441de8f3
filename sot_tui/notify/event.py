"""The notification event that a hook payload is converted to, and its validation rules.

Each event is built once from its payload (NFR-14), with no control characters in its metadata (NFR-21). It is validated
here when it is built, and when it is encoded for or decoded from the notify socket. A validated event is never changed
and has only its fourteen fields: no environment, transcript path or raw hook payload.
"""

from typing import Final

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.notify import text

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
INPUT_NOTIFICATION_TYPES = ELICITATIONS | {PERMISSION, NEEDS_INPUT}
"""The notification types that mean an agent is waiting for the user."""

ID_BYTES = 256
"""The size limit for session, completion and agent ids, and for the workspace (NFR-19, NFR-20)."""
CWD_BYTES = 4096
"""The size limit for the working directory (NFR-20)."""
NAME_BYTES = 128
"""The size limit for the source event and the notification type (NFR-20)."""


class InvalidNotifyEvent(RefusedError):
    """An event failed validation. The message is fixed and never includes the event's data."""

    def __init__(self) -> None:
        super().__init__("notify: invalid prepared event")


class NotifyEvent(Record):
    """An event in an agent's session that may cause a phone notification.

    The fields are in the order in which they are sent over the notify socket.

    `harness` is the agent program. `source_event` is that program's name for the event, and `kind` is ours. `user` and
    `assistant` are the last messages of a finished turn, and `message` is the text of a request for input. `agent_id`
    and `agent_type` are set only for a sub-agent.
    """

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


def get_notify_kind_for_agent_event(harness: str, source_event: str, notification_type: str) -> str:
    """Convert the event name that an agent program uses to the matching kind of `NotifyEvent`."""
    if harness == PI:
        return COMPLETION if source_event == TURN_COMPLETE else IGNORED
    if source_event == STOP:
        return COMPLETION
    if source_event == NOTIFICATION and notification_type in INPUT_NOTIFICATION_TYPES:
        return INPUT
    return CLEANUP if source_event == SESSION_END else IGNORED


def is_valid_event_id(value: str) -> bool:
    """Return whether `value` is a valid session or completion id: 1 to 256 bytes, no control characters."""
    return bool(value) and is_valid_metadata_string(value, ID_BYTES)


def is_valid_metadata_string(value: object, limit: int) -> bool:
    """Return whether `value` is a string of at most `limit` bytes without control characters or lone surrogates."""
    return (
        isinstance(value, str)
        and _is_utf8_string(value)
        and text.utf8_size(value) <= limit
        and not text.has_control_chars(value)
    )


def validate_event(event: NotifyEvent) -> NotifyEvent:
    """Return the event if its field types, sizes and combination are valid. Raises InvalidNotifyEvent otherwise."""
    if not (_are_event_fields_valid(event) and _are_event_fields_consistent(event)):
        raise InvalidNotifyEvent
    return event


def _are_event_fields_valid(event: NotifyEvent) -> bool:
    limits = (
        (event.harness, NAME_BYTES),
        (event.kind, NAME_BYTES),
        (event.source_event, NAME_BYTES),
        (event.notification_type, NAME_BYTES),
        (event.session_id, ID_BYTES),
        (event.completion_id, ID_BYTES),
        (event.agent_id, ID_BYTES),
        (event.agent_type, ID_BYTES),
        (event.cwd, CWD_BYTES),
    )
    return (
        (type(event.version), event.version, type(event.goal_active)) == (int, VERSION, bool)  # True == 1.0 == 1
        and all(is_valid_metadata_string(value, limit) for value, limit in limits)
        and _is_utf8_string(event.user)
        and _is_utf8_string(event.assistant)
        and text.utf8_size(event.user) + text.utf8_size(event.assistant) <= text.BUDGET_BYTES
        and _is_utf8_string(event.message)
        and text.is_normalized_input_request_text(event.message)
    )


def _are_event_fields_consistent(event: NotifyEvent) -> bool:
    if event.harness not in {CLAUDE, PI} or not event.source_event:
        return False
    # `kind` must agree with the kind derived from the source event.
    if event.kind != get_notify_kind_for_agent_event(event.harness, event.source_event, event.notification_type):
        return False
    if event.kind == COMPLETION:
        has_input_request = bool(event.notification_type or event.message)
        return not has_input_request and not (event.harness == PI and event.goal_active)
    # Only a finished turn has these fields.
    if event.completion_id or event.user or event.assistant or event.goal_active:
        return False
    return event.kind != CLEANUP or not (event.notification_type or event.message)


def _is_utf8_string(value: object) -> bool:
    if not isinstance(value, str):
        return False
    try:
        value.encode("utf-8")
    except UnicodeEncodeError:
        return False
    return True
