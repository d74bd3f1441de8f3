"""Builds a fleet from the registry alone. Every scan starts with it, and the dashboard shows it during startup."""

from __future__ import annotations

from types import MappingProxyType

from sot_tui.base.errors import Refused, SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.comm import names, registry
from sot_tui.fleet import registry_entry, set_aside
from sot_tui.fleet.values import Agent, Fleet, Reading, RegistryState
from sot_tui.wire import endpoints

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.base.config import Config
    from sot_tui.comm.home import Home
    from sot_tui.comm.registry import Registry


class Named(NamedTuple):
    """The agents parsed from the registry, with each entry's raw text for detecting changes."""

    agents: Mapping[str, Agent] = MappingProxyType({})
    """Keyed and sorted by handle."""
    texts: Mapping[str, str] = MappingProxyType({})


_NOBODY = Named()


def agents_in(snapshot: Registry, previous: Named = _NOBODY) -> Named:
    """Parse the registry's entries into agents, reusing those whose text is unchanged since `previous`."""
    texts, previous_texts = snapshot.as_read(), previous.texts
    agents = {
        handle: previous.agents[handle]
        if handle in texts and previous_texts.get(handle) == texts[handle]
        else registry_entry.agent(handle, snapshot.agents[handle])
        for handle in sorted(snapshot.agents)
    }
    return Named(MappingProxyType(agents), texts)


def operator(host: str, settings: Config) -> str:
    """Return the user's own handle on this machine, or "" if the configured one is invalid."""
    try:
        return names.operator_handle(host, settings.of("operator"))
    except Refused:
        return ""


def fleet(home: Home, environ: Mapping[str, str], settings: Config, snapshot: Registry) -> Fleet:
    """Build a fleet from the registry.

    Raises Misuse for an invalid environment variable, and Refused if the machine has no host name.
    """
    host = names.declared_host(environ, home.procs)
    return Fleet(
        home=home.path,
        host=host,
        operator=operator(host, settings),
        agents=agents_in(snapshot).agents,
        registry=RegistryState(Reading.PRESENT, home.clock.now(), version=snapshot.version),
        live_secs=registry.live_secs(),
        doubt_secs=settings.seconds("doubt_secs"),
    )


def before_engine(home: Home, environ: Mapping[str, str], settings: Config) -> Fleet | None:
    """Build the fleet to show while the engine starts.

    Returns None if an engine is already running, or on any error, which the engine will report.
    """
    try:
        if endpoints.of_running_engine(home, environ):
            return None
        snapshot = registry.read(home)
        if isinstance(snapshot, registry.Unread):
            return None
        initial = fleet(home, environ, settings, snapshot)
    except (SotError, OSError):
        return None
    others = {handle: agent for handle, agent in initial.agents.items() if handle != initial.operator}  # not joined yet
    return initial._replace(operator="", agents=MappingProxyType(others), aside=set_aside.read(home, environ).by_handle)
