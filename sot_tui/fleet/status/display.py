"""Builds the state, summary and age that are displayed for an agent. No I/O: the current time is an argument."""

from sot_tui.base.clock import format_age, parse_timestamp
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.fleet.lifecycle.phases import Cause
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.notice_policy import find_stalled_mail
from sot_tui.fleet.status.attention import find_proposal
from sot_tui.fleet.status.stopped_agents import (
    is_first_to_hit_usage_limit,
    list_agents_at_same_usage_limit,
    list_agents_with_same_expired_login,
)
from sot_tui.fleet.terminals import ACTIVE_PHASES
from sot_tui.fleet.usage import format_local_time, format_usage_limit_summary
from sot_tui.fleet.values.states import BETWEEN_TURNS, State
from sot_tui.git.pulls import status_text
from sot_tui.git.pulls.values import MERGED
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_UNSEEN_CAUSES = frozenset({Cause.WAKE_UP, Cause.DEAD_END, Cause.NO_TURN, Cause.REJECTED})
"""The causes that an agent's state does not reveal, so that the summary must name them."""
DONE_ON_OTHER_MACHINE = "done, its machine clears it"
"""The summary of a finished agent on another machine."""


class AgentDisplayStatus(Record):
    """The status that the list displays for one agent."""

    state: State
    word: str
    summary: str
    since: float | None
    """The time from which the age is counted; None if unknown."""
    doubtful: bool = False
    """The status may be out of date, and is shown dimmed."""


def build_display_status(fleet: Fleet, agent: AgentView, now: float) -> AgentDisplayStatus:
    """Return the state, summary and age that the list displays for an agent."""
    derived = agent.status(now)
    state = derived.state
    if state is State.YOU:
        return _build_status_for_users_own_inbox(agent)
    if agent.entry.is_malformed:
        return AgentDisplayStatus(
            State.SILENT, State.SILENT.value, "its registry entry is not a JSON object", None, doubtful=True
        )
    if state is State.STALE:
        return _build_stale_agent_status(agent, now)
    summary = _choose_summary(fleet, agent, now)
    retry = agent.queue.continuation
    if retry and retry.retry and derived.is_temporary_stop and derived.until < retry.at:
        summary = f"retry {retry.retry} of {retry.max_retries} at {format_local_time(retry.at, now)}: {derived.summary}"
    if derived.is_doubted:
        return AgentDisplayStatus(state, "working?", summary, derived.since, doubtful=True)
    if state is State.DONE and not agent.is_local:
        return AgentDisplayStatus(
            state,
            state.value,
            f"{DONE_ON_OTHER_MACHINE} · {summary}" if summary else DONE_ON_OTHER_MACHINE,
            derived.since,
            doubtful=True,
        )
    if agent.evidence.session.ended_commands:
        summary = " · ".join(filter(None, (f"Ended {agent.evidence.session.ended_commands}", summary)))
    row = agent.row
    if row is not None and state is not State.ENDED and row.phase not in ACTIVE_PHASES and not agent.is_resting:
        summary = " · ".join(filter(None, (row.phase, row.start_error, summary)))
    summary = " · ".join(filter(None, (describe_pull_request_updates(agent, state), summary)))
    has_failed = row is not None and (row.has_crashed or row.is_held)
    dim = state in {State.SILENT, State.ELSEWHERE} or (state is State.ENDED and not has_failed)
    return AgentDisplayStatus(state, state.value, summary, derived.since, dim)


