"""An agent's work state, and how each status verb changes its registry entry.

Every write derives the entry's `state` and `summary` again, by priority, from its six facts: `floor`, `dialog`,
`question`, `waiting`, `done`, `note` (WRK-02, WRK-03). The functions are pure and leave unrelated keys unchanged. The
caller checks whether a process is allowed to send a verb.
"""

from __future__ import annotations

from enum import Enum

from sot_tui.base.jsonline import text_at
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.base.clock import Stamp

FACTS = ("floor", "dialog", "question", "waiting", "done", "note")
"""The entry keys from which the work state is derived. An absent key is unset."""
TEXT_LIMIT = 2000
"""Maximum characters of a string in an entry, because every command of every session reads the whole registry."""
_RETIRED = ("sticky", "sticky_at", "turn_origin")
"""Keys written by older clients. Left in an entry, they would make those clients restore a stale `waiting`."""


class State(NamedTuple):
    """The work state and summary derived from a registry entry."""

    state: str
    """`working`, `idle`, `blocked`, `waiting` or `done`."""
    summary: str
    """A one-line description for the user. May be empty."""


class Verb(Enum):
    """The subcommands of `sot-tui status`. Each value is the word that a session types."""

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


EVENTS = frozenset({Verb.PROMPT, Verb.STOP, Verb.DIALOG, Verb.RESUMED, Verb.JOIN})
"""Verbs that report an event in a session. With the other verbs, the session declares its own state."""
ROW_EVENTS = frozenset({Verb.DIALOG, Verb.RESUMED})
"""The two verbs that a daemon sends for a row (`SOT_COMM_ROW_HANDLE`, WRK-12)."""

USER = "user"
"""The value of `floor`, and a prompt's origin, when the user started the turn."""
MACHINE = "machine"
"""The value of `floor` when anything but the user started the turn."""


def derive(entry: dict[str, Any]) -> State:
    """Derive the work state from a registry entry. The first matching rule wins (WRK-04)."""
    if _is_set(entry, "dialog"):
        return State("blocked", text_at(entry, "dialog"))
    if _is_set(entry, "question") and not _is_set(entry, "floor"):
        return State("blocked", text_at(entry, "question"))
    if _is_set(entry, "floor"):
        return State("working", text_at(entry, "note"))
    if _is_set(entry, "waiting"):
        return State("waiting", text_at(entry, "waiting"))
    return State("done" if _is_set(entry, "done") else "idle", text_at(entry, "note"))


def apply(entry: dict[str, Any], verb: Verb, text: str | None, origin: str, now: Stamp) -> dict[str, Any]:
    """Return a copy of a registry entry with a status verb applied, and its state and timestamps updated.

    `text` is the verb's argument. None (no argument) differs from an empty string. `origin` is who started the turn,
    for a prompt: anything but `user` counts as a machine.
    """
    updated = dict(entry)
    match verb:
        case Verb.PROMPT:
            updated["floor"] = USER if origin == USER else MACHINE
            _clear(updated, "dialog", *(("question", "done") if origin == USER else ()))
        case Verb.STOP:
            pending = _is_set(updated, "question") or _is_set(updated, "waiting")
            if updated.get("floor") == USER and not pending:
                updated["done"] = True
            _clear(updated, "floor", "dialog", "stop_at")
        case Verb.DIALOG:
            updated["dialog"] = text if text is not None else text_at(updated, "dialog")
        case Verb.RESUMED:
            _clear(updated, "dialog")
        case Verb.JOIN:
            # The previous process's dialog and unfinished stop ended with that process.
            _clear(updated, "dialog", "stop_at")
        case Verb.WORKING | Verb.IDLE | Verb.DONE:
            _clear(updated, "question", "waiting", "done")
            if verb is Verb.DONE:
                updated["done"] = True
            if text is not None:
                updated["note"] = text
        case Verb.BLOCKED:
            _ask(updated, "question", text)
        case Verb.WAITING:
            _ask(updated, "waiting", text)
    return restamped(updated, now)


def restamped(entry: dict[str, Any], now: Stamp) -> dict[str, Any]:
    """Return a copy of a registry entry with new timestamps and the same facts, as a heartbeat writes it."""
    updated = entry | {fact: bounded(text) for fact in FACTS if (text := text_at(entry, fact))}
    _clear(updated, *_RETIRED)
    updated["state"], updated["summary"] = derive(updated)
    updated["status_at"] = updated["last_seen"] = now
    return updated


def bounded(text: str) -> str:
    """Truncate `text` to the registry's limit, ending it with an ellipsis if it was too long."""
    return text if len(text) <= TEXT_LIMIT else text[: TEXT_LIMIT - 1] + "…"


def _ask(entry: dict[str, Any], fact: str, text: str | None) -> None:
    """Set the `question` or `waiting` fact. New text replaces the note; without text, the previous text is reused."""
    if text is None:
        entry[fact] = text_at(entry, fact if _is_set(entry, fact) else "note")
    else:
        entry[fact] = text
        _clear(entry, "note")


def _clear(entry: dict[str, Any], *facts: str) -> None:
    for fact in facts:
        entry.pop(fact, None)


def _is_set(entry: dict[str, Any], fact: str) -> bool:
    """Return whether a fact is set. An empty string counts as set; null and false do not."""
    value = entry.get(fact)
    return value is not None and value is not False
