"""Computes an agent's work state, and applies each `sot-tui status` subcommand to the agent's registry entry.

An entry has six status fields, called facts: `floor` (who started the running turn), `dialog`, `question`, `waiting`,
`done` and `note`. Every write derives the entry's `state` and `summary` from them again, by priority (WRK-02, WRK-03).
The functions are pure and leave unrelated keys unchanged. The caller checks whether a process may use a subcommand.
"""

from enum import Enum
from typing import Any, NamedTuple

from sot_tui.base.jsonline import get_str
lazy from sot_tui.base.clock import Timestamp

FACTS = ("floor", "dialog", "question", "waiting", "done", "note")
"""The entry keys from which the work state is derived. An absent key is unset."""
TEXT_LIMIT = 2000
"""Maximum characters of a string in an entry, because every command of every session reads the whole registry."""
_OBSOLETE_KEYS = ("sticky", "sticky_at", "turn_origin")
"""Keys written by older clients. Left in an entry, they would make those clients restore a stale `waiting`."""


class AgentWorkState(NamedTuple):
    """The work state and summary derived from a registry entry."""

    state: str
    """`working`, `idle`, `blocked`, `waiting` or `done`."""
    summary: str
    """A one-line description for the user. May be empty."""


class StatusSubcommand(Enum):
    """The subcommands of `sot-tui status`, with which an agent reports its state. Each value is the name as typed."""

    PROMPT = "prompt"
    """A turn starts."""
    STOP = "stop"
    """A turn ends."""
    DIALOG = "dialog"
    """A dialog on the agent's screen needs an answer."""
    RESUMED = "resumed"
    """The dialog has closed."""
    JOIN = "join"
    """A session has joined under the handle."""
    WORKING = "working"
    IDLE = "idle"
    BLOCKED = "blocked"
    """The user has a question to answer."""
    WAITING = "waiting"
    """The session is waiting for something."""
    DONE = "done"


EVENTS = frozenset(
    {
        StatusSubcommand.PROMPT,
        StatusSubcommand.STOP,
        StatusSubcommand.DIALOG,
        StatusSubcommand.RESUMED,
        StatusSubcommand.JOIN,
    }
)
"""Verbs that report an event in a session. With the other verbs, the session declares its own state."""
ROW_EVENTS = frozenset({StatusSubcommand.DIALOG, StatusSubcommand.RESUMED})
"""The two verbs that a daemon sends for a row (`SOT_COMM_ROW_HANDLE`, WRK-12)."""

USER = "user"
"""The value of `floor`, and a prompt's origin, when the user started the turn."""
MACHINE = "machine"
"""The value of `floor` when anything but the user started the turn."""


def derive_work_state(entry: dict[str, Any]) -> AgentWorkState:
    """Derive an agent's state, such as blocked or idle, and its summary from its registry entry (WRK-04).

    The checks are in order of priority: the first that matches decides.
    """
    if _is_status_field_set(entry, "dialog"):
        return AgentWorkState("blocked", get_str(entry, "dialog"))
    if _is_status_field_set(entry, "question") and not _is_status_field_set(entry, "floor"):
        return AgentWorkState("blocked", get_str(entry, "question"))
    if _is_status_field_set(entry, "floor"):
        return AgentWorkState("working", get_str(entry, "note"))
    if _is_status_field_set(entry, "waiting"):
        return AgentWorkState("waiting", get_str(entry, "waiting"))
    return AgentWorkState("done" if _is_status_field_set(entry, "done") else "idle", get_str(entry, "note"))


def apply_status_to_registry_entry(
    entry: dict[str, Any], verb: StatusSubcommand, text: str | None, origin: str, now: Timestamp
) -> dict[str, Any]:
    """Return a copy of an agent's registry entry, updated for the `sot-tui status` subcommand `verb`.

    The entry's state and timestamps are updated too. `text` is the subcommand's argument, or None if it has none; an
    empty string counts as an argument. For `status prompt`, `origin` is "user" if the user started the turn, and any
    other value if software did.
    """
    updated = dict(entry)
    match verb:
        case StatusSubcommand.PROMPT:
            _start_turn(updated, origin)
        case StatusSubcommand.STOP:
            pending = _is_status_field_set(updated, "question") or _is_status_field_set(updated, "waiting")
            if updated.get("floor") == USER and not pending:
                updated["done"] = True
            _clear_status_fields(updated, "floor", "dialog", "stop_at")
        case StatusSubcommand.DIALOG:
            updated["dialog"] = text if text is not None else get_str(updated, "dialog")
        case StatusSubcommand.RESUMED:
            _clear_status_fields(updated, "dialog")
        case StatusSubcommand.JOIN:
            # The previous process's dialog and unfinished stop ended with that process.
            _clear_status_fields(updated, "dialog", "stop_at")
        case StatusSubcommand.WORKING | StatusSubcommand.IDLE | StatusSubcommand.DONE:
            _clear_status_fields(updated, "question", "waiting", "done")
            if verb is StatusSubcommand.DONE:
                updated["done"] = True
            if text is not None:
                updated["note"] = text
        case StatusSubcommand.BLOCKED:
            _set_question_or_waiting_text(updated, "question", text)
        case StatusSubcommand.WAITING:
            _set_question_or_waiting_text(updated, "waiting", text)
    return refresh_entry_timestamps(updated, now)


def refresh_entry_timestamps(entry: dict[str, Any], now: Timestamp) -> dict[str, Any]:
    """Return a copy of an agent's registry entry with new timestamps, in the form in which it is stored.

    Long texts are truncated, obsolete fields are cleared, and `state` and `summary` are derived again.
    """
    updated = dict(entry)
    for fact in FACTS:
        text = get_str(entry, fact)
        if text:
            updated[fact] = truncate_to_registry_limit(text)
    _clear_status_fields(updated, *_OBSOLETE_KEYS)
    updated["state"], updated["summary"] = derive_work_state(updated)
    updated["status_at"] = updated["last_seen"] = now
    return updated


def truncate_to_registry_limit(text: str) -> str:
    """Truncate `text` to the registry's limit, ending it with an ellipsis if it was too long."""
    return text if len(text) <= TEXT_LIMIT else text[: TEXT_LIMIT - 1] + "…"


def _start_turn(entry: dict[str, Any], origin: str) -> None:
    entry["floor"] = USER if origin == USER else MACHINE
    _clear_status_fields(entry, "dialog")
    if origin == USER:  # a mail notice neither answers the question nor shows that the user saw the result
        _clear_status_fields(entry, "question", "done")


def _set_question_or_waiting_text(entry: dict[str, Any], fact: str, text: str | None) -> None:
    """Set the `question` or `waiting` field of a registry entry. `fact` is the field's name.

    If `text` is given, it becomes the value and the entry's `note` is cleared. If `text` is None, an existing value is
    kept, and a missing one is copied from `note`.
    """
    if text is None:
        source = fact if _is_status_field_set(entry, fact) else "note"
        entry[fact] = get_str(entry, source)
    else:
        entry[fact] = text
        _clear_status_fields(entry, "note")


def _clear_status_fields(entry: dict[str, Any], *facts: str) -> None:
    for fact in facts:
        entry.pop(fact, None)


def _is_status_field_set(entry: dict[str, Any], fact: str) -> bool:
    """Return whether a registry entry's status field is set: present, and neither null nor false. "" counts as set."""
    value = entry.get(fact)
    return value is not None and value is not False
