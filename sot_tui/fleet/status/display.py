"""Builds the state, summary and age that are displayed for an agent. No I/O: the current time is an argument."""

from __future__ import annotations

from sot_tui.base.clock import format_age, parse_timestamp
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.status.stopped_agents import is_first_to_hit_usage_limit, list_agents_at_same_usage_limit
from sot_tui.fleet.terminals import ACTIVE_PHASES
from sot_tui.fleet.usage import format_local_time, format_usage_limit_summary
from sot_tui.fleet.values import BETWEEN_TURNS, Fleet, State
from sot_tui.github import status_text
from sot_tui.github.values import MERGED

if TYPE_CHECKING:
    from sot_tui.fleet.agent_view import AgentView

DONE_ON_OTHER_MACHINE = "done, its machine clears it"
"""The summary of a finished agent on another machine."""


class AgentDisplayStatus(NamedTuple):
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
    state, summary = derived.state, derived.summary
    if state is State.YOU:
        return _build_status_for_users_own_inbox(agent)
    if agent.entry.malformed:
        return AgentDisplayStatus(
            State.SILENT, State.SILENT.value, "its registry entry is not a JSON object", None, doubtful=True
        )
    if state is State.STALE:
        return _build_stale_agent_status(agent, now)
    if state is State.LIMITED:
        others = (
            len(list_agents_at_same_usage_limit(fleet, agent, now))
            if is_first_to_hit_usage_limit(fleet, agent, now)
            else 0
        )
        summary = _describe_limit(agent, now) + f", with {others} more" * bool(others)
    elif fleet.allowed and fleet.has_allowed(agent.all_requests):
        summary = f"Allowed, and waits for a place: {summary}"
    elif agent.stuck_queue and state in {State.DONE, State.IDLE, State.WAITING, State.SILENT, State.WORKING}:
        queue = agent.stuck_queue
        summary = f"a prompt was not delivered: {queue.waiting}" if queue.waiting else queue.paused
    elif agent.stuck_queue and state is State.INTERRUPTED and agent.stuck_queue.paused.startswith("held: "):
        summary = agent.stuck_queue.paused
    if (retry := agent.queue.continuation) and retry.retry and derived.is_temporary_stop and derived.until < retry.at:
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
    row = agent.row
    if row is not None and state is not State.ENDED and row.phase not in ACTIVE_PHASES and not agent.is_resting:
        summary = " · ".join(filter(None, (row.phase, row.error, summary)))
    summary = " · ".join(filter(None, (describe_pull_request_updates(agent, state), summary)))
    dim = state in {State.SILENT, State.ELSEWHERE} or (state is State.ENDED and not (row and row.crashed))
    return AgentDisplayStatus(state, state.value, summary, derived.since, dim)


def _describe_limit(agent: AgentView, now: float) -> str:
    status = agent.status(now)
    summary = format_usage_limit_summary(status.until, status.summary, now)
    if not agent.will_continue(now):
        return summary
    return "about to continue" if status.has_usage_limit_reset(now) else f"{summary}, then continues"


def _build_status_for_users_own_inbox(agent: AgentView) -> AgentDisplayStatus:
    mail = agent.mail
    if mail.unseen_count:
        summary = f"{mail.unseen_count} message{'s' if mail.unseen_count > 1 else ''} for you"
        return AgentDisplayStatus(State.YOU, State.YOU.value, summary, parse_timestamp(mail.oldest_unseen_at))
    return AgentDisplayStatus(State.YOU, State.YOU.value, "no new mail", None, doubtful=True)


def _build_stale_agent_status(agent: AgentView, now: float) -> AgentDisplayStatus:
    last_seen = parse_timestamp(agent.entry.last_seen)
    parts = [f"last seen {format_age(now - last_seen)} ago" if last_seen is not None else "never seen"]
    unread = agent.mail.unread
    if unread:
        parts.insert(0, f"{unread} unread")
    if agent.entry.state is not None and agent.entry.state is not State.IDLE:
        parts.append(f"was {agent.entry.state.value}{': ' + agent.entry.summary if agent.entry.summary else ''}")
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
