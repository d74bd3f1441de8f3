"""Resolves an agent name from the command line to the agent and its working folder."""

from __future__ import annotations

import os

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import state as rules
from sot_tui.fleet.queries import agent_names
from sot_tui.fleet.state import work_folder
from sot_tui.verbs.shared import fleet_snapshot
from sot_tui.verbs.shared.console import print_stderr

if TYPE_CHECKING:
    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.values import Agent, Fleet


def resolve_agent(home: CommHome, fleet: Fleet, query: str, *, first: bool = False) -> Agent:
    """Return the agent with this name. Raises RefusedError if it is unknown or, unless `first` is set, ambiguous."""
    return agent_names.resolve_agent(fleet, fleet_snapshot.read_user_marks(home), query, first=first)


def find_matching_agents(home: CommHome, fleet: Fleet, name: str) -> list[Agent]:
    """Return the agents that best match a name. Names that the user has given to agents match too."""
    return agent_names.find_matching_agents(fleet, fleet_snapshot.read_user_marks(home), name)


def local_folder(fleet: Fleet, agent: Agent) -> str:
    """Return the agent's folder, even if it is not running. Raises RefusedError if this machine does not have it."""
    if not agent.root:
        raise RefusedError(f"{rules.format_agent_name(agent)} has no folder")
    if not rules.is_local(fleet, agent):
        if not os.path.isdir(agent.root):
            raise RefusedError(
                f"the folder of {rules.format_agent_name(agent)} is on {agent.host}; run the command there"
            )
        print_stderr(
            f"note: {rules.format_agent_name(agent)} runs on {agent.host}; this is {agent.root} as this machine has it"
        )
    return work_folder(fleet, agent)
