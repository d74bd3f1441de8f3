"""Lists which agents work in which folder, and whether they are busy. No I/O."""

from __future__ import annotations

from sot_tui.agents.occupant import AgentOrShellInFolder
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.fleet.values import Fleet

_AT_REST = frozenset({State.DONE, State.IDLE, State.ERROR, State.ENDED, State.STALE})


def list_agent_folders_and_activity(fleet: Fleet, now: float, names: Mapping[str, str]) -> list[AgentOrShellInFolder]:
    """Return every agent's folder and activity. Remote agents are included, because they may share the folder."""
    occupants = []
    for agent in rules.list_agents(fleet):
        row, state = rules.find_terminal(fleet, agent), rules.get_state(fleet, agent, now)
        in_dialog = state is State.BLOCKED and rules.get_state_with_source(fleet, agent, now).fact != "question"
        at_prompt = state is State.SHELL and row is not None and not row.running
        folder = rules.get_agent_work_folder(fleet, agent)
        if state is not State.YOU:
            occupants.append(
                AgentOrShellInFolder(
                    names.get(agent.handle) or rules.format_agent_name(agent),
                    folder if row is None or folder != agent.root else row.root,
                    agent.handle,
                    row.id if row else "",
                    in_turn=state is State.WORKING or in_dialog,
                    at_rest=state in _AT_REST or at_prompt,
                )
            )
    return occupants
