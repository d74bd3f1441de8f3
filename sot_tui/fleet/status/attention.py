"""Decides which agents need the user, and why. Snoozes, the order of `sot-tui list` and its totals follow from that.

No I/O: the current time is an argument.
"""

from __future__ import annotations

from enum import Enum
from types import MappingProxyType

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.evidence import NONE, REGISTRY
from sot_tui.fleet.state import (
    BETWEEN_TURNS,
    choose_displayed_state,
    find_pull_request_status,
    find_terminal,
    get_agent_label_or_address,
    get_state,
    get_state_with_source,
    is_local,
    is_offline,
    is_working_state_uncertain,
    list_agents,
    list_questions_mailed_to_user,
)
from sot_tui.fleet.status.stopped_agents import is_first_to_hit_usage_limit
from sot_tui.fleet.values import MAIL, Agent, AgentStateWhenSnoozed, Fleet, RegistryLockPhase, State

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.github.values import PullRequest


_ORDER = "BLOCKED ERROR LIMITED INTERRUPTED WORKING WAITING DONE IDLE SHELL SILENT YOU ELSEWHERE ENDED STALE"
_RANK = {State[name]: rank for rank, name in enumerate(_ORDER.split())}


class AttentionReason(Enum):
    """The reasons why an agent or the registry lock needs the user's attention."""

    BLOCKED = "it is waiting for your answer"
    ERROR = "its turn failed"
    LIMITED = "a limit has stopped it"
    CRASHED = "it crashed"
    INTERRUPTED = "its turn was cut off"
    UNDELIVERED = "a queued prompt could not be delivered"
    FEEDBACK = "its pull request has failed checks or new comments"
    DONE = "it is done and nobody has viewed it"
    MAIL = "you have a new message"
    DEAF = "it is offline and has unread messages"
    WEDGED = "the address book is locked"
    UNREADABLE = "the address book's lock could not be read"


class AttentionItem(NamedTuple):
    """Something that needs the user's attention, with the reason and start time."""

    handle: str
    """The agent's list key; empty for the registry lock."""
    why: AttentionReason
    since: float | None


class DashboardHeaderCounts(NamedTuple):
    """The totals shown in the dashboard's header."""

    needs: int
    by_state: Mapping[State, int]
    mail: int
    """The number of messages that the user has not opened."""
    doubted: int = 0
    """The number of working agents whose status is uncertain, for example because it is old."""


def _find_pull_request_with_feedback(fleet: Fleet, agent: Agent, state: State) -> PullRequest | None:
    """Return an agent's pull request if it has new feedback for the user. Returns None while the agent is in a turn."""
    pull = find_pull_request_status(fleet, agent).pull
    return pull if pull and state in BETWEEN_TURNS and pull.new_feedback else None


def has_unseen_result(fleet: Fleet, agent: Agent, now: float) -> bool:
    """Return whether the agent has finished work that the user has not viewed yet.

    True if its registry entry has the `done` flag, or if its terminal or transcript shows a finished turn that no hook
    has recorded.
    """
    is_unrecorded = agent.state in {None, State.IDLE}
    return agent.done or (is_unrecorded and get_state_with_source(fleet, agent, now).state is State.DONE)


def get_reason_agent_needs_user(fleet: Fleet, agent: Agent, now: float) -> AttentionItem | None:
    """Return why an agent needs the user, or None if it does not or the user has snoozed it."""
    agent_need = get_attention_item_ignoring_snooze(fleet, agent, now)
    if (
        agent_need
        and agent_need.why is AttentionReason.LIMITED
        and get_state_with_source(fleet, agent, now).has_usage_limit_reset(now)
    ):
        return agent_need  # snoozing a limit only lasts until it resets
    return None if agent_need is None or is_snoozed(fleet, agent) else agent_need


def capture_state_for_snooze(fleet: Fleet, agent: Agent) -> AgentStateWhenSnoozed:
    """Record the agent's state, mail and pull request feedback. The snooze ends when any of them changes."""
    snooze, pull = _snapshot_agent_for_snooze(fleet, agent), find_pull_request_status(fleet, agent).pull
    return snooze._replace(status_at=f"{snooze.status_at} {pull.feedback_at}") if pull and pull.new_feedback else snooze


def _snapshot_agent_for_snooze(fleet: Fleet, agent: Agent) -> AgentStateWhenSnoozed:
    mail = fleet.get_mail(agent.handle)
    derived = get_state_with_source(fleet, agent, float("inf"))  # a snooze outlasts background work
    if derived.source not in {REGISTRY, NONE} and not derived.fact:
        newest = list_questions_mailed_to_user(fleet, agent)[-1].id if derived.source == MAIL else ""
        return AgentStateWhenSnoozed(
            derived.state.value, newest or f"{derived.since}", mail.unseen_count, mail.oldest_unseen_at
        )
    return AgentStateWhenSnoozed(
        agent.state.value if agent.state else "", agent.status_at, mail.unseen_count, mail.oldest_unseen_at
    )


