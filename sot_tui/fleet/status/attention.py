"""Decides which agents need the user, and why. Snoozes, the order of `sot-tui list` and its totals follow from that.

No I/O: the current time is an argument.
"""

from __future__ import annotations

from enum import Enum
from types import MappingProxyType

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.evidence import NONE, REGISTRY, derive_lasting_state
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import is_first_to_hit_usage_limit
from sot_tui.fleet.values import BETWEEN_TURNS, MAIL, AgentStateWhenSnoozed, Fleet, RegistryLockPhase, State

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.fleet.agent_view import AgentView


_STOPPED = frozenset({State.BLOCKED, State.ERROR, State.INTERRUPTED})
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
    HELD = "its task cannot start"
    FEEDBACK = "its pull request has failed checks or new comments"
    DONE = "it is done and nobody has viewed it"
    MAIL = "you have a new message"
    DEAF = "it is offline and has unread messages"
    WEDGED = "the address book is locked"
    UNREADABLE = "the address book's lock could not be read"


class AttentionItem(NamedTuple):
    """Something that needs the user's attention, with the reason and start time."""

    agent: AgentView | None
    """None for the registry lock."""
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


def get_reason_agent_needs_user(fleet: Fleet, agent: AgentView, now: float) -> AttentionItem | None:
    """Return why an agent needs the user, or None if it does not or the user has snoozed it."""
    if fleet.allowed and fleet.has_allowed(agent.all_requests):
        return None
    need = get_attention_item_ignoring_snooze(fleet, agent, now)
    if need and need.why is AttentionReason.LIMITED and agent.status(now).has_usage_limit_reset(now):
        return need  # snoozing a limit only lasts until it resets
    return None if need is None or is_snoozed(agent) else need


def capture_state_for_snooze(agent: AgentView) -> AgentStateWhenSnoozed:
    """Record the agent's state, mail and pull request feedback. The snooze ends when any of them changes."""
    status, entry = derive_lasting_state(agent.evidence), agent.entry
    if status.source in {REGISTRY, NONE} or status.fact:
        state, stamp = entry.state.value if entry.state else "", entry.status_at
    else:
        newest_question = agent.mailed_questions[-1].id if status.source == MAIL else ""
        state, stamp = status.state.value, newest_question or f"{status.since}"
    if (pull := agent.pull_request.pull) and pull.new_feedback:
        stamp = f"{stamp} {pull.feedback_at}"
    return AgentStateWhenSnoozed(state, stamp, agent.mail.unseen_count, agent.mail.oldest_unseen_at)


def is_snoozed(agent: AgentView) -> bool:
    """Return whether the agent is snoozed. Any change to its state or mail ends the snooze."""
    return agent.snooze is not None and agent.snooze == capture_state_for_snooze(agent)


def get_attention_item_ignoring_snooze(fleet: Fleet, agent: AgentView, now: float) -> AttentionItem | None:
    """Return why an agent needs the user, even if the user has snoozed it."""
    if agent.is_user:
        since = parse_timestamp(agent.mail.oldest_unseen_at)
        return AttentionItem(agent, AttentionReason.MAIL, since) if agent.mail.unseen_count else None
    if task := agent.planned:
        return AttentionItem(agent, AttentionReason.HELD, task.held_since) if task.held_since else None
    status = agent.status(now)
    state, row, pull = status.reported, agent.row, agent.pull_request.pull
    is_stopped = state in _STOPPED or (state is State.LIMITED and is_first_to_hit_usage_limit(fleet, agent, now))
    if is_stopped and not (agent.queue.continuation and status.is_temporary_stop):
        return AttentionItem(agent, AttentionReason[state.name], status.since)
    if row and state is State.ENDED and (row.crashed or row.interrupted):
        why = AttentionReason.CRASHED if row.crashed else AttentionReason.INTERRUPTED
        return AttentionItem(agent, why, status.since)
    if agent.stuck_queue:
        return AttentionItem(agent, AttentionReason.UNDELIVERED, agent.stuck_queue.prompts[0].queued_at)
    if pull and pull.new_feedback and status.state in BETWEEN_TURNS:
        return AttentionItem(agent, AttentionReason.FEEDBACK, pull.feedback_at or None)
    will_retry = agent.check and agent.check.will_retry
    if state is State.DONE and agent.is_local and agent.has_unseen_result(now) and not will_retry:
        return AttentionItem(agent, AttentionReason.DONE, status.since)
    if agent.mail.unread and status.is_offline:
        return AttentionItem(agent, AttentionReason.DEAF, parse_timestamp(agent.entry.last_seen))
    return None


def collect_attention_items(fleet: Fleet, now: float) -> tuple[AttentionItem, ...]:
    """Return everything that needs the user: a stuck registry lock first, then agents, longest wait first."""
    needs = [need for agent in get_roster(fleet).listed if (need := get_reason_agent_needs_user(fleet, agent, now))]
    needs.sort(key=_oldest_first_sort_key)
    if fleet.lock.is_stuck:
        why = AttentionReason.UNREADABLE if fleet.lock.phase is RegistryLockPhase.UNREADABLE else AttentionReason.WEDGED
        needs.insert(0, AttentionItem(None, why, now - fleet.lock.held_seconds(now)))
    return tuple(needs)


def _oldest_first_sort_key(need: AttentionItem) -> tuple[float, str]:
    # A need of unknown age may be the oldest, so it sorts first.
    return need.since or 0.0, need.agent.mention if need.agent else ""


def sort_agents(fleet: Fleet, now: float) -> list[AgentView]:
    """Return the agents in list order: those that need the user (oldest first), then by state and name."""

    def rank(agent: AgentView) -> tuple[int, str, str, str]:
        name = agent.label or agent.address
        return _RANK[agent.status(now).state], name.lower(), name, agent.id

    waiting = {
        need.agent.id: need.agent
        for need in collect_attention_items(fleet, now)
        if need.agent and not need.agent.planned
    }
    return [*waiting.values(), *sorted((agent for agent in get_roster(fleet) if agent.id not in waiting), key=rank)]


def compute_dashboard_header_counts(fleet: Fleet, now: float) -> DashboardHeaderCounts:
    """Return the dashboard header's totals: items that need the user, agents by state, and unopened mail."""
    by_state = dict.fromkeys(State, 0)
    doubted = 0
    for agent in get_roster(fleet):
        status = agent.status(now)
        by_state[status.state] += 1
        doubted += status.state is State.WORKING and status.is_doubted
    mail = fleet.get_mail(fleet.operator).unseen_count
    return DashboardHeaderCounts(len(collect_attention_items(fleet, now)), MappingProxyType(by_state), mail, doubted)
