"""Parses a raw registry entry into an `Agent`. No I/O."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import facts
from sot_tui.fleet.values import Agent, State

if TYPE_CHECKING:
    from typing import Any

_STATES_BY_NAME = {
    state.value: state for state in (State.BLOCKED, State.DONE, State.WORKING, State.WAITING, State.IDLE)
}
_FACTS_BY_STATE = {
    State.BLOCKED: ("dialog", "question"),
    State.WORKING: ("floor",),
    State.WAITING: ("waiting",),
    State.DONE: ("done",),
}


def parse_agent(handle: str, entry: object) -> Agent:
    """Parse a registry entry. Fields of the wrong type are treated as missing."""
    if not isinstance(entry, dict):
        return Agent(handle, malformed=True)
    recorded = _STATES_BY_NAME.get(_get_string_field(entry, "state"))
    set_facts = [
        name for name in facts.FACTS if name != "note" and entry.get(name) is not None and entry[name] is not False
    ]
    summary = _get_string_field(entry, "summary")
    if recorded is None and (
        set_facts or entry.get("status_at") == ""
    ):  # the reference implementation shows this as idle
        derived = facts.derive_work_state(entry)
        recorded, summary = _STATES_BY_NAME[derived.state], derived.summary
    return Agent(
        handle,
        host=_get_string_field(entry, "host"),
        workspace_id=_get_string_field(entry, "workspace_id"),
        repo=_get_string_field(entry, "repo"),
        root=_get_string_field(entry, "root"),
        expertise=_get_string_list_field(entry, "expertise"),
        status=_get_string_field(entry, "status"),
        state=recorded,
        summary=summary,
        fact=_find_field_that_set_state(recorded, set_facts),
        by=_get_string_field(entry, "floor"),
        done="done" in set_facts,
        joined=_get_string_field(entry, "joined"),
        last_seen=_get_string_field(entry, "last_seen"),
        status_at=_get_string_field(entry, "status_at"),
        question=_get_string_field(entry, "question") if "question" in set_facts else None,
        waiting=_get_string_field(entry, "waiting") if "waiting" in set_facts else None,
        note=_get_string_field(entry, "note"),
    )


def _get_string_field(entry: dict[str, Any], key: str) -> str:
    value = entry.get(key)
    return value if isinstance(value, str) else ""


def _get_string_list_field(entry: dict[str, Any], key: str) -> tuple[str, ...]:
    value = entry.get(key)
    return tuple(item for item in value if isinstance(item, str)) if isinstance(value, list) else ()


def _find_field_that_set_state(state: State | None, set_facts: list[str]) -> str:
    return next((name for name in _FACTS_BY_STATE.get(state, ()) if name in set_facts), "") if state else ""
