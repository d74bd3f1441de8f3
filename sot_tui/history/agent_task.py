"""Finds a listed agent's conversation log, also after the agent has ended, and reads its task from it."""

from __future__ import annotations

from contextlib import suppress

from sot_tui.agents import catalog, conversations
from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import read_excerpt
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.task_text import CONTEXT_START

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.agent_view import AgentView

_MAX_CHARS = 16_000


def find_transcript(home: CommHome, environ: Mapping[str, str], agent: AgentView) -> tuple[str, str, str]:
    """Return the kind of agent, the log's path and the conversation's id. The path is "" if we cannot read one."""
    session, row = agent.session, agent.row
    if session and session.transcript:
        return session.agent, session.transcript * logs.has_transcript_reader(session.agent), session.id
    if row is None or not row.is_agent or not logs.has_transcript_reader(row.agent):
        return "", "", ""
    table, row_folder = catalog.get_agent_definition(row.agent), paths.row_folder(environ, row.id)
    conversation = conversations.read_conversation_id(home, row_folder, row.agent)
    if not (conversation and table.conversation):
        return "", "", ""
    folder = conversations.read_stored_agent_config_folder(home, row_folder, row.agent)
    files = conversations.find_transcript_files(table, folder or table.config_folder(environ), conversation)
    return row.agent, "".join(files[:1]), conversation


def read_task(home: CommHome, environ: Mapping[str, str], agent: AgentView) -> str:
    """Return the whole task that an agent was started with, or as much of it as is known. Blocks."""
    first_line, prompt = agent.row.task if agent.row else "", ""
    with suppress(OSError):
        kind, path, conversation = find_transcript(home, environ, agent)
        prompt = path and read_excerpt(logs.open_transcript(kind, path, conversation), (), _MAX_CHARS).first_prompt
    # After a hand-over or `/clear`, the conversation begins with something else.
    return prompt.partition(CONTEXT_START)[0] if prompt.strip().startswith(first_line[:40]) and prompt else first_line
