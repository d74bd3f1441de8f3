"""Converts the JSON on a hook's stdin to a notification event.

The JSON is in Claude Code's hook format or the notify protocol's own. Each payload is converted only once (NFR-14).
Only the first JSON value is read, and unknown keys are ignored. Errors name the broken rule in a fixed message and
never include the payload. The conversion is chosen by the agent program that sent it, not by its format.
"""

import json
from typing import Any, NoReturn

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.notify import event as events, text
from sot_tui.notify.event import NotifyEvent
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.notify import transcript

HARNESSES = (events.CLAUDE, events.PI)
SCHEMA_VERSION = 1
"""The version of the canonical format."""

_STRING_FIELDS = (
    "session_id",
    "completion_id",
    "transcript_path",
    "cwd",
    "hook_event_name",
    "notification_type",
    "message",
    "last_assistant_message",
    "agent_id",
    "agent_type",
)
_CANONICAL_EVENTS = {
    events.CLAUDE: frozenset({events.STOP, events.NOTIFICATION, events.SESSION_END}),
    events.PI: frozenset({events.TURN_COMPLETE}),
}


class InvalidHookPayload(RefusedError):
    """A hook's payload is invalid. The message names only the broken rule."""


class NotifyHookPayload(Record):
    """A hook's parsed input. Lengths and control characters have not been checked yet."""

    harness: str
    session_id: str
    completion_id: str
    transcript_path: str
    cwd: str
    hook_event_name: str
    notification_type: str
    message: str
    last_assistant_message: str
    agent_id: str
    agent_type: str
    background: tuple[tuple[str, str], ...] = ()
    """The id and type of each running background task."""


def validate_agent_name(name: str) -> str:
    """Return the name of the agent program given on the command line, which may be empty.

    Raises InvalidHookPayload if the name is unknown.
    """
    if name and name not in HARNESSES:
        raise InvalidHookPayload("unknown harness")
    return name


def parse_notify_hook_payload(data: bytes, harness: str = "") -> NotifyHookPayload:
    """Parse a hook's stdin. Raises InvalidHookPayload if it is not a valid payload for `harness`."""
    fields = _parse_first_json_object(data)
    is_canonical = "schema_version" in fields or "harness" in fields
    error_message = "invalid canonical payload" if is_canonical else "invalid Claude payload"
    source_harness = _read_agent_name_from_payload(fields, harness) if is_canonical else events.CLAUDE
    if not is_canonical and harness == events.PI:
        raise InvalidHookPayload("Pi payload must be canonical")
    strings = {name: _read_string_field(fields, name, error_message) for name in _STRING_FIELDS}
    payload = NotifyHookPayload(harness=source_harness, background=_parse_background_tasks(fields), **strings)
    if is_canonical and payload.hook_event_name not in _CANONICAL_EVENTS[source_harness]:
        raise InvalidHookPayload("invalid canonical event")
    if not is_canonical and not (payload.hook_event_name or payload.session_id):
        raise InvalidHookPayload("unsupported notification type")
    session = payload.session_id
    # The session id becomes part of a file name, so it must not lead to another folder.
    if not session or session == "." or "/" in session or ".." in session:
        raise InvalidHookPayload("invalid session_id")
    has_completion_id = events.is_valid_event_id(payload.completion_id)
    if not has_completion_id and (payload.completion_id or source_harness == events.PI):
        raise InvalidHookPayload("invalid completion_id")
    return payload


def build_event_from_hook_payload(home: CommHome, payload: NotifyHookPayload) -> NotifyEvent:
    """Build the event for a hook's payload, scanning its transcript once. Raises events.InvalidNotifyEvent.

    The Pi agent sends the finished turn's id and texts itself, so its transcript is never opened. For Claude Code the
    id comes only from the transcript (NFR-15), because an id in the payload may belong to another response. If the
    transcript is unreliable, the payload's texts are used and the turn has no id.
    """
    kind = events.get_notify_kind_for_agent_event(payload.harness, payload.hook_event_name, payload.notification_type)
    completion_id = ""
    texts = ("", "")
    goal_active = False
    if kind == events.COMPLETION:
        completion_id = payload.completion_id
        texts = (payload.message, payload.last_assistant_message)
        if payload.harness == events.CLAUDE:
            scanned = transcript.scan_transcript(home, payload.transcript_path)
            completion_id = scanned.completion_id
            goal_active = scanned.goal_active
            if scanned.has_reliable_latest_messages:
                texts = (scanned.user, scanned.assistant)
    user, assistant = text.trim_user_and_assistant_text_to_fit(*texts)
    omits_request = kind in {events.COMPLETION, events.CLEANUP}
    event = events.NotifyEvent(
        version=events.VERSION,
        harness=payload.harness,
        session_id=payload.session_id,
        kind=kind,
        source_event=payload.hook_event_name,
        cwd=payload.cwd,
        completion_id=completion_id,
        user=user,
        assistant=assistant,
        notification_type="" if omits_request else payload.notification_type,
        message="" if omits_request else text.normalize_input_request_text(payload.message),
        agent_id=payload.agent_id,
        agent_type=payload.agent_type,
        goal_active=goal_active,
    )
    return events.validate_event(event)


def _parse_background_tasks(fields: dict[str, Any]) -> tuple[tuple[str, str], ...]:
    tasks = fields.get("background_tasks")
    valid_tasks = [task for task in tasks if isinstance(task, dict)] if isinstance(tasks, list) else []
    running = (task for task in valid_tasks if task.get("status", "running") in ("running", "pending"))
    return tuple((text.replace_surrogates(str(task.get("id"))), str(task.get("type"))) for task in running)


def _parse_first_json_object(data: bytes) -> dict[str, Any]:
    try:
        decoded = _decode_valid_utf8_prefix(data).lstrip(" \t\r\n")
        value, _ = json.JSONDecoder(
            object_pairs_hook=_normalize_payload_key_case, parse_constant=_reject_json_constant
        ).raw_decode(decoded)
    except (ValueError, RecursionError) as error:
        raise InvalidHookPayload("not a JSON object") from error
    if not isinstance(value, dict):
        raise InvalidHookPayload("not a JSON object")
    return value


def _decode_valid_utf8_prefix(data: bytes) -> str:
    """Decode `data` as UTF-8, stopping at the first invalid byte.

    Only the first JSON value of a hook's input is used, so invalid bytes after it must not cause an error.
    """
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError as error:
        return data[: error.start].decode("utf-8")


def _normalize_payload_key_case(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Build a JSON object, matching known field names case-insensitively. The last duplicate wins.

    `schema_version` and `harness` must be spelled exactly.
    """
    fields: dict[str, Any] = {}
    for key, value in pairs:
        lowercase = key.lower()
        fields[lowercase if lowercase in _STRING_FIELDS else key] = value
    return fields


def _reject_json_constant(constant: str) -> NoReturn:
    raise ValueError(constant)


def _read_agent_name_from_payload(fields: dict[str, Any], expected: str) -> str:
    version = fields.get("schema_version")
    harness = fields.get("harness")
    # `isinstance` would accept True, which equals 1.
    if type(version) is not int or version != SCHEMA_VERSION or harness not in HARNESSES:
        raise InvalidHookPayload("unsupported canonical schema")
    if expected and expected != harness:
        raise InvalidHookPayload("harness mismatch")
    return str(harness)


def _read_string_field(fields: dict[str, Any], name: str, error_message: str) -> str:
    value = fields.get(name)
    if value is None:
        return ""
    if not isinstance(value, str):
        raise InvalidHookPayload(error_message)
    return text.replace_surrogates(value)
