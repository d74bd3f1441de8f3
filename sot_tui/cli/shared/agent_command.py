"""What comes before a command that an agent runs, which may be inside its sandbox, or outside with our approval."""

import os

from sot_tui.agents.talk import trusted_program
from sot_tui.comm.home import get_current_comm_home
lazy from sot_tui.cli.shared.sandbox_failure import explain_failure_in_sandbox
lazy from sot_tui.identity.server_thread import prepare_subcommand_environment

_TALK_COMMANDS = ("poll", "status", "send", "ask", "answer", "join", "plan", "review", "context", "show")
"""Those that a sandbox can keep from working."""


def prepare(command: str) -> None:
    """Adjust this process's environment."""
    if command == "poll":
        drop_writable_folders_from_path()
    if os.environ.get("CODEX_THREAD_ID"):  # it may have the environment of a shared server
        prepare_subcommand_environment(get_current_comm_home(), os.environ, command)


def drop_writable_folders_from_path() -> None:
    """In a process that runs without a question, git or ssh must not be a file that the agent has written."""
    if workspace := os.environ.get("SOT_WORKSPACE_ROOT"):
        writable = trusted_program.find_writable_folders(os.environ, workspace)
        os.environ["PATH"] = trusted_program.build_trusted_path(os.environ, writable)


def explain_certain_failure(args: list[str]) -> str | None:
    """Return the error of a command that the agent's sandbox keeps from working, or None."""
    if args[0] not in _TALK_COMMANDS:
        return None
    home = get_current_comm_home()
    folder = home.path if os.path.exists(home.path) else os.path.dirname(home.path)
    if os.access(folder, os.W_OK) or not os.path.exists(folder):
        return None
    return explain_failure_in_sandbox(home, os.environ, args)
