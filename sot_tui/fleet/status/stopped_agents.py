"""Finds the agents that a usage limit has stopped, grouped by plan, and those whose turn was interrupted. No I/O."""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.state import (
    choose_displayed_state,
    collect_agent_state_inputs,
    find_agent,
    find_session,
    get_state_with_source,
    is_local,
    list_agents,
    make_agent_key_for_terminal,
)
from sot_tui.fleet.usage import UsagePlan
from sot_tui.fleet.values import Agent, Fleet, State

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.fleet.evidence import DerivedAgentState


_last_limited: list[tuple[Fleet, int, dict[UsagePlan, list[tuple[Agent, DerivedAgentState]]]]] = []


def group_usage_limited_agents_by_plan(
    fleet: Fleet, now: float
) -> Mapping[UsagePlan, list[tuple[Agent, DerivedAgentState]]]:
    """Group the agents that are stopped by a usage limit by their subscription plan.

    Only the first of each group is shown as needing the user. The last result is cached, because this is called once
    per agent.
    """
    for cached_fleet, second, plans in _last_limited:
        if cached_fleet is fleet and second == int(now):
            return plans
    plans = {}
    stopped = [
        (agent, derived)
        for agent in list_agents(fleet)
        if (derived := get_state_with_source(fleet, agent, now)).state is State.LIMITED
    ]
    for agent, derived in sorted(
        stopped, key=lambda pair: (pair[1].has_usage_limit_reset(now), pair[1].since or 0.0, pair[0].handle)
    ):
        session, table = (
            find_session(fleet, agent),
            catalog.find_agent_by_app_name(collect_agent_state_inputs(fleet, agent).report.app),
        )
        unknown = UsagePlan((table or catalog.DEFAULT).key, "", "" if is_local(fleet, agent) else agent.host or "?")
        if choose_displayed_state(fleet, agent, derived, now) is State.LIMITED:
            plans.setdefault(UsagePlan(session.agent, session.account) if session else unknown, []).append(
                (agent, derived)
            )
    _last_limited[:] = [(fleet, int(now), plans)]
    return plans


def list_local_usage_limited_agents(fleet: Fleet, now: float) -> list[tuple[Agent, DerivedAgentState]]:
    """Return the local agents that are stopped by a usage limit, across all plans."""
    return [
        pair
        for plan, stopped in group_usage_limited_agents_by_plan(fleet, now).items()
        if not plan.host
        for pair in stopped
    ]


def list_local_interrupted_agents(fleet: Fleet, now: float) -> list[tuple[Agent, DerivedAgentState]]:
    """Return the local agents whose turn was interrupted, whether or not they have been restarted."""
    agents = (find_agent(fleet, make_agent_key_for_terminal(row.id)) for row in fleet.rows.values() if row.interrupted)
    verdicts = ((agent, get_state_with_source(fleet, agent, now)) for agent in agents if agent)
    return [(agent, derived) for agent, derived in verdicts if derived.state in {State.INTERRUPTED, State.ENDED}]


def list_agents_at_same_usage_limit(fleet: Fleet, agent: Agent, now: float) -> list[Agent]:
    """Return the other agents that are stopped by the same usage limit."""
    groups = (
        {other.handle: other for other, _ in stopped}
        for stopped in group_usage_limited_agents_by_plan(fleet, now).values()
    )
    return [
        other for group in groups if agent.handle in group for other in group.values() if other.handle != agent.handle
    ]


def is_first_to_hit_usage_limit(fleet: Fleet, agent: Agent, now: float) -> bool:
    return any(
        stopped[0][0].handle == agent.handle for stopped in group_usage_limited_agents_by_plan(fleet, now).values()
    )
