"""What the fleet says about start conditions: who works, which account is at its limit, how a predecessor is doing."""

from __future__ import annotations

from sot_tui.base.git.check import CheckState
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.checks.current import get_current_check, has_local_work
from sot_tui.fleet.planned.conditions import AFTER, NEXT_TURN, ConditionVerdict
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import get_attention_item_ignoring_snooze
from sot_tui.fleet.status.stopped_agents import group_usage_limited_agents_by_plan
from sot_tui.fleet.usage import find_highest_usage_window_per_plan
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.planned.conditions import StartCondition
    from sot_tui.fleet.usage import UsagePlan
    from sot_tui.fleet.values import Fleet

UNKNOWN_RESET = float("inf")
_DECISION_SECS = 10.0
"""How long it may take until an agent's "continue" is queued, or its check begins."""
_SOON_SECS = 900.0
"""A limited agent takes its place again this long before the reset, so that the place is free by then."""
_STOPS = {
    State.BLOCKED: "asks a question",
    State.ERROR: "has failed",
    State.LIMITED: "is at its usage limit",
    State.INTERRUPTED: "was interrupted",
}
_CHECK_STOPS = {
    CheckState.FAILED: "failed its check",
    CheckState.BASE_FAILS: "has a base that fails the check",
    CheckState.NO_CHANGES: "changed nothing",
    CheckState.NOT_RUN: "could not be checked",
}


def has_work_ahead(agent: AgentView, now: float) -> bool:
    """Return whether an agent works, or is about to without the user."""
    status = agent.status(now)
    if status.state is State.WORKING:
        return not status.is_doubted
    if agent.is_setting_up:
        return True
    if status.state is State.BLOCKED or agent.ended or agent.stuck_queue:
        return False
    is_undecided = status.is_temporary_stop and now < (status.since or 0.0) + _DECISION_SECS
    if status.state in _STOPS and (agent.will_continue(now) or is_undecided):
        return status.until <= now + _SOON_SECS
    return bool(agent.queue.due_prompts) and not agent.queue.paused and status.state is not State.LIMITED


def takes_a_place(agent: AgentView, now: float) -> bool:
    """Return whether an agent counts towards `max_working`. It keeps its place while its check may send it back."""
    if not agent.is_local or agent.is_user:
        return False
    if has_work_ahead(agent, now):
        return True
    if not (agent.check and agent.check.has_tries_left) or agent.ended or agent.queue.paused:
        return False
    if check := get_current_check(agent, now):
        return not check.is_final
    status = agent.status(now)  # its check, or its next try, is about to begin
    return status.state in {State.DONE, State.IDLE} and now < (status.since or 0.0) + _DECISION_SECS


def has_unattended_work(fleet: Fleet, now: float, *, counts_running: bool) -> bool:
    """Return whether a task or prompt can start without the user or, with `counts_running`, work goes on."""
    waits = [task.when for task in fleet.planned.values() if not task.held_since]
    waits += [prompt.when for queue in fleet.queues.values() for prompt in queue.prompts if prompt.when.kind]
    if any(not when.folder for when in waits) or any(queue.continuation for queue in fleet.queues.values()):
        return True
    agents = get_roster(fleet) if waits or counts_running else ()
    return any(
        takes_a_place(agent, now)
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
    agents = [agent for agent in get_roster(fleet) if agent.work_folder == folder and has_local_work(agent)]
    return max(agents, key=lambda agent: (agent.check is not None, agent.accepts_prompts), default=None)


def judge_predecessor(fleet: Fleet, condition: StartCondition, agent: AgentView, now: float) -> ConditionVerdict:
    """Judge "after" or "after it is merged" by the agent of work that is not merged."""
    state, check = agent.status(now).reported, get_current_check(agent, now)
    if has_work_ahead(agent, now) or (check and not check.is_final) or agent.will_continue(now):
        return ConditionVerdict()
    stop = _STOPS.get(state, "")
    if not stop and agent.queue.due_prompts:
        stop = "has prompts that are not sent"
    elif check and condition.kind == NEXT_TURN:
        if check.finished_at < int(condition.at) or any(item.when.kind == NEXT_TURN for item in agent.queue.prompts):
            return ConditionVerdict()
        if check.conflicts == () and check.state in {CheckState.PASSED, CheckState.NOT_RUN}:  # it may have no check
            return ConditionVerdict(is_met=True)
        stop = "still has a conflict" if check.conflicts else _CHECK_STOPS.get(check.state, "")
    elif check and check.held:
        stop = check.held
    elif check and (check.state is CheckState.PASSED or check.project_has_none) and condition.kind == AFTER:
        return ConditionVerdict(is_met=True, repository=check.repository, base=check.branch, stack_on=check.commit)
    elif check and (condition.kind == AFTER or check.state is not CheckState.NOT_RUN):
        stop = _CHECK_STOPS.get(check.state, "")
    elif not stop and condition.kind == AFTER and state in {State.ENDED, State.IDLE}:
        stop = "has not finished a turn"
    is_flagged = get_attention_item_ignoring_snooze(fleet, agent, now) is not None
    return ConditionVerdict(obstacle=stop and f"{condition.name} {stop}", needs_user=bool(stop) and not is_flagged)


def would_wait_for_itself(fleet: Fleet, waiter: str, predecessor: str) -> bool:
    """Return whether the work in the folder `predecessor` waits, through tasks or prompts, for that in `waiter`."""
    waits = [(task.folder, task.when.folder) for task in fleet.planned.values()]
    waits += [(agent.work_folder, prompt.when.folder) for agent in get_roster(fleet) for prompt in agent.queue.prompts]
    reached, newest = set[str](), {predecessor}
    while newest:
        reached |= newest
        newest = {awaited for folder, awaited in waits if folder in newest and awaited} - reached
    return waiter in reached
