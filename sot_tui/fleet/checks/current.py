"""Decides whether a check is about an agent's latest turn. No I/O."""

from __future__ import annotations

from sot_tui.base.git.check import CheckState
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.base.git.check import WorkCheck
    from sot_tui.fleet.agent_view import AgentView

UNFINISHED = frozenset({State.WORKING, State.BLOCKED, State.ERROR, State.LIMITED, State.INTERRUPTED})


def identify_last_turn(agent: AgentView, now: float) -> float:
    """Return a time that differs for each turn, or 0 if none is known, as after a reboot."""
    if agent.session and agent.session.transcript:
        return max(agent.session.turn_started, agent.session.finished)
    status = agent.status(now)
    return (status.since or 0.0) if status.reported is State.DONE and not agent.session else 0.0


def get_current_check(agent: AgentView, now: float) -> WorkCheck | None:
    """Return the running or finished check of an agent's last turn. None if that turn is unfinished or unchecked."""
    check = agent.check
    if check is None or check.state is CheckState.AFTER_TURN or agent.status(now).reported in UNFINISHED:
        return None
    return check if identify_last_turn(agent, now) in {0.0, check.turn} else None
