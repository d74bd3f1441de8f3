"""Finds the agents that a usage limit or an expired login has stopped, and those whose turn was cut off. No I/O."""

from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.usage import UsagePlan
from sot_tui.fleet.values.states import State
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_last_limited: list[tuple[Fleet, int, dict[UsagePlan, list[AgentView]]]] = []
"""The last result, with its fleet and second. It also depends on the time, which `cache_last_result` cannot express."""


def group_usage_limited_agents_by_plan(fleet: Fleet, now: float) -> Mapping[UsagePlan, list[AgentView]]:
    """Group the agents that are stopped by a usage limit by their subscription plan.

    Only the first of each group is shown as needing the user. The last result is cached, because this is called once
    per agent.
    """
    for cached_fleet, second, plans in _last_limited:
        if cached_fleet is fleet and second == int(now):
            return plans

    def rank(agent: AgentView) -> tuple[bool, bool, float, str]:
        """Put first the agent that stands for the limit: one without a queued "continue", still limited, and oldest."""
        status = agent.status(now)
        return bool(agent.queue.continuation), status.has_usage_limit_reset(now), status.since or 0.0, agent.mention

    plans = {}
    for agent in sorted((agent for agent in get_roster(fleet) if agent.status(now).state is State.LIMITED), key=rank):
        plans.setdefault(find_usage_plan(agent), []).append(agent)
    _last_limited[:] = [(fleet, int(now), plans)]
    return plans


def find_usage_plan(agent: AgentView) -> UsagePlan:
    if agent.session:
        return UsagePlan(agent.session.agent, agent.session.account)
    definition = catalog.find_agent_by_app_name(agent.evidence.report.app) or catalog.DEFAULT
    if agent.is_local:
        return UsagePlan(definition.key)
    return UsagePlan(definition.key, host=agent.host or "?")  # an empty host would mean this machine


def list_local_usage_limited_agents(fleet: Fleet, now: float) -> list[AgentView]:
    """Return the local agents that are stopped by a usage limit, across all plans."""
    groups = group_usage_limited_agents_by_plan(fleet, now).values()
    return [agent for group in groups for agent in group if agent.is_local]


def list_local_interrupted_agents(fleet: Fleet, now: float) -> list[AgentView]:
    """Return the local agents whose turn was interrupted, whether or not they have been restarted."""
    agents = (get_roster(fleet).find_in_terminal(row.id) for row in fleet.rows.values() if row.interrupted_at)
    return [agent for agent in agents if agent and agent.status(now).reported in {State.INTERRUPTED, State.ENDED}]


def list_local_logged_out_agents(fleet: Fleet, now: float) -> list[AgentView]:
    """Return the local agents whose login was refused, in the order in which that happened."""
    agents = (agent for agent in get_roster(fleet) if agent.is_local and agent.status(now).is_logged_out)
    return sorted(agents, key=lambda agent: (agent.status(now).since or 0.0, agent.id))


def list_agents_with_same_expired_login(fleet: Fleet, agent: AgentView, now: float) -> list[AgentView]:
    """Return a logged-out agent together with the others of its account. The first reports the need for all."""
    if not agent.is_local:
        return [agent]
    account = find_usage_plan(agent)
    return [other for other in list_local_logged_out_agents(fleet, now) if find_usage_plan(other) == account]


def list_agents_at_same_usage_limit(fleet: Fleet, agent: AgentView, now: float) -> list[AgentView]:
    """Return the other agents that are stopped by the same usage limit."""
    for group in group_usage_limited_agents_by_plan(fleet, now).values():
        if any(other.id == agent.id for other in group):
            return [other for other in group if other.id != agent.id]
    return []


def is_first_to_hit_usage_limit(fleet: Fleet, agent: AgentView, now: float) -> bool:
    return any(group[0].id == agent.id for group in group_usage_limited_agents_by_plan(fleet, now).values())
