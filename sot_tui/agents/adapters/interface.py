"""What sot-tui can do with an agent. Facts that need no code are in its `AgentDefinition`."""

# ruff: noqa: ARG002  (the defaults ignore their arguments)

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from sot_tui.agents.report import NO_REPORT, StatusReport
from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
lazy from sot_tui.agents.carried_rules import ProjectCopies
lazy from sot_tui.agents.chosen_model import ModelChoice
lazy from sot_tui.agents.definition import AgentDefinition, Argv
lazy from sot_tui.agents.permission_modes import read_shown_permission_mode
lazy from sot_tui.agents.project_rules import AgentInProject
lazy from sot_tui.agents.sandboxes.interface import AgentSandbox
lazy from sot_tui.agents.sessions.session import AsyncQuestion, CachedFileReader, Session
lazy from sot_tui.agents.transcripts.events import TranscriptFormat


class ProposedPlan(Record):
    """A plan that an agent proposed at the end of a session's last turn."""

    session: str
    row: str
    since: float
    question: str
    markdown: str


class AgentRun(Record):
    """An agent on this machine, with what is needed to find its present permission mode."""

    definition: AgentDefinition
    session: Session | None
    row_folder: str = ""
    """Its terminal's state folder; empty in any other terminal."""
    started_at: float | None = None
    is_resting: bool = False
    """We have stopped it, and it will be resumed in its last mode."""


class AgentRights(Record):
    is_guarded: bool
    """It runs in a sandbox, or in a mode that asks or judges."""
    may_only_read: bool
    """It may only read, or only plan."""


class ToolCaller(Record):
    """Who has called one of our tools."""

    conversation: str = ""
    """Empty if it is not known."""
    is_subagent: bool = False


