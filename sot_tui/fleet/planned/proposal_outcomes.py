"""Decides when a proposed list has come to rest, and words the one message that its agent gets. No I/O.

The message comes from sot-tui itself, so a task's answer is marked as a quotation, and stays on one line.
"""

from sot_tui.base.text import sanitize_line
from sot_tui.fleet import labels
from sot_tui.fleet.checks.turn_end import get_turn_end
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.lifecycle.status import can_move, decide_agent_phase
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.proposals import Proposal, ProposedTask
lazy from sot_tui.fleet.values.fleet import Fleet

_PAUSES = frozenset({Cause.DIALOG, Cause.LIMIT})
"""These need the user, but the task has more to come."""


def describe_outcome(fleet: Fleet, proposal: Proposal, now: float) -> str | None:
    """Return the message for the proposer, or None if it is not due."""
    if proposal.is_declined:
        return "Your user has declined the list that you proposed. Nothing was started. Do not propose it again."
    if proposal.is_open:
        return None
    agents = {agent.task_id: agent for agent in get_roster(fleet).listed if agent.task or agent.planned_task}
    if not all(_is_at_rest(fleet, agents[task.id], now) for task in proposal.tasks if task.id in agents):
        return None
    outcomes = (f"- {_describe_task(fleet, task, agents.get(task.id), now)}" for task in proposal.tasks)
    advice = "Tell your user, who accepts and merges the work."
    return "\n".join(("The tasks that you proposed have all stopped.", *outcomes, advice))


def _is_at_rest(fleet: Fleet, agent: AgentView, now: float) -> bool:
    if can_move(fleet, agent, now):
        return False
    if agent.planned_task:
        return True
    status = decide_agent_phase(fleet, agent, now)
    return not (status.is_under_way or status.is_being_checked or status.cause in _PAUSES)


def _describe_task(fleet: Fleet, task: ProposedTask, agent: AgentView | None, now: float) -> str:
    if agent is None:
        return f"{task.name} is no longer listed: it has been merged, cancelled or removed"
    name = labels.display_name(fleet, agent)
    outcome = f"{name} {decide_agent_phase(fleet, agent, now).cause.value}"
    answer = sanitize_line(get_turn_end(agent, now).answer)
    if not answer:
        return outcome
    if answer.endswith("…"):
        return f"{outcome}. Its answer begins like this, and `sot-tui show {name}` has the rest:\n  > {answer}"
    return f"{outcome}. It answered:\n  > {answer}"
