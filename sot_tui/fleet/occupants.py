"""Who is in which folder, and whether they are busy there. Pure."""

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
    """Return everybody but the person. Other machines count too, as they may share the folder."""
    found = []
    for one in rules.lines(fleet):
        row, state = rules.row_of(fleet, one), rules.state_of(fleet, one, now)
        in_dialog = state is State.BLOCKED and rules.verdict(fleet, one, now).fact != "question"
        at_prompt = state is State.SHELL and row is not None and not row.running
        if state is not State.YOU:
            found.append(
                Occupant(
                    names.get(one.handle) or rules.named(one),
                    row.root if row else one.root,
                    one.handle,
                    row.id if row else "",
                    in_turn=state is State.WORKING or in_dialog,
                    at_rest=state in _AT_REST or at_prompt,
                )
            )
    return found
