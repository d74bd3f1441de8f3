"""Builds a partial snapshot of all agents (a `Fleet`) from the agent registry alone.

The dashboard shows it during startup. Full snapshots start from it and add the other sources.
"""

from __future__ import annotations

from types import MappingProxyType

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import names, registry
from sot_tui.fleet import registry_entry, snoozes
from sot_tui.fleet.values import Agent, Fleet, RegistryReadResult, RegistryReadStatus
from sot_tui.wire import endpoints

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.base.config import Config
    from sot_tui.comm.home import CommHome
    from sot_tui.comm.registry import Registry

REGISTRY_UNREADABLE = "FAILED: the registry could not be read; nothing was listed"
"""The error message for an unreadable registry."""
MISSING_REGISTRY_ADVICE = "nothing is to be done by hand: the next join makes it anew"
"""The advice for a missing registry."""
UNREADABLE_REGISTRY_ADVICE = "fixed by hand: move {path} aside; the next comm command creates an empty one"
"""The protocol's advice for a registry that stays unreadable. It is never repaired automatically."""


class ParsedRegistryAgents(NamedTuple):
    """The agents parsed from the registry, with each entry's raw text for detecting changes."""

    agents: Mapping[str, Agent] = MappingProxyType({})
    """Keyed and sorted by handle."""
    texts: Mapping[str, str] = MappingProxyType({})


_NO_AGENTS = ParsedRegistryAgents()


def parse_registry_agents(snapshot: Registry, previous: ParsedRegistryAgents = _NO_AGENTS) -> ParsedRegistryAgents:
    """Parse the registry's entries into agents. An entry that is unchanged since `previous` is not parsed again."""
    texts, previous_texts = snapshot.get_raw_json_of_unparsed_entries(), previous.texts
    agents = {
        handle: previous.agents[handle]
        if handle in texts and previous_texts.get(handle) == texts[handle]
        else registry_entry.parse_agent(handle, snapshot.entries_by_handle[handle])
        for handle in sorted(snapshot.entries_by_handle)
    }
    return ParsedRegistryAgents(MappingProxyType(agents), texts)


def get_user_mail_address(host: str, settings: Config) -> str:
    """Return the user's own mail address (handle) on this machine, or "" if the configured one is invalid."""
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
        agents=parse_registry_agents(snapshot).agents,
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
    except (SotError, OSError):
        return None
    others = {handle: agent for handle, agent in initial.agents.items() if handle != initial.operator}  # not joined yet
    return initial._replace(
        operator="", agents=MappingProxyType(others), aside=snoozes.read_snoozes(home, environ).by_handle
    )
