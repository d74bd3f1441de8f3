"""Chooses the next agent that needs the user. Open questions come first. No I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple

if TYPE_CHECKING:
    from collections.abc import Sequence


class NextAgentCandidate(NamedTuple):
    """One entry of the agent list, reduced to the fields that `choose_next_agent` needs."""

    key: str
    needs_user: bool
    asking_since: float | None
    """When its open question was asked. None if it has none, or if the user has just answered it."""


class NextAgentChoice(NamedTuple):
    """The agent to select next, and the agents whose questions the user has skipped so far."""

    key: str = ""
    """Empty if no agent needs the user."""
    skipped: frozenset[NextAgentCandidate] = frozenset()


def choose_next_agent(
    agents: Sequence[NextAgentCandidate], selected: str, skipped: frozenset[NextAgentCandidate]
) -> NextAgentChoice:
    """Choose which of the agents that need the user to select next.

    Agents with an open question come first. Moving on from a question adds it to `skipped`, and it is not offered again
    until the other agents have been visited. Repeated calls therefore reach every agent that needs the user.
    """
    start = next((index + 1 for index, agent in enumerate(agents) if agent.key == selected), 0)
    is_on_question = start > 0 and agents[start - 1].asking_since is not None
    if is_on_question:
        skipped |= {agents[start - 1]}
    wrapped, remaining = [*agents[start:], *agents[:start]], agents if is_on_question else agents[start:]
    questions = [agent for agent in wrapped if agent.asking_since is not None and agent not in skipped]
    others = [agent for agent in remaining if agent.needs_user and agent.asking_since is None]
    if questions or others:
        return NextAgentChoice((questions or others)[0].key, skipped)
    return NextAgentChoice(next((agent.key for agent in wrapped if agent.needs_user), ""))
