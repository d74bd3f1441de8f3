"""The fleet as far as the registry alone tells it: where every look begins, and what a starting dashboard shows."""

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
    """The agents that a registry names, and the text of the entry that each was made of."""

    agents: Mapping[str, Agent] = MappingProxyType({})
    """By handle, in the order of their handles."""
    texts: Mapping[str, str] = MappingProxyType({})


_NOBODY = Named()


def agents_in(book: Registry, before: Named = _NOBODY) -> Named:
    """Return the agents that a registry names; an entry that stands as it stood `before` is not taken apart again."""
    texts, known = book.as_read(), before.texts
    agents = {
        handle: before.agents[handle]
        if handle in texts and known.get(handle) == texts[handle]
        else registry_entry.agent(handle, book.agents[handle])
        for handle in sorted(book.agents)
    }
    return Named(MappingProxyType(agents), texts)


def operator(host: str, settings: Config) -> str:
    """Return the person's own handle on this box; empty when the settings name something that is no handle."""
    try:
        return names.operator_handle(host, settings.of("operator"))
    except Refused:
        return ""


def fleet(home: Home, environ: Mapping[str, str], settings: Config, book: Registry) -> Fleet:
    """Return the fleet of a registry; raises Misuse for a variable that makes no sense, Refused without a host name."""
    host = names.declared_host(environ, home.procs)
    return Fleet(
        home=home.path,
        host=host,
        operator=operator(host, settings),
        agents=agents_in(book).agents,
        registry=RegistryState(Reading.PRESENT, home.clock.now(), version=book.version),
        live_secs=registry.live_secs(),
        doubt_secs=settings.seconds("doubt_secs"),
    )


def before_engine(home: Home, environ: Mapping[str, str], settings: Config) -> Fleet | None:
    """Return what a new engine would show first; None where one runs and knows more, or has a fault to tell."""
    try:
        if endpoints.of_running_engine(home, environ):
            return None
        book = registry.read(home)
        if isinstance(book, registry.Unread):
            return None
        found = fleet(home, environ, settings, book)
    except (SotError, OSError):
        return None
    others = {handle: one for handle, one in found.agents.items() if handle != found.operator}  # who has not joined yet
    return found._replace(operator="", agents=MappingProxyType(others), aside=set_aside.read(home, environ).by_handle)
