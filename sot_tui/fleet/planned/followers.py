"""Reads from a task's phase whether the tasks and prompts that follow it can start. No I/O."""

from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.lifecycle.phases import RESULT_PROBLEMS, Cause, Phase, TaskStatus
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.planned.conditions import AFTER, NEXT_TURN, ConditionVerdict, StartCondition
from sot_tui.fleet.status.attention import get_attention_item_ignoring_snooze
from sot_tui.git.checks.results import CheckState, WorkCheck
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_WAIT = ConditionVerdict()


def judge_follower(fleet: Fleet, condition: StartCondition, predecessor: AgentView, now: float) -> ConditionVerdict:
    """Return whether a task or prompt can start after `predecessor`, whose work has not been merged.

    A predecessor that is still under way only takes time. One that has stopped is an obstacle. The follower then asks
    for the user only if the predecessor's own line does not already do so.
    """
    task = decide_agent_phase(fleet, predecessor, now)
    check = get_current_check(predecessor, now)
    if task.is_under_way or task.is_being_checked or task.cause is Cause.MERGE:
        return _WAIT
    if condition.kind == NEXT_TURN and check and task.is_finished and task.phase is not Phase.REJECTED:
        verdict = _judge_next_turn(condition, predecessor, task, check)
    else:
        verdict = _judge_result(fleet, condition, task, check)
    if not verdict.obstacle:
        return verdict
    is_flagged = get_attention_item_ignoring_snooze(fleet, predecessor, now) is not None
    return ConditionVerdict(obstacle=f"{condition.name} {verdict.obstacle}", needs_user=not is_flagged)


def _judge_result(
    fleet: Fleet, condition: StartCondition, task: TaskStatus, check: WorkCheck | None
) -> ConditionVerdict:
    """Judge a predecessor that has stopped. If the follower can start, the verdict says on which commit."""
    if not task.is_sound:
        return ConditionVerdict(obstacle=task.cause.value)
    if check and check.state is CheckState.NO_CHANGES:
        # Its branch will never land, so the follower takes its place: on its base, which may be another task's work.
        is_stacked = any(
            other.base and (other.repository, other.branch) == (check.repository, check.base)
            for other in fleet.checks.values()
        )
        stack_on = check.commit if is_stacked else ""
        return ConditionVerdict(is_met=True, repository=check.repository, base=check.base, stack_on=stack_on)
    # Any other condition is not met by finished work alone. `MERGED`, for one, waits for the landing.
    if condition.kind != AFTER:
        return _WAIT
    if check is None:
        return ConditionVerdict(obstacle=Cause.NO_TURN.value)
    is_accepted = task.phase is Phase.ACCEPTED and check.commit
    if check.state is CheckState.PASSED or check.project_has_no_check or is_accepted:
        return ConditionVerdict(is_met=True, repository=check.repository, base=check.branch, stack_on=check.commit)
    return ConditionVerdict(obstacle=Cause.NOT_CHECKED.value)


def _judge_next_turn(
    condition: StartCondition, predecessor: AgentView, task: TaskStatus, check: WorkCheck
) -> ConditionVerdict:
    """Judge the wait of one conflict's resolution for that of another. Only the files matter, not the answer."""
    has_own_wait = any(prompt.when.kind == NEXT_TURN for prompt in predecessor.queue.prompts)
    if check.answer_mark.stamp == condition.at or has_own_wait:
        return _WAIT
    if check.conflicts:
        return ConditionVerdict(obstacle="still has a conflict")
    if check.conflicts == () and check.state in {CheckState.PASSED, CheckState.NOT_RUN}:  # it may have no check
        return ConditionVerdict(is_met=True)
    if check.state is CheckState.NO_CHANGES:
        return ConditionVerdict(is_met=True)
    return ConditionVerdict(obstacle=(task.cause if task.cause in RESULT_PROBLEMS else Cause.NOT_CHECKED).value)
