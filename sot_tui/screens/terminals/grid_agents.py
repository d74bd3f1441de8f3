"""Chooses the agents for the grid's tiles.

It takes the agents that the user has marked. If fewer than two are marked, it adds those that need the user or are
working, and the selected one. A tile keeps its position until a more important agent needs the space.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.fleet.values import State
from sot_tui.screens.conversation.values import transcript_for_agent

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.screens.window_state import DashboardState, MachineState

MIN_TILES = 2
_ACTIVE = (AgentListSection.NEEDS, AgentListSection.WORKING)


def can_show_agent_as_tile(machine: MachineState, line: AgentListEntry) -> bool:
    """Return whether an agent can get a tile in the grid.

    Its machine must be reachable and its terminal running. An agent without a terminal needs an ongoing conversation.
    """
    if machine.outage:
        return False
    if line.agent.row:
        return not (line.agent.end_reason or line.agent.is_resting)
    return line.state is not State.ENDED and bool(transcript_for_agent(machine.dashboard, line))


def choose_agents_for_tiles(
    dashboard: DashboardState, previous: Sequence[str], capacity: int, selected: str
) -> list[str]:
    """Return the ids of the agents to show in the terminal grid, one for each tile, in order.

    `previous` lists the agents shown now. Those that stay keep their position, and `selected` is preferred.
    """
    lines = (
        line
        for line in dashboard.all_agents.entries.values()
        if can_show_agent_as_tile(dashboard.get_machine(line), line)
    )
    sections = {line.identity: line.sort_key.section for line in lines}
    # The list's order changes with the agents' states, but marked ones should have the same tiles each time.
    wanted = sorted([key for key in sections if key in dashboard.marked][:capacity])
    if len(wanted) < MIN_TILES:
        # The tile under the cursor comes first, then the list's sections in order. Within a section, the agents that
        # have a tile already come first.
        ranked = sorted(
            (key for key in sections if key not in wanted),
            key=lambda key: (not (key == selected and key in previous), sections[key], key not in previous),
        )
        wanted += [key for key in ranked if sections[key] in _ACTIVE or key in previous]
        if len(wanted) < MIN_TILES:
            wanted += [key for key in ranked if key not in wanted]
        elif selected in sections and selected not in wanted:
            wanted.append(selected)
    wanted = wanted[:capacity]
    new = (key for key in wanted if key not in previous)
    # A new agent takes the place of one that has left, so that the others do not move.
    return [*filter(None, [key if key in wanted else next(new, "") for key in previous]), *new]
