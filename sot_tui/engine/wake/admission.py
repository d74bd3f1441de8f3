"""Decides whether new mail may start an agent's turn now, whether its notice is typed or goes by a channel."""

from sot_tui.agents import catalog
from sot_tui.agents.report import WORKING
from sot_tui.engine.planned.places import Places
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.lifecycle.status import decide_agent_phase, explain_why_mail_must_wait
from sot_tui.fleet.lifecycle.waits import NO_PLACE
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.terminals import LOADING, is_loading_conversation
from sot_tui.wake import policy
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView


def admit_mail(core: EngineCore, address: str) -> str:
    """Return why mail may not start a turn of the agent at `address`. If it may, a planned task gets its place."""
    fleet = core.fleet
    now = core.home.clock.now()
    agent = get_roster(fleet).at_address(address)
    reason = explain_why_mail_must_wait(fleet, agent, now) or _explain_why_typing_must_wait(agent, now)
    if reason or not agent.task or agent.is_resting:
        return reason
    if decide_agent_phase(fleet, agent, now).cause is not Cause.MAIL:
        return ""
    return "" if core.get(Places).claim_place(agent.id) else NO_PLACE


def _explain_why_typing_must_wait(agent: AgentView, now: float) -> str:
    """Return what the wake cannot see on the screen of an agent that has no hooks to tell it."""
    if not (agent.row and agent.row.is_woken) or catalog.get_agent_definition(agent.kind).has_protocol_screen:
        return ""
    if is_loading_conversation(agent.row, agent.session, now):
        return LOADING
    if agent.is_setting_up or agent.evidence.best_status_report.state == WORKING:
        return policy.WORKING
    return ""