def _choose_summary(fleet: Fleet, agent: AgentView, now: float) -> str:
    """Return an agent's summary. A limit, an expired login or a stuck prompt or message comes before its words."""
    derived = agent.status(now)
    state = derived.state
    queue = agent.stuck_queue
    stall = find_stalled_mail(fleet, agent, now)
    proposal = find_proposal(fleet, agent)
    if proposal and not agent.has_open_dialog(now):
        return f"A list of tasks: {proposal.first_line}"
    if state is State.LIMITED:
        return _describe_limit(agent, now) + _describe_others_at_limit(fleet, agent, now)
    if derived.is_logged_out:
        return _describe_expired_login(fleet, agent, now)
    if fleet.allowed_request_ids and fleet.has_allowed(agent.all_requests):
        return f"Allowed, and waits for a place: {derived.summary}"
    if state is State.WORKING and agent.evidence.is_retrying:  # that is also why a prompt or a message waits
        return derived.summary
    if queue and state in {State.DONE, State.IDLE, State.WAITING, State.SILENT, State.WORKING}:
        summary = f"a prompt was not delivered: {queue.wait_reason}" if queue.wait_reason else queue.pause_reason
        return f"{summary} · a message waits too" if stall else summary
    if stall:
        return f"a message waits: {stall.reason}"
    return _describe_phase(fleet, agent, now) or derived.summary


def _describe_phase(fleet: Fleet, agent: AgentView, now: float) -> str:
    task = get_task_status(fleet, agent, now)
    return task.reason.removeprefix("it ") if task and task.cause in _UNSEEN_CAUSES else ""


def _describe_limit(agent: AgentView, now: float) -> str:
    status = agent.status(now)
    summary = format_usage_limit_summary(status.until, status.summary, now)
    if not agent.will_continue(now):
        return summary
    return "about to continue" if status.has_usage_limit_reset(now) else f"{summary}, then continues"


def _describe_expired_login(fleet: Fleet, agent: AgentView, now: float) -> str:
    first, *others = list_agents_with_same_expired_login(fleet, agent, now)
    summary = agent.status(now).summary
    return f"{len(others) + 1} agents need a new login: {summary}" if others and first.id == agent.id else summary


def _describe_others_at_limit(fleet: Fleet, agent: AgentView, now: float) -> str:
    """Return ", with 2 more" for the agent that stands for all those at its plan's limit, and "" for the others."""
    if not is_first_to_hit_usage_limit(fleet, agent, now):
        return ""
    others = list_agents_at_same_usage_limit(fleet, agent, now)
    return f", with {len(others)} more" if others else ""


def _build_status_for_users_own_inbox(agent: AgentView) -> AgentDisplayStatus:
    mail = agent.mail
    if mail.unseen_count:
        summary = f"{pluralize(mail.unseen_count, 'message')} for you"
        return AgentDisplayStatus(State.YOU, State.YOU.value, summary, parse_timestamp(mail.oldest_unseen_at))
    return AgentDisplayStatus(State.YOU, State.YOU.value, "no new messages", None, doubtful=True)


def _build_stale_agent_status(agent: AgentView, now: float) -> AgentDisplayStatus:
    """Return the status of an agent that is no longer seen, with its unread mail and its last state."""
    last_seen = parse_timestamp(agent.entry.last_seen)
    parts = [f"last seen {format_age(now - last_seen)} ago" if last_seen is not None else "never seen"]
    unread = agent.mail.unread
    if unread:
        parts.insert(0, f"{unread} unread")
    if agent.entry.state is not None and agent.entry.state is not State.IDLE:
        summary = f": {agent.entry.summary}" if agent.entry.summary else ""
        parts.append(f"was {agent.entry.state.value}{summary}")
    return AgentDisplayStatus(State.STALE, State.STALE.value, " · ".join(parts), last_seen, doubtful=True)


def describe_pull_request_updates(agent: AgentView, state: State) -> str:
    """Describe the news on an agent's pull request: new feedback, ready to merge, or merged. Empty if there is none."""
    status = agent.pull_request
    if status.pull is None or state not in BETWEEN_TURNS:
        return ""
    if status.pull.new_feedback:
        return status_text.describe_new_feedback(status.pull)
    if status.pull.is_ready_to_merge and status.is_for_checked_out_commit:
        return status_text.describe_pull_request(status.pull)
    return f"PR #{status.pull.number} merged" if status.pull.state == MERGED else ""
