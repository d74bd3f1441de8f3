"""The agent that a word of the command line names, and the folder that it works in."""

from __future__ import annotations

import os

from sot_tui.base import typed_values
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import labels, state as rules
from sot_tui.verbs.shared import fleet_look
from sot_tui.verbs.shared.console import tell

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.fleet.own_marks import Marks
    from sot_tui.fleet.values import Agent, Fleet


def named(home: Home, fleet: Fleet, word: str, *, first: bool = False) -> Agent:
    """Return the agent that a word names; raises Refused. With `first`, the first of several will do."""
    name = typed_values.handle(word)
    if name in fleet.agents:
        return fleet.agents[name]
    found = candidates(home, fleet, name)
    if len(found) > 1 and not first:
        listed = ", ".join(sorted(labels.name_of(fleet, agent) for agent in found))
        raise Refused(f"several agents are called {name}; give one of these names: {listed}")
    if found:
        return found[0]
    from difflib import get_close_matches  # noqa: PLC0415  (only a slip of the keys needs it)

    known = [*fleet.agents, *labels.all_names(fleet).values()]
    close = "".join(f", perhaps @{near} is meant" for near in get_close_matches(name, known, n=1))
    raise Refused(f"the registry lists no @{name}{close}")


def candidates(home: Home, fleet: Fleet, name: str) -> list[Agent]:
    """Return the agents that fit a name best: by address, listed name, id, the user's own name for it, or project.

    Letter case counts only where it decides. Raises Misuse if the name could be several addresses.
    """
    marks = fleet_look.marks(home)
    aliases = {agent: _aliases(fleet, agent, marks) for agent in rules.lines(fleet)} if name else {}
    for spelled in (name, typed_values.handle(name, fleet.agents)):
        if found := _best_matches(aliases, spelled.__eq__):
            return found
    return _best_matches(aliases, lambda alias: alias.casefold() == name.casefold())


def _aliases(fleet: Fleet, agent: Agent, marks: Marks) -> tuple[tuple[str, ...], ...]:
    """Return what an agent may be called, the strongest first."""
    session = rules.session_of(fleet, agent)
    return (
        (agent.handle,),
        (labels.name_of(fleet, agent),),
        (agent.workspace_id, session.id if session else ""),
        (marks.of(labels.identity(fleet, agent)).name,),
        (labels.project_of(fleet, agent), agent.label),
    )


def _best_matches(aliases: Mapping[Agent, tuple[tuple[str, ...], ...]], fits: Callable[[str], bool]) -> list[Agent]:
    for tier in zip(*aliases.values(), strict=True):
        if found := [agent for agent, names in zip(aliases, tier, strict=True) if any(map(fits, names))]:
            return found
    return []


def folder(fleet: Fleet, one: Agent) -> str:
    """Return an agent's folder on this machine, whether it runs or not; raises Refused."""
    if not one.root:
        raise Refused(f"{rules.named(one)} has no folder")
    if not rules.is_here(fleet, one):
        if not os.path.isdir(one.root):
            raise Refused(f"the folder of {rules.named(one)} is on {one.host}; run the command there")
        tell(f"note: {rules.named(one)} runs on {one.host}; this is {one.root} as this machine has it")
    return one.root
