"""Builds a partial snapshot of all agents (a `Fleet`) from the agent registry alone.

The dashboard shows it during startup. Full snapshots start from it and add the other sources.
"""

from collections.abc import Mapping
from typing import Any

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.records import Record
from sot_tui.client import endpoints
from sot_tui.comm import facts, names, registry
from sot_tui.comm.registry import Registry
from sot_tui.fleet import snoozes
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry, RegistryReadResult, RegistryReadStatus
from sot_tui.fleet.values.states import State
lazy from sot_tui.base.config import Config
lazy from sot_tui.comm.home import CommHome

REGISTRY_UNREADABLE = "FAILED: the registry could not be read; nothing was listed"
"""The error message for an unreadable registry."""
MISSING_REGISTRY_ADVICE = "nothing is to be done by hand: the next join makes it anew"
"""The advice for a missing registry."""
UNREADABLE_REGISTRY_ADVICE = "fixed by hand: move {path} aside; the next comm command creates an empty one"
"""The protocol's advice for a registry that stays unreadable. It is never repaired automatically."""
_STATES_BY_NAME = {
    state.value: state for state in (State.BLOCKED, State.DONE, State.WORKING, State.WAITING, State.IDLE)
}
_FACTS_BY_STATE = {
    State.BLOCKED: ("dialog", "question"),
    State.WORKING: ("floor",),
    State.WAITING: ("waiting",),
    State.DONE: ("done",),
}


class ParsedRegistryAgents(Record):
    """The agents parsed from the registry, with each entry's raw text for detecting changes."""

    agents: Mapping[str, RegistryEntry] = frozendict()
    """Keyed and sorted by handle."""
    texts: Mapping[str, str] = frozendict()


_NO_AGENTS = ParsedRegistryAgents()


def parse_registry_agents(snapshot: Registry, previous: ParsedRegistryAgents = _NO_AGENTS) -> ParsedRegistryAgents:
    """Parse the registry's entries into agents. An entry that is unchanged since `previous` is not parsed again."""
    texts = snapshot.get_raw_json_of_unparsed_entries()
    previous_texts = previous.texts
    agents = {
        handle: previous.agents[handle]
        if handle in texts and previous_texts.get(handle) == texts[handle]
        else parse_agent(handle, snapshot.entries_by_handle[handle])
        for handle in sorted(snapshot.entries_by_handle)
    }
    return ParsedRegistryAgents(frozendict(agents), texts)


def get_user_mail_address(host: str, settings: Config) -> str:
    """Return the user's own mail address on this machine, or "" if the configured one is invalid."""
    try:
        return names.resolve_users_own_handle(host, settings.get_str("operator"))
    except RefusedError:
        return ""


def build_fleet_from_registry(
    home: CommHome, environ: Mapping[str, str], settings: Config, snapshot: Registry
) -> Fleet:
    """Build a snapshot of all agents from the agent registry.

    Raises UsageError for an invalid environment variable, and RefusedError if the machine has no host name.
    """
    host = names.get_configured_host_name(environ, home.procs)
    return Fleet(
        home=home.path,
        host=host,
        operator=get_user_mail_address(host, settings),
        registry_entries=parse_registry_agents(snapshot).agents,
        registry=RegistryReadResult(RegistryReadStatus.PRESENT, home.clock.now(), version=snapshot.protocol_version),
        live_secs=registry.read_agent_liveness_timeout(),
        doubt_secs=settings.get_seconds("doubt_secs"),
        address_host=names.get_case_preserved_host_name(environ, home.procs),
    )


def build_startup_agent_snapshot(home: CommHome, environ: Mapping[str, str], settings: Config) -> Fleet | None:
    """Build the snapshot of all agents that the dashboard shows while the engine starts.

    Returns None if an engine is already running, or on any error, which the engine will report.
    """
    try:
        if endpoints.find_running_engine(home, environ):
            return None
        snapshot = registry.read_registry(home)
        if isinstance(snapshot, registry.RegistryReadFailed):
            return None
        initial = build_fleet_from_registry(home, environ, settings, snapshot)
    except SotError, OSError:
        return None
    # The user has not joined yet.
    others = {handle: agent for handle, agent in initial.registry_entries.items() if handle != initial.operator}
    return initial.replace(
        operator="", registry_entries=frozendict(others), snoozes=snoozes.read_snoozes(home, environ).by_handle
    )


def parse_agent(handle: str, entry: object) -> RegistryEntry:
    """Parse a registry entry. Fields of the wrong type are treated as missing."""
    if not isinstance(entry, dict):
        return RegistryEntry(handle, is_malformed=True)
    recorded = _STATES_BY_NAME.get(_get_string_field(entry, "state"))
    set_facts = [
        name for name in facts.FACTS if name != "note" and entry.get(name) is not None and entry[name] is not False
    ]
    summary = _get_string_field(entry, "summary")
    if recorded is None and (set_facts or entry.get("status_at") == ""):
        # The reference implementation shows an entry with an empty `status_at` as idle.
        derived = facts.derive_work_state(entry)
        recorded = _STATES_BY_NAME[derived.state]
        summary = derived.summary
    return RegistryEntry(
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
        turn_started_by=_get_string_field(entry, "floor"),
        is_done="done" in set_facts,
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
    if state is None:
        return ""
    return next((name for name in _FACTS_BY_STATE.get(state, ()) if name in set_facts), "")
