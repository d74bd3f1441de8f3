"""Which tasks wait for a place to read their mail. They compete for places with the tasks that have not started."""

from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.lifecycle.waits import NO_PLACE
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import find_usage_plan
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet


def list_tasks_to_resume(fleet: Fleet, now: float) -> list[AgentView]:
    """Return the resting tasks that wait for a place to read their mail, longest wait first."""
    due = []
    for agent in get_roster(fleet):
        status = get_task_status(fleet, agent, now) if agent.is_resting and agent.mail.unread else None
        if status and status.cause is Cause.MAIL and not readiness.find_limit_reset(fleet, find_usage_plan(agent), now):
            due.append(agent)
    return sorted(due, key=lambda agent: agent.mail.oldest)


def count_tasks_awaiting_place(fleet: Fleet, now: float) -> int:
    """Count the tasks that wait for a place to read their mail, whether their agents rest or still run."""
    return len(list_tasks_to_resume(fleet, now)) + sum(
        hold.reason == NO_PLACE for hold in fleet.mail_notice_failures.values()
    )
