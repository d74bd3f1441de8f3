"""Parses a raw registry entry into an `Agent`. No I/O."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import facts
from sot_tui.fleet.values import Agent, State

if TYPE_CHECKING:
    from typing import Any

_RECORDED = {state.value: state for state in (State.BLOCKED, State.DONE, State.WORKING, State.WAITING, State.IDLE)}
_MADE_BY = {
    State.BLOCKED: ("dialog", "question"),
    State.WORKING: ("floor",),
    State.WAITING: ("waiting",),
    State.DONE: ("done",),
}


def agent(handle: str, entry: object) -> Agent:
    """Parse a registry entry. Fields of the wrong type are treated as missing."""
    if not isinstance(entry, dict):
        return Agent(handle, malformed=True)
    recorded = _RECORDED.get(_text(entry, "state"))
    set_facts = [
        name for name in facts.FACTS if name != "note" and entry.get(name) is not None and entry[name] is not False
    ]
    summary = _text(entry, "summary")
    if recorded is None and (
        set_facts or entry.get("status_at") == ""
    ):  # the reference implementation shows this as idle
        derived = facts.derive(entry)
        recorded, summary = _RECORDED[derived.state], derived.summary
    return Agent(
        handle,
        host=_text(entry, "host"),
        workspace_id=_text(entry, "workspace_id"),
        repo=_text(entry, "repo"),
        root=_text(entry, "root"),
        expertise=_texts(entry, "expertise"),
        status=_text(entry, "status"),
        state=recorded,
        summary=summary,
        fact=_fact(recorded, set_facts),
        by=_text(entry, "floor"),
        done="done" in set_facts,
        joined=_text(entry, "joined"),
        last_seen=_text(entry, "last_seen"),
        status_at=_text(entry, "status_at"),
        question=_text(entry, "question") if "question" in set_facts else None,
        waiting=_text(entry, "waiting") if "waiting" in set_facts else None,
        note=_text(entry, "note"),
    )


def _text(entry: dict[str, Any], key: str) -> str:
    value = entry.get(key)
    return value if isinstance(value, str) else ""


def _texts(entry: dict[str, Any], key: str) -> tuple[str, ...]:
    value = entry.get(key)
    return tuple(item for item in value if isinstance(item, str)) if isinstance(value, list) else ()


def _fact(state: State | None, set_facts: list[str]) -> str:
    return next((name for name in _MADE_BY.get(state, ()) if name in set_facts), "") if state else ""
