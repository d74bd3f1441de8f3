"""Determines which agents accept prompts, and which prompt queue belongs to each. No I/O."""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import PromptQueue

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.values import Agent, Fleet, RowSeen

PLUGIN, SERVER, KEYS = "plugin", "server", "keys"
"""The values of `Table.prompts_by`."""

NO_QUEUE = PromptQueue()


def target_of(fleet: Fleet, agent: Agent) -> str:
    """Return the key of an agent's prompt queue, or "" if it only accepts mail.

    Unlike the agent's list key, this key does not change when the agent joins or clears its conversation.
    """
    row, session = rules.row_of(fleet, agent), rules.session_of(fleet, agent)
    if row is not None:
        can_type = agent_in(row) in catalog.SHIPPED or row.runs in catalog.SHIPPED
        return rules.row_key(row.id) if session or can_type else ""
    return session_target(session) if session else ""


def agent_in(row: RowSeen | None) -> str:
    """Return the kind of agent (such as `codex`) that runs in one of our terminals, or "" if there is none."""
    if row is None:
        return ""
    reporting = catalog.reporting(row.report.app) if row.running != "" else None
    return row.agent if row.is_agent else row.runs or (reporting.key if reporting else "")


def session_target(session: Session) -> str:
    """Return the queue key of a session in another terminal, or an empty string if prompts cannot reach it."""
    route = "" if session.elsewhere else catalog.table_of(session.agent).prompts_by
    if route == PLUGIN:
        return f"process:{session.agent}:{session.pid}"
    return f"thread:{session.agent}:{session.id}" if route == SERVER else ""


def takes_prompts(fleet: Fleet, agent: Agent) -> bool:
    """Return whether prompts can be sent to this entry. False for shells, the user, and peers with only an inbox."""
    return bool(target_of(fleet, agent))


def queue_of(fleet: Fleet, agent: Agent) -> PromptQueue:
    return fleet.queues.get(target_of(fleet, agent), NO_QUEUE) if fleet.queues else NO_QUEUE
