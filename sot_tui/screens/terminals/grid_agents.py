"""Chooses the agents for the grid's tiles.

Two or more marked agents have it to themselves. Otherwise the agents that had a tile keep it, and free tiles go to the
selected agent and to those that need the user or are working.
"""

from collections.abc import Sequence

from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.fleet.values.states import State
from sot_tui.screens.conversation.values import transcript_for_agent
from sot_tui.screens.terminals.grid_layout import MIN_TILES
lazy from sot_tui.screens.window_state import DashboardState, MachineState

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


def _list_candidates(dashboard: DashboardState) -> dict[str, AgentListSection]:
    """Return the section of each agent that can get a tile, in the list's order."""
    lines = dashboard.all_agents.entries.values()
    return {
        line.identity: line.sort_key.section
        for line in lines
        if can_show_agent_as_tile(dashboard.get_machine(line), line)
    }


def choose_agents_for_tiles(
    dashboard: DashboardState, previous: Sequence[str], capacity: int, selected: str
) -> list[str]:
    """Return the ids of the agents to show in the terminal grid, one for each tile, in order.

    `previous` lists the agents that were shown last. Those that stay keep their position.
    """
    sections = _list_candidates(dashboard)
    # The list's order changes with the agents' states, but marked ones should have the same tiles each time.
    wanted = sorted([key for key in sections if key in dashboard.marked][:capacity])
    if len(wanted) < MIN_TILES:
        others = [key for key in sections if key not in wanted]
        others.sort(key=lambda key: (key not in previous, key != selected))
        wanted += [key for key in others if key in previous or key == selected or sections[key] in _ACTIVE]
        if len(wanted) < MIN_TILES:
            wanted += [key for key in others if key not in wanted]
        wanted = wanted[:capacity]
        wanted.sort(key=list(sections).index)
    new = (key for key in wanted if key not in previous)
    # A new agent takes the place of one that has left, so that the others do not move.
    kept = [key if key in wanted else next(new, "") for key in previous]
    return [*filter(None, kept), *new]


def count_candidates(dashboard: DashboardState) -> int:
    """Return how many agents could be shown as a tile."""
    return len(_list_candidates(dashboard))


def list_agents_left_out(dashboard: DashboardState, shown: Sequence[str], selected: str) -> list[str]:
    """Return the agents that the user would expect in the grid, but that have no tile."""
    if dashboard.marked:
        return [key for key in dashboard.marked if key not in shown]
    expected = (key for key, section in _list_candidates(dashboard).items() if section in _ACTIVE or key == selected)
    return [key for key in expected if key not in shown]
