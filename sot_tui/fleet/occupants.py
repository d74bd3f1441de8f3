"""Lists which agents work in which folder, and whether they are busy. No I/O."""

from __future__ import annotations

from sot_tui.agents.occupant import FolderOccupant
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.fleet.values import Agent, Fleet

_AT_REST = frozenset({State.DONE, State.IDLE, State.ERROR, State.ENDED, State.STALE})


def work_folder(fleet: Fleet, agent: Agent) -> str:
    """Return the checkout that holds an agent's work: a worktree that it has moved into, or else its project.

    An agent that has ended keeps the last worktree that its hooks reported.
    """
    if not rules.is_local(fleet, agent):
        return agent.root
    session, link = rules.find_session(fleet, agent), fleet.links.get(agent.handle)
    entered = session.worktree if session and session.worktree != agent.root else ""
    return entered or (link.worktree if link else "") or agent.root


def list_occupants(fleet: Fleet, now: float, names: Mapping[str, str]) -> list[FolderOccupant]:
    """Return every agent's folder and activity. Remote agents are included, because they may share the folder."""
    occupants = []
    for agent in rules.list_agents(fleet):
        row, state = rules.find_row(fleet, agent), rules.get_state(fleet, agent, now)
        in_dialog = state is State.BLOCKED and rules.get_state_with_source(fleet, agent, now).fact != "question"
        at_prompt = state is State.SHELL and row is not None and not row.running
        folder = work_folder(fleet, agent)
        if state is not State.YOU:
            occupants.append(
                FolderOccupant(
                    names.get(agent.handle) or rules.format_agent_name(agent),
                    folder if row is None or folder != agent.root else row.root,
                    agent.handle,
                    row.id if row else "",
                    in_turn=state is State.WORKING or in_dialog,
                    at_rest=state in _AT_REST or at_prompt,
                )
            )
    return occupants
