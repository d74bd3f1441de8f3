"""Decides whether a check is about an agent's latest turn. No I/O."""

from __future__ import annotations

from sot_tui.base.git.check import CheckState
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.evidence import SETTLE_SECS
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.base.git.check import WorkCheck
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.values import Fleet

UNFINISHED = frozenset({State.WORKING, State.BLOCKED, State.ERROR, State.LIMITED, State.INTERRUPTED})


def identify_last_turn(agent: AgentView, now: float) -> float:
    """Return a time that differs for each turn, or 0 if none is known, as after a reboot."""
    if agent.session and agent.session.transcript:
        return max(agent.session.turn_started, agent.session.finished)
    status = agent.status(now)
    if status.reported is State.DONE and not agent.session:
        return status.since or 0.0
    return 0.0


def get_current_check(agent: AgentView, now: float) -> WorkCheck | None:
    """Return the running or finished check of an agent's last turn. None if that turn is unfinished or unchecked."""
    check = agent.check
    if check is None or check.state is CheckState.AFTER_TURN or agent.status(now).reported in UNFINISHED:
        return None
    return check if identify_last_turn(agent, now) in {0.0, check.turn} else None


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


def has_finished_turn(agent: AgentView, now: float) -> bool:
    """Return whether an agent's last turn ended normally. False before its first turn."""
    status = agent.status(now)
    session = agent.session
    if status.reported in UNFINISHED or (agent.row and agent.row.interrupted):
        return False
    is_done = status.reported is State.DONE or agent.entry.done
    if not session or not session.transcript:
        return is_done
    if session.finished:
        return True
    if not session.turn_started and session.answer:  # an earlier process ran the turn
        return True
    # The transcript lags behind the hooks.
    return is_done and session.turn_started <= (status.since or 0.0) + 1 < now - SETTLE_SECS


def is_pushed_with_check(fleet: Fleet, agent: AgentView) -> bool:
    """Return whether the push for an agent's finished turn is left to the engine, which waits for the check."""
    return agent.check is not None and all(fault.duty != "checks" for fault in fleet.faults)
