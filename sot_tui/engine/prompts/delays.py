"""Decides whether a prompt must wait for a usage limit or a retry, and when a queued "continue" lapses. No I/O."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.fleet.evidence import SETTLE_SECS
from sot_tui.fleet.usage import format_local_time
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.queue_file import StoredPrompt

RESET_MARGIN_SECS = 3.0
"""Our clock may be ahead of the API's."""

_COMMANDS_WITHOUT_USAGE = frozenset({"/model", "/login", "/logout", "/usage", "/status", "/rename", "/exit", "/quit"})


def explain_delay(agent: AgentView, prompt: StoredPrompt, now: float) -> str:
    """Return what a prompt for an idle agent waits for, or "" if it can be sent."""
    if prompt.ignores_limit or prompt.text.partition(" ")[0] in _COMMANDS_WITHOUT_USAGE:
        return ""
    status, continuation = agent.status(now), prompt.continuation
    if status.reported is State.LIMITED and now < status.until + RESET_MARGIN_SECS:
        return f"limited until {format_local_time(status.until, now)}"
    if status.reported is State.LIMITED and 0 <= now - (status.since or 0.0) < SETTLE_SECS:
        return "it has just met a usage limit"  # its log, which has the exact time of the reset, is read a moment later
    if agent.continues_by_itself(now):
        return "it is about to continue by itself"
    if continuation and now < continuation.at:
        return f"it continues at {format_local_time(continuation.at, now)}"
    # Its log, which tells whether it has continued, can be behind its plugin or server.
    return "it is working" if continuation and status.state is State.WORKING else ""


def has_lapsed(agent: AgentView, prompt: StoredPrompt, now: float) -> bool:
    """Return whether a prompt is a "continue" for an agent that has gone on without it."""
    if prompt.continuation is None or prompt.attempt:
        return False
    status, session = agent.status(now), agent.session
    if session and prompt.continuation.session not in {"", session.id}:
        return True
    if session and session.transcript:
        return max(session.turn_started, session.finished) > prompt.queued_at
    is_restarting = agent.row is not None and agent.row.started > prompt.queued_at and status.is_starting
    return status.state in {State.WORKING, State.DONE} and not is_restarting and (status.since or 0) > prompt.queued_at
