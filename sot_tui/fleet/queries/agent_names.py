"""Finds the agent that a name on the command line stands for. No I/O."""

from collections.abc import Callable, Mapping
lazy from difflib import get_close_matches

from sot_tui.base import user_input
from sot_tui.base.errors import RefusedError
from sot_tui.fleet import labels
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.user_marks import UserMarks
lazy from sot_tui.fleet.values.fleet import Fleet


class UnknownAgentError(RefusedError):
    """No agent has the given name."""


class TaskNotStartedError(RefusedError):
    """The name is that of a planned task, which has no agent yet."""

    def __init__(self, task: PlannedTask) -> None:
        super().__init__(f"{task.listed_as} is a planned task that has not started yet")
        self.task = task


def resolve_agent(fleet: Fleet, marks: UserMarks, query: str, *, first: bool = False) -> AgentView:
    """Return the agent with this name. Raises RefusedError if it is unknown or, unless `first` is set, ambiguous."""
    agent = resolve_agent_or_task(fleet, marks, query, first=first)
    if agent.planned_task:
        raise TaskNotStartedError(agent.planned_task)
    return agent


def resolve_agent_or_task(fleet: Fleet, marks: UserMarks, query: str, *, first: bool = False) -> AgentView:
    """Like `resolve_agent`, but it also returns a planned task."""
    name = user_input.parse_handle(query)
    if name in fleet.registry_entries:
        return get_roster(fleet).at_address(name)
    matches = find_matching_agents(fleet, marks, name)
    if len(matches) > 1 and not first:
        listed = ", ".join(sorted(labels.display_name(fleet, agent) for agent in matches))
        raise RefusedError(f"several agents are called {name}; give one of these names: {listed}")
    if matches:
        return matches[0]
    known = [*fleet.registry_entries, *labels.get_display_names_by_key(fleet).values()]
    similar = get_close_matches(name, known, n=1)
    hint = f", perhaps @{similar[0]} is meant" if similar else " (`sot-tui list` shows them)"
    raise UnknownAgentError(f"no agent is called @{name}{hint}")


def find_matching_agents(fleet: Fleet, marks: UserMarks, name: str) -> list[AgentView]:
    """Return the agents and planned tasks that best match a name typed by the user.

    The name is compared with mail addresses first, then display names, ids, nicknames, projects, worktrees and titles.
    Case is ignored unless there is an exact match. Raises UsageError if the name could mean several addresses.
    """
    aliases = {agent: _agent_aliases(fleet, agent, marks) for agent in get_roster(fleet).listed} if name else {}
    for spelled in (name, user_input.parse_handle(name, fleet.registry_entries)):
        matches = _find_best_matching_agents(aliases, spelled.__eq__)
        if matches:
            return matches
    return _find_best_matching_agents(aliases, lambda alias: alias.casefold() == name.casefold())


def _agent_aliases(fleet: Fleet, agent: AgentView, marks: UserMarks) -> tuple[tuple[str, ...], ...]:
    """Return the names by which a command can refer to an agent, grouped by priority: its mail address comes first."""
    session = agent.session
    label = labels.build_agent_label(fleet, agent)
    plain_name = labels.get_name_before_disambiguation(fleet, agent)
    is_side_shell = agent.row is not None and bool(agent.row.beside)
    return (
        (agent.address, agent.id),
        (label.name,),
        (agent.workspace_id, session.id if session else ""),
        (labels.get_user_marks(fleet, agent, marks).name,),
        (plain_name, agent.label),
        () if is_side_shell else (plain_name.partition("/")[2],),  # `coupons` for `shop/coupons`
        (label.title,),
    )


def _find_best_matching_agents(
    aliases: Mapping[AgentView, tuple[tuple[str, ...], ...]], is_match: Callable[[str], bool]
) -> list[AgentView]:
    # Each tier holds every agent's names of one priority.
    for tier in zip(*aliases.values(), strict=True):
        matches = [agent for agent, names in zip(aliases, tier, strict=True) if any(map(is_match, names))]
        if matches:
            return matches
    return []