class AgentAdapter:
    """An agent's capabilities. The default methods describe an agent that lacks the capability.

    Adapters keep no state, and their methods may block. `folder` is always a config folder of the agent.
    """

    editing_mode: str | None = None
    """The start mode in which it may only edit, if our hook can then allow it a command."""

    def load_transcript_format(self) -> TranscriptFormat | None:
        """Return how to find and search past conversations."""
        return None

    def read_conversation_names(self, files: CachedFileReader, folder: str) -> dict[str, str]:
        """Return the names that are stored outside the transcripts, by conversation id."""
        return {}

    def read_chosen_model(self, transcript: str) -> ModelChoice | None:
        """Return the model that a conversation is set to, if its transcript records each choice."""
        return None

    def read_status(self, files: CachedFileReader, folder: str, pid: int) -> StatusReport:
        """Read what one process is doing now, without a scan of all sessions."""
        return NO_REPORT

    def has_subagent_call_finished(self, files: CachedFileReader, event: Mapping[str, Any], since: float) -> bool:
        """Return whether the tool call in a sub-agent's hook event is known to have finished after `since`."""
        return False

    def is_dialog_complete(self, labels: Sequence[str]) -> bool:
        """Return whether a permission dialog with these options is known to be fully drawn."""
        return False

    def find_pending_plan(
        self, files: CachedFileReader, session: Session, environ: Mapping[str, str]
    ) -> ProposedPlan | None:
        """Return a plan that may await approval in a menu. In our own terminals, the caller checks the screen."""
        return None

    def format_answer(self, question: AsyncQuestion, answer: str) -> str:
        """Return the message from the user that answers a question for which the agent has not waited."""
        return answer

    def queue_message(self, session: Session, message: str) -> bool:
        """Put text in the agent's own queue by running its program, and return whether it was accepted."""
        return False

    def trusts_folder(self, environ: Mapping[str, str], project: str) -> bool | None:
        """Return whether the agent starts in a project without a question of trust, or None if that is unknown."""
        return None

    def lacks_login(self, environ: Mapping[str, str], project: str) -> bool:
        """Return whether its files and variables hold no login. False if that is unknown."""
        return False

    def find_first_question(self, environ: Mapping[str, str], project: str) -> str:
        """Describe any other one-time question that it asks at start, as a phrase like "whether to…"."""
        return ""

    def pass_on_trust(self, environ: Mapping[str, str], repository: str, folders: Sequence[str]) -> tuple[str, ...]:
        """Return arguments that extend the user's trust in a repository to its worktree's `folders`, for one run."""
        return ()

    def carry_deny_rules(self, setup: Argv, agent: AgentInProject, find_copies: Callable[[], ProjectCopies]) -> Argv:
        """Return `setup`, the arguments that we add, so that the user's rules about files also cover our copies."""
        return setup

    def loses_rules_with_server(self, agent: AgentInProject) -> bool:
        """Return whether the user has rules about files that it would ignore as the client of a server."""
        return False

    def describe_stops(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> str | None:
        """Say when its permission mode waits for the user, as in "asks before…". Empty for never; None if unknown."""
        return None

    def is_guarded(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> bool | None:
        """Return whether it would start in a sandbox, or in a mode that asks or judges. None if that is unknown."""
        return None

    def build_tool_arguments(self, environ: Mapping[str, str], folder: str, server: Argv) -> Argv:
        """Return the arguments that give it our tools, approved, for one run. `server` starts their MCP server."""
        return ()

    def identify_caller(self, meta: object, pid: int, environ: Mapping[str, str]) -> ToolCaller:
        """Work out who has called a tool, from the call's `_meta` and the agent's process."""
        return ToolCaller()

    def forbids_command(self, environ: Mapping[str, str], arguments: Sequence[str], commands: Sequence[Argv]) -> bool:
        """Return whether the user's rules may deny, or ask for, any of these commands. Raises RefusedError if unknown.

        The agent must be an ancestor of this process, with this environment and the user's `arguments`.
        """
        return True

    def forbids_tool(self, environ: Mapping[str, str], arguments: Sequence[str], tool: str) -> bool:
        """Like `forbids_command`, for a tool by its full name."""
        return True

    def read_rights(self, run: AgentRun, environ: Mapping[str, str]) -> AgentRights | None:
        """Return what the agent may do now, or None if that is unknown. By default, its screen has to show its mode."""
        if not run.row_folder or not (run.started_at or run.is_resting):
            return None
        # The stored mode may be that of an earlier start, with other arguments.
        since = 0.0 if run.is_resting else run.started_at or 0.0
        mode = read_shown_permission_mode(Disk(), run.definition, run.row_folder, since)
        modes = [name for name, _ in run.definition.modes]
        if mode not in modes:
            return None
        # The first of the modes only plans, and the last has no checks.
        return AgentRights(is_guarded=mode != modes[-1], may_only_read=mode == modes[0])

    def build_briefing_arguments(
        self, environ: Mapping[str, str], arguments: Sequence[str], folder: str, brief: Callable[[], str]
    ) -> tuple[str, ...]:
        """Return arguments that brief an agent which has no hook for it. `brief` returns the text."""
        return ()

    def load_sandbox(self) -> AgentSandbox | None:
        """Return its own sandbox, if it has one in which a planned task can work without asking."""
        return None

    def find_sandbox(self, arguments: Argv) -> AgentSandbox | None:
        """Return its sandbox if these arguments start it in there."""
        sandbox = self.load_sandbox()
        return sandbox if sandbox and sandbox.is_in(arguments) else None

    def prove_deprecated_options(self, environ: Mapping[str, str]) -> str:
        """Try the deprecated options that we still need, and describe the result. Raises RefusedError or OSError."""
        return ""

    def create_fork(self, argv: Argv, environ: Mapping[str, str], folder: str, conversation: str) -> str:
        """Fork a conversation for work in `folder`, and return the fork's id, or "" if the agent forks at its start.

        `argv` is the agent's command line. Raises AgentUnavailable and OSError.
        """
        return ""

    def has_folder_option(self, arguments: Sequence[str]) -> bool:
        """Return whether the user's arguments name the folder that the agent works in."""
        return False
