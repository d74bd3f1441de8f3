"""Chooses which of the agents that share a folder has its check, since their changes are one piece of work. No I/O."""

from collections.abc import Mapping, Sequence

from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.turns.values import TurnState
from sot_tui.fleet.values.states import State
lazy from sot_tui.engine.checks.store import CheckRecord
lazy from sot_tui.fleet.agent_view import AgentView


def choose_checked_agents(
    agents: Sequence[AgentView], records: Mapping[str, CheckRecord], now: float
) -> dict[str, AgentView]:
    """Return the agent that has the check of each shared folder, by folder.

    A planned task keeps its check, and so does an agent with tries left. Otherwise an agent in a turn has it, so that
    the check waits for all of them. Once they are at rest, it is the one that last finished or was checked.
    """

    def rank(agent: AgentView) -> tuple[bool, bool, float, bool]:
        record = records.get(agent.id)
        keeps_check = record is not None and (agent.task is not None or record.check.has_tries_left)
        turn = get_turn(agent, now)
        finished_at = turn.mark.stamp if turn.has_finished else 0.0
        checked_at = record.check.updated_at if record else None
        status = agent.status(now)
        # It looks idle a moment before its log or its hooks show how the turn ended.
        is_ending = status.state in {State.DONE, State.IDLE} and turn.state is TurnState.RUNNING
        return keeps_check, status.is_mid_turn or is_ending, max(finished_at, checked_at or 0.0), record is not None

    shared = {agent.row.root for agent in agents if agent.row and agent.row.is_shared}
    by_folder: dict[str, list[AgentView]] = {}
    for agent in agents:
        if agent.work_folder in shared and (agent.id in records or can_begin_checks(agent, now)):
            by_folder.setdefault(agent.work_folder, []).append(agent)
    return {folder: max(candidates, key=rank) for folder, candidates in by_folder.items()}


def can_begin_checks(agent: AgentView, now: float) -> bool:
    """Return whether an agent that has no check yet may get one without being asked."""
    return agent.status(now).state not in {State.SHELL, State.STALE, State.ENDED}
