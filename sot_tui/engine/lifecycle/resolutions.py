"""Finds the one turn in which an agent resolves a conflict of accepted work. No I/O.

The user has asked for that change, so it keeps their acceptance. Any doubt about which turn it is ends the acceptance.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.clock import is_within
from sot_tui.fleet.turns.last_turn import get_turn

if TYPE_CHECKING:
    from sot_tui.base.git.decisions import Resolution
    from sot_tui.fleet.agent_view import AgentView

BEGIN_SECS = 30.0
"""How soon after its prompt was delivered a turn must begin to be that prompt's."""


def follow_resolution(resolution: Resolution, agent: AgentView, now: float) -> Resolution | None:
    """Return a resolution with what has happened since, or None if its agent has had any other turn."""
    began = agent.evidence.session.turn_started
    if resolution.turn_started:
        return resolution if began in {0.0, resolution.turn_started} else None
    queued = next((prompt for prompt in agent.queue.prompts if prompt.id == resolution.prompt_id), None)
    if queued:
        resolution = resolution._replace(sent_at=now if queued.is_sending else 0.0)
    if not began or not get_turn(agent, now).mark.is_after(resolution.asked_after, resolution.asked_at):
        return resolution
    is_its_turn = resolution.sent_at and is_within(began, resolution.sent_at, BEGIN_SECS)
    return resolution._replace(turn_started=began) if is_its_turn else None
