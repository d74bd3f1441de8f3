"""Decides which agents need the user, and why. Snoozes, the order of `sot-tui list` and its totals follow from that.

No I/O: the current time is an argument.
"""

from collections.abc import Mapping
from enum import Enum

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.records import Record
from sot_tui.fleet.checks.current import has_ended_with_question
from sot_tui.fleet.evidence import NONE, REGISTRY, derive_lasting_state
from sot_tui.fleet.lifecycle.phases import Cause, Phase, TaskStatus
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.notice_policy import find_stalled_mail
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import is_first_to_hit_usage_limit, list_agents_with_same_expired_login
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
from sot_tui.fleet.values.registry_lock import RegistryLockPhase
from sot_tui.fleet.values.requests import NON_BLOCKING
from sot_tui.fleet.values.states import BETWEEN_TURNS, State
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.proposals import Proposal
lazy from sot_tui.fleet.values.fleet import Fleet

_STOPPED = frozenset({State.BLOCKED, State.ERROR, State.INTERRUPTED})
_ORDER = "BLOCKED ERROR LIMITED INTERRUPTED WORKING WAITING DONE IDLE SHELL SILENT YOU ELSEWHERE ENDED STALE"
_RANK = {State[name]: rank for rank, name in enumerate(_ORDER.split())}


class AttentionReason(Enum):
    """The reasons why an agent or the registry lock needs the user's attention."""

    BLOCKED = "it is waiting for your answer"
    PROPOSAL = "it proposes a list of tasks"
    ERROR = "its turn failed"
    LIMITED = "a limit has stopped it"
    CRASHED = "it crashed"
    INTERRUPTED = "its turn was cut off"
    UNDELIVERED = "a queued prompt could not be delivered"
    UNTOLD = "its unread messages do not reach it"
    HELD = "it cannot start"
    STALLED = "its work is not finished, and gets no further"
    FEEDBACK = "its pull request has failed checks or new comments"
    DONE = "it is done and nobody has viewed it"
    MAIL = "you have a new message"
    DEAF = "it is offline and has unread messages"
    WEDGED = "the address book is locked"
    UNREADABLE = "the address book's lock could not be read"


_NEEDS_WHILE_WORKING = frozenset(
    {AttentionReason.LIMITED, AttentionReason.STALLED, AttentionReason.UNDELIVERED, AttentionReason.UNTOLD}
)
"""A limit or an outage is news even if it passes, and a stuck prompt or message stays so."""


class AttentionItem(Record):
    """Something that needs the user's attention, with the reason and start time."""

    agent: AgentView | None
    """None for the registry lock."""
    why: AttentionReason
    since: float | None


class DashboardHeaderCounts(Record):
    """The totals shown in the dashboard's header."""

    needs: int
    by_state: Mapping[State, int]
    mail: int
    """The number of messages that the user has not opened."""
    doubted: int = 0
    """The number of working agents whose status is uncertain, for example because it is old."""


def get_reason_agent_needs_user(fleet: Fleet, agent: AgentView, now: float) -> AttentionItem | None:
    """Return why an agent needs the user, or None if it does not or the user has snoozed it."""
    if fleet.allowed_request_ids and fleet.has_allowed(agent.all_requests):
        return None
    need = get_attention_item_ignoring_snooze(fleet, agent, now)
    if need and need.why is AttentionReason.LIMITED and agent.status(now).has_usage_limit_reset(now):
        return need  # snoozing a limit only lasts until it resets
    return None if need is None or is_snoozed(agent) else need


def capture_state_for_snooze(agent: AgentView) -> AgentStateWhenSnoozed:
    """Record the agent's state, mail and pull request feedback. The snooze ends when any of them changes."""
    status = derive_lasting_state(agent.evidence)
    entry = agent.entry
    if status.source in {REGISTRY, NONE} or (status.fact and not status.is_from_answer):
        state = entry.state.value if entry.state else ""
        stamp = entry.status_at
    else:
        newest_question = agent.open_questions[-1].id if status.source in NON_BLOCKING else ""
        state = status.state.value
        stamp = newest_question or f"{status.since}"
    pull = agent.pull_request.pull
    if pull and pull.new_feedback:
        stamp = f"{stamp} {pull.feedback_at}"
    return AgentStateWhenSnoozed(state, stamp, agent.mail.unseen_count, agent.mail.oldest_unseen_at)


def is_snoozed(agent: AgentView) -> bool:
    """Return whether the agent is snoozed. Any change to its state or mail ends the snooze."""
    return agent.snooze is not None and agent.snooze == capture_state_for_snooze(agent)


def find_proposal(fleet: Fleet, agent: AgentView) -> Proposal | None:
    """Return an agent's open proposal. A planned task has none, whatever the file says."""
    proposal = fleet.proposals.get(agent.address) if fleet.proposals else None
    is_own = proposal is not None and proposal.is_from(agent.address, agent.workspace_id)
    return proposal if is_own and not agent.task else None


