"""The adapter of Codex."""

import os
import re
from collections.abc import Callable, Mapping, Sequence

from sot_tui.agents import codex
from sot_tui.agents.adapters.interface import AgentAdapter, AgentRights, AgentRun, ProposedPlan, ToolCaller
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
lazy from sot_tui.agents import carried_rules, project_rules
lazy from sot_tui.agents.adapters import codex_instructions, permissions
lazy from sot_tui.agents.carried_rules import ProjectCopies
lazy from sot_tui.agents.chosen_model import ModelChoice
lazy from sot_tui.agents.definition import Argv
lazy from sot_tui.agents.doors import codex_fork
lazy from sot_tui.agents.project_rules import AgentInProject
lazy from sot_tui.agents.sandboxes.codex import CodexSandbox
lazy from sot_tui.agents.sandboxes.interface import AgentSandbox
lazy from sot_tui.agents.sessions import codex_files, codex_questions, codex_settings
lazy from sot_tui.agents.sessions.session import AsyncQuestion, CachedFileReader, Session, get_nested_text
lazy from sot_tui.agents.talk import codex_rules, codex_tools
lazy from sot_tui.agents.transcripts import codex_model
lazy from sot_tui.agents.transcripts.codex_records import FORMAT
lazy from sot_tui.agents.transcripts.events import TranscriptFormat
lazy from sot_tui.base import processes, runner

QUEUE_SECS = 20.0
_PROOF_SECS = 3.0


class CodexAdapter(AgentAdapter):
    """Implements `AgentAdapter` for Codex. The base class documents each method."""

    def load_transcript_format(self) -> TranscriptFormat:
        return FORMAT

    def read_conversation_names(self, files: CachedFileReader, folder: str) -> dict[str, str]:
        return codex_files.read_thread_names(files, folder)

    def read_chosen_model(self, transcript: str) -> ModelChoice | None:
        return codex_model.read_last_model(transcript)

    def find_pending_plan(
        self, files: CachedFileReader, session: Session, environ: Mapping[str, str]
    ) -> ProposedPlan | None:
        return codex_files.find_pending_plan(files, session, environ)

    def format_answer(self, question: AsyncQuestion, answer: str) -> str:
        return codex_questions.format_answer(question, answer)

    def queue_message(self, session: Session, message: str) -> bool:
        """Run `codex queue` with the session's own executable and config folder."""
        # The session may use another version or account than ours, so its own program and folder are used.
        program = processes.read_executable(session.pid)
        environ = processes.read_selected_env_vars(session.pid, ("HOME", codex.TABLE.folder_variable))
        if not program or os.path.basename(program) != codex.TABLE.program or environ is processes.UNKNOWN:
            return False
        argv = [program, "queue", "--thread", session.id, "--message", message]
        return runner.run_program(argv, QUEUE_SECS, env=environ, cwd="/").code == 0

    def prove_deprecated_options(self, environ: Mapping[str, str]) -> str:
        """Check that Codex still obeys `-c`.

        Nothing else sets the PATH of its commands, trusts a worktree for one run, or confines a reviewer.
        """
        argv = (codex.TABLE.program, "-c", "features.hooks=false", "features", "list")
        result = runner.run_program(argv, _PROOF_SECS, env=environ, cwd=environ["HOME"])
        if not re.search(rb"(?m)^hooks .* false$", result.stdout):
            raise RefusedError("it no longer obeys -c, so it cannot be started or review from here. Upgrade sot-tui")
        return "it still obeys -c"

    def create_fork(self, argv: Argv, environ: Mapping[str, str], folder: str, conversation: str) -> str:
        return codex_fork.fork_thread(argv, environ, folder, conversation)

    def has_folder_option(self, arguments: Sequence[str]) -> bool:
        return any(argument.startswith(("-C", "--cd")) for argument in arguments)

    def trusts_folder(self, environ: Mapping[str, str], project: str) -> bool | None:
        answer = permissions.read_codex_trust(environ, project)
        return None if answer is None else answer == "trusted"

    def lacks_login(self, environ: Mapping[str, str], project: str) -> bool:
        return permissions.lacks_codex_login(environ, project)

    def find_first_question(self, environ: Mapping[str, str], project: str) -> str:
        return permissions.find_codex_first_question(environ, project)

    def carry_deny_rules(self, setup: Argv, agent: AgentInProject, find_copies: Callable[[], ProjectCopies]) -> Argv:
        return carried_rules.add_codex_rules(setup, agent, find_copies)

    def loses_rules_with_server(self, agent: AgentInProject) -> bool:
        """Its client replaces a permission profile with a plain sandbox mode, in which every file can be read."""
        try:
            return any(rule.denies and rule.profile for rule in project_rules.list_codex_rules(agent))
        except RefusedError:
            return True

    def describe_stops(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> str | None:
        return permissions.describe_codex_stops(environ, project, arguments)

    def is_guarded(self, environ: Mapping[str, str], project: str, arguments: Sequence[str]) -> bool | None:
        return permissions.is_codex_guarded(environ, project, arguments)

    def build_tool_arguments(self, environ: Mapping[str, str], folder: str, server: Argv) -> Argv:
        return codex_tools.build_arguments(environ, folder, server)

    def identify_caller(self, meta: object, pid: int, environ: Mapping[str, str]) -> ToolCaller:  # noqa: ARG002
        source = get_nested_text(meta, "x-codex-turn-metadata", "thread_source")
        parent = get_nested_text(meta, "x-codex-turn-metadata", "parent_thread_id")
        return ToolCaller(get_nested_text(meta, "threadId"), is_subagent=source == "subagent" or bool(parent))

    def forbids_command(self, environ: Mapping[str, str], arguments: Sequence[str], commands: Sequence[Argv]) -> bool:  # noqa: ARG002
        return codex_rules.forbids_command(environ, commands)

    def read_rights(self, run: AgentRun, environ: Mapping[str, str]) -> AgentRights | None:
        """Ask its server. Without one, only a log that was written since its start tells the mode."""
        session = run.session
        if session is None:
            return None
        if run.is_resting:
            mode = codex_settings.read_last_mode(session.transcript)
        else:
            sockets = [f"{session.account or codex.TABLE.config_folder(environ)}/{codex.SHARED_SOCKET}"]
            if run.row_folder:
                sockets.insert(0, paths.answer_socket_path(run.row_folder))
            mode = codex_settings.fetch_mode(sockets, session.id)
            if mode is None and run.started_at:
                mode = codex_settings.read_last_mode(session.transcript, run.started_at)
        return AgentRights(mode.is_guarded, mode.may_only_read) if mode else None

    def build_briefing_arguments(
        self, environ: Mapping[str, str], arguments: Sequence[str], folder: str, brief: Callable[[], str]
    ) -> tuple[str, ...]:
        text = brief()
        return codex_instructions.build_arguments(environ, folder, arguments, text) if text else ()

    def pass_on_trust(self, environ: Mapping[str, str], repository: str, folders: Sequence[str]) -> tuple[str, ...]:
        return permissions.build_codex_trust_arguments(environ, repository, folders)

    def load_sandbox(self) -> AgentSandbox:
        return CodexSandbox()
