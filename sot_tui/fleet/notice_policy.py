"""By which way an idle session is told of its mail: the one policy, for the engine and for `explain`. Pure.

The contract's typed line is the way for the rows that it types into. A door is for everybody else, and for such a row
once its prompt has not been free for a minute.
"""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.agents.report import ERROR, IDLE
from sot_tui.agents.sessions.session import BY_BELL, BY_QUEUE, BY_SERVER, INTERRUPTED
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import state as rules

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.values import Agent, Fleet

HELD_BACK_SECS = 60.0

_WORDS = {BY_BELL: "its bell", BY_SERVER: "its server", BY_QUEUE: "codex queue"}


def is_typed(fleet: Fleet, one: Agent) -> bool:
    """Tell whether the typed line comes first."""
    row = rules.row_of(fleet, one)
    return catalog.table_of(row.agent).woken if row else False


def reachable(fleet: Fleet) -> dict[str, Session]:
    """Return the sessions with a handle and an open door, by their handles."""
    found = ((one, rules.session_of(fleet, one)) for one in (fleet.agents.values() if fleet.sessions else ()))
    return {one.handle: session for one, session in found if session and session.door}


def is_at_rest(session: Session, *, in_turn: bool) -> bool:
    """Tell whether a notice may begin a turn: the main turn has ended by itself, in sight, and no dialog is open.

    `in_turn` is the mark beside its bell. Claude Code's file says `busy` for its sub-agents too, so the mark decides.
    """
    said = session.report
    is_over = said.state in {IDLE, ERROR} or catalog.table_of(session.agent).woken
    return is_over and not in_turn and not said.asks and said.kind != INTERRUPTED and not session.maybe_left


def way(fleet: Fleet, one: Agent) -> str:
    """Say how a line is told of mail; empty where nothing is known of its session."""
    session, row = rules.session_of(fleet, one), rules.row_of(fleet, one)
    door = _WORDS.get(session.door, "") if session else ""
    if is_typed(fleet, one):
        return f"a typed line; {door} when its prompt has not been free for a minute" if door else "a typed line"
    if door:
        return f"{door}, once its turn is over; after an Esc, not before your next prompt"
    agent = session.agent if session else row.agent if row else ""
    return "its hooks, in its next turn; no door is open while it is idle" if agent in catalog.HOOKED else ""
