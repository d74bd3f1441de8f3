"""The adapter of Claude Code."""

# ruff: noqa: PLC0415  (hooks load this module, so a capability imports its own code)

from __future__ import annotations

from sot_tui.agents.adapters.interface import AgentAdapter
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from typing import Any

    from sot_tui.agents.carried_rules import ProjectCopies
    from sot_tui.agents.definition import Argv
    from sot_tui.agents.project_rules import AgentInProject
    from sot_tui.agents.report import StatusReport
    from sot_tui.agents.sandboxes.interface import AgentSandbox
    from sot_tui.agents.sessions.session import CachedFileReader
    from sot_tui.agents.transcripts.events import TranscriptFormat


class ClaudeAdapter(AgentAdapter):
    """Implements `AgentAdapter` for Claude Code. The base class documents each method."""

    editing_mode = "accept edits"

    def load_transcript_format(self) -> TranscriptFormat:
        from sot_tui.agents.transcripts.claude_records import FORMAT

        return FORMAT

    def read_status(self, files: CachedFileReader, folder: str, pid: int) -> StatusReport:
        from sot_tui.agents.sessions import claude_files

        return claude_files.read_session_status(files, folder, pid)

    def has_subagent_call_finished(self, files: CachedFileReader, event: Mapping[str, Any], since: float) -> bool:
        from sot_tui.agents.transcripts import claude_records

        return claude_records.has_requested_tool_call_finished(files, event, since)

    def is_dialog_complete(self, labels: Sequence[str]) -> bool:
        from sot_tui.agents.channels import claude_choices

        return claude_choices.is_last_option_refusal(labels)

    def trusts_folder(self, environ: Mapping[str, str], project: str) -> bool | None:
        from sot_tui.agents.adapters import permissions

        return permissions.does_claude_trust(environ, project)

    def lacks_login(self, environ: Mapping[str, str], project: str) -> bool:
        from sot_tui.agents.adapters import permissions

        return permissions.lacks_claude_login(environ, project)

    def find_first_question(self, environ: Mapping[str, str], project: str) -> str:
        from sot_tui.agents.adapters import permissions

        return permissions.find_claude_first_question(environ, project)

    def carry_deny_rules(self, setup: Argv, agent: AgentInProject, find_copies: Callable[[], ProjectCopies]) -> Argv:
        from sot_tui.agents import carried_rules

        return carried_rules.add_claude_rules(setup, agent, find_copies)

    def describe_stops(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> str | None:
        from sot_tui.agents.adapters import permissions

        return permissions.describe_claude_stops(environ, project, arguments)

    def is_guarded(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> bool | None:
        from sot_tui.agents.adapters import permissions

        return permissions.is_claude_guarded(environ, project, arguments)

    def forbids_command(
        self, environ: Mapping[str, str], arguments: Sequence[str], folder: str, spellings: Sequence[str]
    ) -> bool:
        from sot_tui.agents import project_rules
        from sot_tui.agents.sessions.session import parse_pid
        from sot_tui.base import processes

        # Its command line also has the rules that an alias or its definition file adds.
        pid = parse_pid(environ.get("CLAUDE_PID", ""))
        command_line = processes.read_arguments_or_process_name(pid)[1:] if pid else []
        return project_rules.does_claude_forbid_command(environ, (*arguments, *command_line), folder, spellings)

    def load_sandbox(self) -> AgentSandbox:
        from sot_tui.agents.sandboxes.claude import ClaudeSandbox

        return ClaudeSandbox()