def get_attention_item_ignoring_snooze(fleet: Fleet, agent: AgentView, now: float) -> AttentionItem | None:
    """Return why an agent needs the user, even if the user has snoozed it."""
    if agent.is_user:
        since = parse_timestamp(agent.mail.oldest_unseen_at)
        return AttentionItem(agent, AttentionReason.MAIL, since) if agent.mail.unseen_count else None
    task = agent.planned_task
    if task:
        return AttentionItem(agent, AttentionReason.HELD, task.held_since) if task.held_since else None
    if agent.row and agent.row.is_held:
        return AttentionItem(agent, AttentionReason.HELD, agent.row.since)
    proposal = find_proposal(fleet, agent)
    if proposal and not agent.has_open_dialog(now):
        return AttentionItem(agent, AttentionReason.PROPOSAL, proposal.proposed_at)
    if agent.status(now).is_logged_out and list_agents_with_same_expired_login(fleet, agent, now)[0].id != agent.id:
        return None  # one login is one need
    need = _find_need_of_agent(fleet, agent, now)
    missing = fleet.missing_folders.get(agent.work_folder) if need and agent.is_local else None
    if need and need.why is AttentionReason.DONE and missing and not missing.can_be_restored:
        return None  # the user has merged or discarded the task, so its result is no news
    task_status = get_task_status(fleet, agent, now)
    if task_status and task_status.phase is not Phase.NEEDS_YOU and has_ended_with_question(agent, now):
        return None  # the user has settled it, although the registry keeps the question until the next prompt
    return _follow_phase(agent, task_status, need) if task_status else need


def _follow_phase(agent: AgentView, task: TaskStatus, need: AttentionItem | None) -> AttentionItem | None:
    """Return the need of an agent that has a task. `need` is what its state alone would give."""
    why = need.why if need else None
    if task.phase is Phase.REJECTED or task.cause is Cause.RESUMING:
        return None
    if task.phase is Phase.WORKING:
        return need if why in _NEEDS_WHILE_WORKING else None
    if task.phase is not Phase.NEEDS_YOU or task.is_users_doing:
        return need
    if task.cause is Cause.LIMIT:  # one need stands for all the agents at a limit
        return need
    if why not in {None, AttentionReason.DONE, AttentionReason.DEAF}:
        return need
    if task.is_finished:  # unlike a result without a problem, it stays a need after the user has looked at it
        finished_at = agent.check.turn_ended_at if agent.check else task.since
        return AttentionItem(agent, AttentionReason.DONE, finished_at or None)
    return AttentionItem(agent, AttentionReason.STALLED, task.since or None)


def _find_need_of_agent(fleet: Fleet, agent: AgentView, now: float) -> AttentionItem | None:
    """Return the most urgent need that an agent's own state gives, whatever its task's phase is."""
    status = agent.status(now)
    state = status.reported
    row = agent.row
    pull = agent.pull_request.pull
    # All agents of a plan stop at its limit together, so only the first of them is a need.
    is_stopped = state in _STOPPED or (state is State.LIMITED and is_first_to_hit_usage_limit(fleet, agent, now))
    # A stop that a queued "continue" will end does not need the user.
    if is_stopped and not (agent.queue.continuation and status.is_temporary_stop):
        return AttentionItem(agent, AttentionReason[state.name], status.since)
    if row and state is State.ENDED and (row.has_crashed or row.interrupted_at):
        why = AttentionReason.CRASHED if row.has_crashed else AttentionReason.INTERRUPTED
        return AttentionItem(agent, why, status.since)
    if status.stalled_at:
        return AttentionItem(agent, AttentionReason.STALLED, status.stalled_at)
    if agent.stuck_queue:
        return AttentionItem(agent, AttentionReason.UNDELIVERED, agent.stuck_queue.prompts[0].queued_at)
    if stall := find_stalled_mail(fleet, agent, now):
        return AttentionItem(agent, AttentionReason.UNTOLD, stall.since)
    if pull and pull.new_feedback and status.state in BETWEEN_TURNS:
        return AttentionItem(agent, AttentionReason.FEEDBACK, pull.feedback_at or None)
    if state is State.DONE and agent.is_local and agent.has_unseen_result(now):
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
        if need.agent and not need.agent.planned_task
    }
    return [*waiting.values(), *sorted((agent for agent in get_roster(fleet) if agent.id not in waiting), key=rank)]


def compute_dashboard_header_counts(fleet: Fleet, now: float) -> DashboardHeaderCounts:
    """Return the dashboard header's totals: items that need the user, agents by state, and unopened mail."""
    by_state = dict.fromkeys(State, 0)
    doubted = 0
    for agent in get_roster(fleet):
        status = agent.status(now)
        by_state[status.state] += 1
        if status.state is State.WORKING and status.is_doubted:
            doubted += 1
    mail = fleet.get_mail(fleet.operator).unseen_count
    return DashboardHeaderCounts(len(collect_attention_items(fleet, now)), frozendict(by_state), mail, doubted)
