"""Decides whether a check is about an agent's latest turn. No I/O."""

from sot_tui.agents.transcripts.summaries import endings
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState, WorkCheck
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_UNFINISHED = frozenset({State.WORKING, State.BLOCKED, State.ERROR, State.LIMITED, State.INTERRUPTED})


def has_ended_with_question(agent: AgentView, now: float) -> bool:
    """Return whether a planned task is blocked only by the question in its report.

    Its turn has ended normally. So its work is checked, and can be accepted.
    """
    status = agent.status(now)
    if not agent.task or status.reported is not State.BLOCKED or status.fact != "question":
        return False
    return status.is_from_answer or endings.is_reported_question(agent.evidence.session.answer_end)


def is_turn_unfinished(agent: AgentView, now: float) -> bool:
    return agent.status(now).reported in _UNFINISHED and not has_ended_with_question(agent, now)


def get_current_check(agent: AgentView, now: float) -> WorkCheck | None:
    """Return the running or finished check of an agent's last turn. None if that turn is unfinished or unchecked."""
    check = agent.check
    if check is None or check.state is CheckState.AFTER_TURN or is_turn_unfinished(agent, now):
        return None
    return None if get_turn(agent, now).mark.is_after(check.turn_mark) else check


def get_check_to_show(agent: AgentView, now: float) -> WorkCheck | None:
    """Like `get_current_check`, but a check that is still to come is returned too, with its tries."""
    if agent.check is None or get_current_check(agent, now):
        return agent.check
    return agent.check.without_result(CheckState.AFTER_TURN)


def has_local_work(agent: AgentView) -> bool:
    """Return whether an agent has a work folder of its own on this machine, so that git can be run there."""
    if agent.is_user or (agent.row and agent.row.beside) or (agent.session and agent.session.elsewhere):
        return False
    return agent.is_local and agent.work_folder.startswith("/") and "\0" not in agent.work_folder


def is_pushed_with_check(fleet: Fleet, agent: AgentView) -> bool:
    """Return whether the push for an agent's finished turn is left to the engine, which waits for the check."""
    if agent.check is None or can_lose_check(fleet, agent):
        return False
    return all(fault.service != "checks" for fault in fleet.service_failures)


def can_lose_check(fleet: Fleet, agent: AgentView) -> bool:
    """Return whether an agent's check may pass to another in its shared folder, so that no push can wait for it."""
    if agent.task or (agent.check and agent.check.has_tries_left):
        return False
    folder = agent.work_folder
    if not any(row.is_shared and row.root == folder for row in fleet.rows.values()):
        return False
    return sum(other.work_folder == folder and has_local_work(other) for other in get_roster(fleet)) > 1


def list_held_by_same_cause(fleet: Fleet, check: WorkCheck | None) -> list[str]:
    """List all agents whose checks have met this one's fault of the project, such as a failing base."""
    if check is None or check.state not in {CheckState.BASE_FAILS, CheckState.NOT_RUN}:
        return []
    cause = (check.state, check.repository, check.base)
    alike = {key: other for key, other in fleet.checks.items() if (other.state, other.repository, other.base) == cause}
    return [
        key for key, other in alike.items() if check.state is CheckState.BASE_FAILS or other.summary == check.summary
    ]
