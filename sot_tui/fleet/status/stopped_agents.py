"""Finds the agents that a usage limit has stopped, grouped by plan, and those whose turn was interrupted. No I/O."""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.usage import UsagePlan
from sot_tui.fleet.values import Fleet, State

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.fleet.agent_view import AgentView


_last_limited: list[tuple[Fleet, int, dict[UsagePlan, list[AgentView]]]] = []


def group_usage_limited_agents_by_plan(fleet: Fleet, now: float) -> Mapping[UsagePlan, list[AgentView]]:
    """Group the agents that are stopped by a usage limit by their subscription plan.

    Only the first of each group is shown as needing the user. The last result is cached, because this is called once
    per agent.
    """
    for cached_fleet, second, plans in _last_limited:
        if cached_fleet is fleet and second == int(now):
            return plans

    def rank(agent: AgentView) -> tuple[bool, bool, float, str]:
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
    table = catalog.find_agent_by_app_name(agent.evidence.report.app) or catalog.DEFAULT
    return UsagePlan(table.key, "", "" if agent.is_local else agent.host or "?")


def list_local_usage_limited_agents(fleet: Fleet, now: float) -> list[AgentView]:
    """Return the local agents that are stopped by a usage limit, across all plans."""
    groups = group_usage_limited_agents_by_plan(fleet, now).values()
    return [agent for group in groups for agent in group if agent.is_local]


def list_local_interrupted_agents(fleet: Fleet, now: float) -> list[AgentView]:
    """Return the local agents whose turn was interrupted, whether or not they have been restarted."""
    agents = (get_roster(fleet).find_in_terminal(row.id) for row in fleet.rows.values() if row.interrupted)
    return [agent for agent in agents if agent and agent.status(now).reported in {State.INTERRUPTED, State.ENDED}]


def list_agents_at_same_usage_limit(fleet: Fleet, agent: AgentView, now: float) -> list[AgentView]:
    """Return the other agents that are stopped by the same usage limit."""
    for group in group_usage_limited_agents_by_plan(fleet, now).values():
        if any(other.id == agent.id for other in group):
            return [other for other in group if other.id != agent.id]
    return []


def is_first_to_hit_usage_limit(fleet: Fleet, agent: AgentView, now: float) -> bool:
    return any(group[0].id == agent.id for group in group_usage_limited_agents_by_plan(fleet, now).values())
