"""Lists which agents work in which folder, and whether they are busy. No I/O."""

from __future__ import annotations

from sot_tui.agents.occupant import Occupant
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.fleet.values import Fleet

_AT_REST = frozenset({State.DONE, State.IDLE, State.ERROR, State.ENDED, State.STALE})


def of(fleet: Fleet, now: float, names: Mapping[str, str]) -> list[Occupant]:
    """Return every agent's folder and activity. Remote agents are included, because they may share the folder."""
    occupants = []
    for agent in rules.lines(fleet):
        row, state = rules.row_of(fleet, agent), rules.state_of(fleet, agent, now)
        in_dialog = state is State.BLOCKED and rules.verdict(fleet, agent, now).fact != "question"
        at_prompt = state is State.SHELL and row is not None and not row.running
        if state is not State.YOU:
            occupants.append(
                Occupant(
                    names.get(agent.handle) or rules.named(agent),
                    row.root if row else agent.root,
                    agent.handle,
                    row.id if row else "",
                    in_turn=state is State.WORKING or in_dialog,
                    at_rest=state in _AT_REST or at_prompt,
                )
            )
    return occupants
