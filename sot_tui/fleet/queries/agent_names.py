"""Finds the agent that a name on the command line stands for. No I/O."""

from __future__ import annotations

from sot_tui.base import user_input
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import labels
from sot_tui.fleet.roster import get_roster

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.user_marks import UserMarks
    from sot_tui.fleet.values import Fleet


class UnknownAgentError(RefusedError):
    """No agent has the given name."""


def resolve_agent(fleet: Fleet, marks: UserMarks, query: str, *, first: bool = False) -> AgentView:
    """Return the agent with this name. Raises RefusedError if it is unknown or, unless `first` is set, ambiguous."""
    name = user_input.parse_handle(query)
    if name in fleet.agents:
        return get_roster(fleet).at_address(name)
    matches = find_matching_agents(fleet, marks, name)
    if len(matches) > 1 and not first:
        listed = ", ".join(sorted(labels.display_name(fleet, agent) for agent in matches))
        raise RefusedError(f"several agents are called {name}; give one of these names: {listed}")
    if matches:
        return matches[0]
    if tasks := find_planned_tasks(fleet, name):
        raise RefusedError(f"{tasks[0].label} is a planned task that has not started yet")
    from difflib import get_close_matches  # noqa: PLC0415  (only needed after a typo)

    known = [*fleet.agents, *labels.get_display_names_by_key(fleet).values()]
    suggestion = "".join(f", perhaps @{near} is meant" for near in get_close_matches(name, known, n=1))
    raise UnknownAgentError(f"no agent is called @{name}{suggestion or ' (`sot-tui list` shows them)'}")


def find_planned_tasks(fleet: Fleet, name: str) -> list[AgentView]:
    return [task for task in get_roster(fleet).planned if name in {task.label, labels.display_name(fleet, task)}]


def resolve_agent_or_task(fleet: Fleet, marks: UserMarks, name: str) -> AgentView:
    """Like `resolve_agent`, but it also finds a planned task, and takes `coupons` for `shop/coupons`."""
    matches = find_planned_tasks(fleet, name) or find_matching_agents(fleet, marks, name)
    names = {agent: labels.display_name(fleet, agent) for agent in get_roster(fleet).listed}
    matches = matches or [agent for agent, listed in names.items() if listed.casefold().endswith(f"/{name}".casefold())]
    if len(matches) > 1:
        raise RefusedError(f"{name} could be any of {', '.join(sorted(names[agent] for agent in matches))}")
    return matches[0] if matches else resolve_agent(fleet, marks, name)


def find_matching_agents(fleet: Fleet, marks: UserMarks, name: str) -> list[AgentView]:
    """Return the agents that best match a name typed by the user.

    The name is compared with mail addresses first, then display names, ids, nicknames and projects. Case is ignored
    unless there is an exact match. Raises UsageError if the name could mean several addresses.
    """
    aliases = {agent: _agent_aliases(fleet, agent, marks) for agent in get_roster(fleet)} if name else {}
    for spelled in (name, user_input.parse_handle(name, fleet.agents)):
        if matches := _find_best_matching_agents(aliases, spelled.__eq__):
            return matches
    return _find_best_matching_agents(aliases, lambda alias: alias.casefold() == name.casefold())


def _agent_aliases(fleet: Fleet, agent: AgentView, marks: UserMarks) -> tuple[tuple[str, ...], ...]:
    """Return the names by which a command can refer to an agent, grouped by priority: its mail address comes first."""
    session = agent.session
    return (
        (agent.address, agent.id),
        (labels.display_name(fleet, agent),),
        (agent.workspace_id, session.id if session else ""),
        (labels.get_user_marks(fleet, agent, marks).name,),
        (labels.get_name_before_disambiguation(fleet, agent), agent.label),
    )


def _find_best_matching_agents(
    aliases: Mapping[AgentView, tuple[tuple[str, ...], ...]], is_match: Callable[[str], bool]
) -> list[AgentView]:
    for tier in zip(*aliases.values(), strict=True):
        if matches := [agent for agent, names in zip(aliases, tier, strict=True) if any(map(is_match, names))]:
            return matches
    return []
