"""Decides whether new mail may start an agent's turn now, for the wake and for the other notices alike."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.engine.terminals.places import Places
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.lifecycle.status import decide_agent_phase, explain_why_mail_must_wait
from sot_tui.fleet.lifecycle.waits import NO_PLACE
from sot_tui.fleet.roster import get_roster

if TYPE_CHECKING:
    from sot_tui.engine.core import EngineCore


def admit_mail(core: EngineCore, address: str) -> str:
    """Return why mail may not start a turn of the agent at `address`. If it may, a planned task gets its place."""
    fleet = core.fleet
    now = core.home.clock.now()
    agent = get_roster(fleet).at_address(address)
    reason = explain_why_mail_must_wait(fleet, agent, now)
    if reason or not agent.started or agent.is_resting:
        return reason
    if decide_agent_phase(fleet, agent, now).cause is not Cause.MAIL:
        return ""
    return "" if core.get(Places).claim_place(agent.id) else NO_PLACE
