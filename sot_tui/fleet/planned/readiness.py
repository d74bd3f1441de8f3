"""What the fleet says about start conditions: who takes a place, and which account is at its limit.

A "place" is one of the `max_working` slots for agents that work at the same time.
"""

from sot_tui.agents.report import WORKING
from sot_tui.agents.sessions.session import BY_SERVER
from sot_tui.base.clock import is_within
from sot_tui.fleet.checks.current import has_local_work
from sot_tui.fleet.evidence import NO_REASON, SETTLE_SECS
from sot_tui.fleet.lifecycle.facts import find_activity
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.planned.conditions import IN_TURN
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import group_usage_limited_agents_by_plan
from sot_tui.fleet.usage import UsagePlan, find_highest_usage_window_per_plan
from sot_tui.fleet.values.requests import NON_BLOCKING
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

UNKNOWN_RESET = float("inf")
_APPROVAL_SECS = 10.0
"""How long a dialog may be one that we approve ourselves. Its server tells us what it asks only a moment later."""
_SOON_SECS = 900.0
"""A limited agent takes its place again this long before the reset, so that the place is free by then."""


def is_at_work(agent: AgentView, now: float) -> bool:
    """Return whether an agent's turn or set-up runs at this moment."""
    status = agent.status(now)
    if status.state is State.BLOCKED and status.source in NON_BLOCKING:  # such a question does not end its turn
        return agent.evidence.best_status_report.state == WORKING
    return status.state is State.WORKING or agent.is_setting_up


def _goes_on_although_blocked(agent: AgentView, now: float) -> bool:
    """Return whether an agent that is shown as blocked still works, or will in a moment without the user."""
    status = agent.status(now)
    if status.source in NON_BLOCKING:
        return is_at_work(agent, now)
    # An agent with a server shows a dialog for each of its task's message commands, until we have approved it.
    is_approved_by_us = agent.task is not None and agent.evidence.session.channel == BY_SERVER
    return is_approved_by_us and is_within(now, status.since, _APPROVAL_SECS)


def takes_a_place(fleet: Fleet, agent: AgentView, now: float) -> bool:
    """Return whether an agent counts towards `max_working`. One that only waits for its check does not."""
    if not agent.is_local or agent.is_user:
        return False
    status = agent.status(now)
    if status.state is State.BLOCKED:
        return _goes_on_although_blocked(agent, now)
    activity = find_activity(fleet, agent, now)
    if activity:
        is_unproved = status.is_doubted or status.state is State.STALE or activity.cause is Cause.NO_STATUS
        return not is_unproved and status.until <= now + _SOON_SECS
    return _is_failure_unexplained(agent, now)


def has_work_to_come(fleet: Fleet, agent: AgentView, now: float) -> bool:
    """Return whether an agent takes a place, or its check may yet send it back."""
    if takes_a_place(fleet, agent, now):
        return True
    if not (agent.check and agent.check.has_tries_left) or agent.end_reason or agent.queue.pause_reason:
        return False
    task = decide_agent_phase(fleet, agent, now)
    return task.is_being_checked or task.cause is Cause.RETRY


def _is_failure_unexplained(agent: AgentView, now: float) -> bool:
    """Return whether a turn has failed, and its log has yet to say why. The cause may hold the next task too."""
    status = agent.status(now)
    return status.summary == NO_REASON and is_within(now, status.since, SETTLE_SECS)


def can_take_prompt(agent: AgentView, now: float) -> bool:
    """Return whether a waiting prompt would be sent to an agent as soon as it is released."""
    status = agent.status(now)
    queue = agent.queue
    is_limited = status.state is State.LIMITED and now < status.until
    return not (status.is_mid_turn or is_limited or queue.pause_reason or queue.due_prompts)


def count_prompts_awaiting_place(fleet: Fleet, now: float) -> int:
    """Count the agents with a prompt that waits for nothing but a place."""
    agents = (
        agent for agent in get_roster(fleet) if any(prompt.when.kind == IN_TURN for prompt in agent.queue.prompts)
    )
    return sum(can_take_prompt(agent, now) for agent in agents)


def has_unattended_work(fleet: Fleet, now: float, *, counts_running: bool) -> bool:
    """Return whether a task or prompt can start without the user or, with `counts_running`, work goes on."""
    waits = [task.when for task in fleet.planned_tasks.values() if not task.held_since]
    waits += [prompt.when for queue in fleet.queues.values() for prompt in queue.prompts if prompt.when.kind]
    # A wait without a predecessor ends by itself. One with a predecessor ends only if some agent still works.
    if any(not when.folder for when in waits) or any(queue.continuation for queue in fleet.queues.values()):
        return True
    agents = get_roster(fleet) if waits or counts_running else ()
    return any(
        has_work_to_come(fleet, agent, now)
        or agent.will_continue(now)
        or (agent.check and agent.check.state is CheckState.CHECKING)
        for agent in agents
    )


def find_limit_reset(fleet: Fleet, plan: UsagePlan, now: float) -> float:
    """Return when an account's usage limit resets, `UNKNOWN_RESET`, or 0 if it is not at its limit."""
    resets = [agent.status(now).until for agent in group_usage_limited_agents_by_plan(fleet, now).get(plan, ())]
    window = find_highest_usage_window_per_plan(fleet, now).get(plan)
    if window and window.used >= 100:
        resets.append(window.resets)
    if resets and not any(resets):
        return UNKNOWN_RESET
    return max((reset for reset in resets if reset > now), default=0.0)


def find_agent_in_folder(fleet: Fleet, folder: str) -> AgentView | None:
    """Return the local agent that works in a folder. Of several, prefer a checked one, then one that takes prompts."""
    agents = [agent for agent in get_roster(fleet) if agent.work_folder == folder and has_local_work(agent)]
    return max(agents, key=lambda agent: (agent.check is not None, agent.accepts_prompts), default=None)


def would_wait_for_itself(fleet: Fleet, waiter: str, predecessor: str) -> bool:
    """Return whether the work in the folder `predecessor` waits, through tasks or prompts, for that in `waiter`."""
    waits = [(task.folder, task.when.folder) for task in fleet.planned_tasks.values()]
    waits += [(agent.work_folder, prompt.when.folder) for agent in get_roster(fleet) for prompt in agent.queue.prompts]
    reached = set[str]()
    newest = {predecessor}
    while newest:
        reached |= newest
        newest = {awaited for folder, awaited in waits if folder in newest and awaited} - reached
    return waiter in reached
