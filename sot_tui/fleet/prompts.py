"""Determines which agents accept prompts, and which prompt queue belongs to each. No I/O."""

from __future__ import annotations

from sot_tui.agents import catalog
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import needs, state as rules
from sot_tui.fleet.values import MAIL, PromptQueue, State

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session
    from sot_tui.fleet.values import Agent, Fleet, RowSnapshot

PLUGIN, SERVER, KEYS = "plugin", "server", "keys"
"""The values of `AgentDefinition.prompts_by`."""

NO_QUEUE = PromptQueue()
_PROCESS_KEY = "process:"


def get_prompt_queue_key(fleet: Fleet, agent: Agent) -> str:
    """Return the key of an agent's prompt queue, or "" if the agent only accepts mail.

    The key stays the same when the agent registers an address or clears its conversation, unlike its key in the agent
    list.
    """
    row, session = rules.find_terminal(fleet, agent), rules.find_session(fleet, agent)
    if row is not None:
        can_type = agent_kind_in_terminal(row) in catalog.BUILT_IN or row.runs in catalog.BUILT_IN
        return rules.make_agent_key_for_terminal(row.id) if session or can_type else ""
    return get_prompt_queue_key_for_session(session) if session else ""


def agent_kind_in_terminal(row: RowSnapshot | None) -> str:
    """Return the kind of agent (such as `codex`) that runs in a sot-tui terminal, or "" if there is none."""
    if row is None:
        return ""
    reporting = catalog.find_agent_by_app_name(row.report.app) if row.running != "" else None
    return row.agent if row.is_agent else row.runs or (reporting.key if reporting else "")


def get_prompt_queue_key_for_session(session: Session) -> str:
    """Return the key of the prompt queue for a session that runs outside sot-tui's terminals.

    Returns "" if there is no way to send prompts to the session.
    """
    route = "" if session.elsewhere else catalog.get_agent_definition(session.agent).prompts_by
    if route == PLUGIN:
        return f"{_PROCESS_KEY}{session.agent}:{session.pid}"
    return f"thread:{session.agent}:{session.id}" if route == SERVER else ""


def is_queue_tied_to_process(key: str) -> bool:
    """Return whether a prompt queue belongs to one agent process, and so is lost when that agent restarts."""
    return key.startswith(_PROCESS_KEY)


def lacks_our_hooks(fleet: Fleet, agent: Agent) -> bool:
    """Return whether a Claude Code session outside sot-tui's terminals shows no sign of sot-tui's hooks.

    Such a session probably lacks sot-tui's plugin too.
    """
    session = rules.find_session(fleet, agent)
    return session is not None and not session.door and is_queue_tied_to_process(get_prompt_queue_key(fleet, agent))


def has_dialog_blocking_prompts(fleet: Fleet, agent: Agent, now: float) -> bool:
    """Return whether the agent shows a dialog that must be answered before it can be sent a prompt.

    A question that the agent asked in plain text does not count as a dialog.
    """
    verdict = rules.get_state_with_source(fleet, agent, now)
    is_text_question = verdict.fact == "question" or verdict.source == MAIL
    # Outside our terminals, rejecting Codex's plan leaves no trace. Only the next prompt clears the request.
    requests = rules.list_pending_non_dialog_requests(fleet, agent)
    is_text_question |= bool(requests) and all(
        request.door == needs.KEYS and not request.options for request in requests
    )
    return verdict.state is State.BLOCKED and not is_text_question


def accepts_prompts(fleet: Fleet, agent: Agent) -> bool:
    """Return whether prompts can be sent to this entry of the agent list.

    False for shells, the user, and agents that can only be reached by mail.
    """
    return bool(get_prompt_queue_key(fleet, agent))


def get_prompt_queue(fleet: Fleet, agent: Agent) -> PromptQueue:
    return fleet.queues.get(get_prompt_queue_key(fleet, agent), NO_QUEUE) if fleet.queues else NO_QUEUE
