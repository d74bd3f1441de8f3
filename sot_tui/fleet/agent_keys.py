"""Spells the keys under which agents are stored and sent. Stored files and scripts use them, so they never change.

An address contains no colon, and every other key does.
"""

from sot_tui.agents import catalog
from sot_tui.base.text import short_hash
from sot_tui.fleet.terminals import agent_kind_in_terminal
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.values.terminals import RowSnapshot

PLUGIN = "plugin"
SERVER = "server"
"""The values of `AgentDefinition.prompts_by` that need no terminal."""

_ROW = "row:"
_SESSION = "session:"
_PROCESS = "process:"


def make_terminal_agent_id(row: str) -> str:
    """Return the id of the agent in the terminal with this id."""
    return f"{_ROW}{row}"


def parse_terminal_id(key: str) -> str:
    """Return the id of the terminal that a key names, or "" if it names none."""
    return key.removeprefix(_ROW) if key.startswith(_ROW) else ""


def make_planned_task_id(unique: str) -> str:
    return f"task:{unique}"


def make_unplanned_task_id(folder: str) -> str:
    """Return the id of a task that was started by hand. It is the work in that folder, whichever agent does it."""
    return make_planned_task_id(short_hash(ascii(folder)))


def make_conversation_key(session: Session) -> str:
    return f"{_SESSION}{session.agent}:{session.id}"


def is_conversation_key(key: str) -> bool:
    return key.startswith(_SESSION)


def make_queue_key(row: RowSnapshot | None, session: Session | None) -> str:
    """Return the key of an agent's prompt queue, or "" if there is no way to send it prompts.

    The key stays the same when the agent registers an address or clears its conversation.
    """
    if row is not None:
        can_prompt = (
            session or agent_kind_in_terminal(row) in catalog.BUILT_IN or row.foreground_agent in catalog.BUILT_IN
        )
        return make_terminal_agent_id(row.id) if can_prompt or row.takes_task else ""
    if session is None or session.elsewhere:
        return ""
    route = catalog.get_agent_definition(session.agent).prompts_by
    if route == PLUGIN:
        return f"{_PROCESS}{session.agent}:{session.pid}"
    return f"thread:{session.agent}:{session.id}" if route == SERVER else ""


def is_queue_tied_to_process(key: str) -> bool:
    """Return whether a prompt queue belongs to one agent process, and so is lost when that agent restarts."""
    return key.startswith(_PROCESS)
