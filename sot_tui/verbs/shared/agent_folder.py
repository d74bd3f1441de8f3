"""The agent that a word of the command line names, and the folder that it works in."""

from __future__ import annotations

import os

from sot_tui.base import typed_values
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import state as rules
from sot_tui.verbs.shared.console import tell

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.fleet.values import Agent, Fleet


def named(fleet: Fleet, word: str, *, first: bool = False) -> Agent:
    """Return the agent with this handle, listed name, row id or session id (`first`: of several); raises Refused."""
    name = typed_values.handle(word, [*fleet.agents, *map(rules.called, rules.lines(fleet))])
    if name in fleet.agents:
        return fleet.agents[name]
    found = {}
    for one in rules.lines(fleet) if name else ():
        session = rules.session_of(fleet, one)
        if name in {one.label, one.workspace_id, session and session.id}:
            found[one.workspace_id or (session.id if session else one.handle)] = one
    if not first and len({one.root for one in found.values()}) > 1:
        raise Refused(f"several agents are called {name}; give one of their ids: {', '.join(found)}")
    if found:
        return next(iter(found.values()))
    from difflib import get_close_matches  # noqa: PLC0415  (only a slip of the keys needs it)

    close = "".join(f", perhaps @{near} is meant" for near in get_close_matches(name, fleet.agents, n=1))
    raise Refused(f"the registry lists no @{name}{close}")


def as_listed(home: Home, fleet: Fleet, word: str) -> Agent:
    """Return the one agent that the dashboard shows under a name, or else what `named` finds; raises Refused."""
    from sot_tui.fleet import glance, own_marks  # noqa: PLC0415  (only this needs the user's own names)

    name, marks = word.strip().removeprefix("@"), own_marks.MarksFile(home, os.environ).read()
    lines = glance.at(fleet, marks, home.clock.now()).lines.values()
    matches = [line.one for line in lines if line.name == name and name not in fleet.agents]
    matches = matches or [line.one for line in lines if line.one.label == name and name not in fleet.agents]
    if len(matches) > 1:
        raise Refused(f"several agents are called {name}; give the address or the ID of one (sot-tui list --json)")
    return matches[0] if matches else named(fleet, word)


def folder(fleet: Fleet, one: Agent) -> str:
    """Return an agent's folder on this machine, whether it runs or not; raises Refused."""
    if not one.root:
        raise Refused(f"{rules.named(one)} has no folder")
    if not rules.is_here(fleet, one):
        if not os.path.isdir(one.root):
            raise Refused(f"the folder of {rules.named(one)} is on {one.host}; run the command there")
        tell(f"note: {rules.named(one)} runs on {one.host}; this is {one.root} as this machine has it")
    return one.root
