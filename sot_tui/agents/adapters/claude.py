"""The adapter of Claude Code."""

import json
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from sot_tui.agents import claude
from sot_tui.agents.adapters.interface import AgentAdapter, ToolCaller
lazy from sot_tui.agents import carried_rules
lazy from sot_tui.agents.adapters import permissions
lazy from sot_tui.agents.carried_rules import ProjectCopies
lazy from sot_tui.agents.channels import claude_choices
lazy from sot_tui.agents.definition import Argv
lazy from sot_tui.agents.project_rules import AgentInProject
lazy from sot_tui.agents.report import StatusReport
lazy from sot_tui.agents.sandboxes.claude import ClaudeSandbox
lazy from sot_tui.agents.sandboxes.interface import AgentSandbox
lazy from sot_tui.agents.sessions import claude_files
lazy from sot_tui.agents.sessions.session import CachedFileReader
lazy from sot_tui.agents.talk import claude_rules
lazy from sot_tui.agents.talk.tools import SERVER
lazy from sot_tui.agents.transcripts import claude_records
lazy from sot_tui.agents.transcripts.claude_records import FORMAT
lazy from sot_tui.agents.transcripts.events import TranscriptFormat

_MANAGED_SERVERS = "managed-mcp.json"
"""With this file of an administrator's, Claude Code exits if its command line names a server."""


class ClaudeAdapter(AgentAdapter):
    """Implements `AgentAdapter` for Claude Code. The base class documents each method."""

    editing_mode = "accept edits"

    def load_transcript_format(self) -> TranscriptFormat:
        return FORMAT

    def read_status(self, files: CachedFileReader, folder: str, pid: int) -> StatusReport:
        return claude_files.read_session_status(files, folder, pid)

    def has_subagent_call_finished(self, files: CachedFileReader, event: Mapping[str, Any], since: float) -> bool:
        return claude_records.has_requested_tool_call_finished(files, event, since)

    def is_dialog_complete(self, labels: Sequence[str]) -> bool:
        return claude_choices.is_last_option_refusal(labels)

    def trusts_folder(self, environ: Mapping[str, str], project: str) -> bool | None:
        return permissions.does_claude_trust(environ, project)

    def lacks_login(self, environ: Mapping[str, str], project: str) -> bool:
        return permissions.lacks_claude_login(environ, project)

    def find_first_question(self, environ: Mapping[str, str], project: str) -> str:
        return permissions.find_claude_first_question(environ, project)

    def carry_deny_rules(self, setup: Argv, agent: AgentInProject, find_copies: Callable[[], ProjectCopies]) -> Argv:
        return carried_rules.add_claude_rules(setup, agent, find_copies)

    def describe_stops(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> str | None:
        return permissions.describe_claude_stops(environ, project, arguments)

    def is_guarded(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> bool | None:
        return permissions.is_claude_guarded(environ, project, arguments)

    def build_tool_arguments(self, environ: Mapping[str, str], folder: str, server: Argv) -> Argv:  # noqa: ARG002
        admin_folders = map(os.path.dirname, claude.TABLE.managed_settings)
        if any(os.path.lexists(f"{admin_folder}/{_MANAGED_SERVERS}") for admin_folder in admin_folders):
            return ()
        # Without `alwaysLoad`, the model would have to search for the tools first.
        config = {"mcpServers": {SERVER: {"command": server[0], "args": server[1:], "alwaysLoad": True}}}
        return f"--mcp-config={json.dumps(config)}", f"--allowedTools=mcp__{SERVER}"

    def identify_caller(self, meta: object, pid: int, environ: Mapping[str, str]) -> ToolCaller:  # noqa: ARG002
        """A call does not tell a sub-agent from its parent, so a hook refuses those (`hooks/subagent.py`)."""
        return ToolCaller(claude_files.read_conversation_id(claude.TABLE.config_folder(environ), pid))

    def forbids_command(self, environ: Mapping[str, str], arguments: Sequence[str], commands: Sequence[Argv]) -> bool:
        return claude_rules.forbids_command(environ, arguments, commands)

    def forbids_tool(self, environ: Mapping[str, str], arguments: Sequence[str], tool: str) -> bool:
        return claude_rules.forbids_tool(environ, arguments, tool)

    def load_sandbox(self) -> AgentSandbox:
        return ClaudeSandbox()
