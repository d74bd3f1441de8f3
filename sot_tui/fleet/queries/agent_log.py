"""Finds a listed agent's conversation log, also after the agent has ended."""

from collections.abc import Mapping

from sot_tui.agents import catalog, conversations
from sot_tui.agents.transcripts.reading import logs
from sot_tui.base import paths
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView


def find_transcript(home: CommHome, environ: Mapping[str, str], agent: AgentView) -> tuple[str, str, str]:
    """Return the kind of agent, the log's path and the conversation's id. The path is "" if we cannot read one."""
    session = agent.session
    row = agent.row
    if session and session.transcript:
        path = session.transcript if logs.has_transcript_reader(session.agent) else ""
        return session.agent, path, session.id
    if row is None or not row.is_agent or not logs.has_transcript_reader(row.agent):
        return "", "", ""
    # No session names the log, as after the agent has ended. Find it by the conversation id stored for the terminal.
    definition = catalog.get_agent_definition(row.agent)
    row_folder = paths.row_folder(environ, row.id)
    conversation = conversations.read_conversation_id(home, row_folder, row.agent)
    if not (conversation and definition.conversation):
        return "", "", ""
    folder = conversations.read_stored_agent_config_folder(home, row_folder, row.agent)
    files = conversations.find_transcript_files(definition, folder or definition.config_folder(environ), conversation)
    return row.agent, files[0] if files else "", conversation
