"""Lists the accounts and agents that can take over an agent's work, with each plan's usage."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet import usage
from sot_tui.fleet.status.stopped_agents import list_agents_at_same_usage_limit
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import WindowState


class Target(NamedTuple):
    """What can take over an agent's work: another account, or else another agent or a fresh conversation."""

    label: str
    note: str
    account: str = ""
    moves_all: bool = False
    """The other agents that the same limit has stopped move too."""
    successor: str = ""
    is_current: bool = False


def list_targets(
    machine: WindowState, line: AgentListEntry, accounts: Sequence[str], successors: Sequence[str]
) -> list[Target]:
    """Return the choices. The first of `accounts` is the default, and counts as current if that is unknown."""
    agent, now = line.agent, machine.now()
    plans = usage.find_highest_usage_window_per_plan(machine.fleet, now)

    def name_account(folder: str) -> str:
        return os.path.basename(folder) or "".join(accounts[:1])

    def describe_usage(kind: str, account: str) -> str:
        own = (plan for plan in plans if plan.agent == kind and name_account(plan.account) == account)
        return next((usage.format_rate_limit_usage(plans[plan], now) for plan in own), "usage not known")

    current = name_account(agent.session.account if agent.session else "")
    count = 1 + sum(other.row is not None for other in list_agents_at_same_usage_limit(machine.fleet, agent, now))
    targets = []
    for name in accounts:
        label = f"Account {name}" + " (now)" * (name == current and agent.session is not None)
        targets.append(Target(label, describe_usage(catalog.DEFAULT.key, name), name, is_current=name == current))
        if count > 1 and name != current:
            targets.append(Target(label, f"for all {count} agents at this limit", name, moves_all=True))
    for key in sorted(successors, key=lambda key: key == agent.kind):
        fresh = "a fresh conversation" + ", same limit" * (line.state is State.LIMITED)
        note = fresh if key == agent.kind else describe_usage(key, name_account(""))
        targets.append(Target(catalog.get_agent_definition(key).name, note, successor=key))
    return targets