def is_snoozed(fleet: Fleet, agent: Agent) -> bool:
    """Return whether the agent is snoozed. Any change to its state or mail ends the snooze."""
    return agent.handle in fleet.aside and fleet.aside[agent.handle] == capture_state_for_snooze(fleet, agent)


def get_attention_item_ignoring_snooze(fleet: Fleet, agent: Agent, now: float) -> AttentionItem | None:
    """Return why an agent needs the user, even if the user has snoozed it."""
    mail = fleet.get_mail(agent.handle)
    if agent.handle == fleet.operator:
        return (
            AttentionItem(agent.handle, AttentionReason.MAIL, parse_timestamp(mail.oldest_unseen_at))
            if mail.unseen_count
            else None
        )
    derived = get_state_with_source(fleet, agent, now)
    if derived.state in {State.BLOCKED, State.ERROR, State.INTERRUPTED} or (
        derived.state is State.LIMITED and is_first_to_hit_usage_limit(fleet, agent, now)
    ):
        return AttentionItem(agent.handle, AttentionReason[derived.state.name], derived.since)
    if (
        derived.state is State.ENDED
        and (row := find_terminal(fleet, agent)) is not None
        and (row.crashed or row.interrupted)
    ):
        return AttentionItem(
            agent.handle, AttentionReason.CRASHED if row.crashed else AttentionReason.INTERRUPTED, derived.since
        )
    if stuck := next((queue for queue in fleet.queues.values() if queue.stuck_line == agent.handle), None):
        return AttentionItem(agent.handle, AttentionReason.UNDELIVERED, stuck.prompts[0].queued_at)
    if fleet.pull_requests and (
        pull := _find_pull_request_with_feedback(fleet, agent, choose_displayed_state(fleet, agent, derived, now))
    ):
        return AttentionItem(agent.handle, AttentionReason.FEEDBACK, pull.feedback_at or None)
    if derived.state is State.DONE and has_unseen_result(fleet, agent, now) and is_local(fleet, agent):
        return AttentionItem(agent.handle, AttentionReason.DONE, derived.since)
    if mail.unread and is_offline(fleet, agent, now):
        return AttentionItem(agent.handle, AttentionReason.DEAF, parse_timestamp(agent.last_seen))
    return None


def collect_attention_items(fleet: Fleet, now: float) -> tuple[AttentionItem, ...]:
    """Return everything that needs the user: a stuck registry lock first, then agents, longest wait first."""
    needs = [
        agent_need for agent in list_agents(fleet) if (agent_need := get_reason_agent_needs_user(fleet, agent, now))
    ]
    needs.sort(key=_oldest_first_sort_key)
    if fleet.lock.is_stuck:
        why = AttentionReason.UNREADABLE if fleet.lock.phase is RegistryLockPhase.UNREADABLE else AttentionReason.WEDGED
        needs.insert(0, AttentionItem("", why, now - fleet.lock.held_seconds(now)))
    return tuple(needs)


def _oldest_first_sort_key(agent_need: AttentionItem) -> tuple[float, str]:
    # A need of unknown age may be the oldest, so it sorts first.
    return (agent_need.since if agent_need.since is not None else 0.0, agent_need.handle)


def sorted_agent_keys(fleet: Fleet, now: float) -> tuple[str, ...]:
    """Return the agents' keys in list order: those that need the user (oldest first), then by state and name."""
    needed = [agent_need.handle for agent_need in collect_attention_items(fleet, now) if agent_need.handle]
    needed_keys = set(needed)
    rest = [agent for agent in list_agents(fleet) if agent.handle not in needed_keys]
    rest.sort(
        key=lambda agent: (
            _RANK[get_state(fleet, agent, now)],
            get_agent_label_or_address(agent).lower(),
            get_agent_label_or_address(agent),
            agent.handle,
        )
    )
    return (*needed, *(agent.handle for agent in rest))


def compute_dashboard_header_counts(fleet: Fleet, now: float) -> DashboardHeaderCounts:
    """Return the dashboard header's totals: items that need the user, agents by state, and unopened mail."""
    by_state = dict.fromkeys(State, 0)
    doubted = 0
    for agent in list_agents(fleet):
        derived = get_state_with_source(fleet, agent, now)
        state = choose_displayed_state(fleet, agent, derived, now)
        by_state[state] += 1
        doubted += state is State.WORKING and is_working_state_uncertain(fleet, derived, now)
    mail = fleet.get_mail(fleet.operator).unseen_count
    return DashboardHeaderCounts(len(collect_attention_items(fleet, now)), MappingProxyType(by_state), mail, doubted)
