"""What comes before a verb that an agent runs, which may be inside its sandbox, or outside with our approval."""

# ruff: noqa: PLC0415  (most commands need none of these imports)

from __future__ import annotations

import os

from sot_tui.agents.talk import message_verbs, trusted_program
from sot_tui.comm.home import get_current_comm_home


def prepare(args: list[str]) -> list[str]:
    """Adjust this process's environment, and return the arguments as the agent wrote them."""
    verb = args[0]
    workspace = os.environ.get("SOT_WORKSPACE_ROOT")
    if workspace and verb in message_verbs.TALK_VERBS:
        # These run without a question, so git or ssh must not be a file that the agent has written.
        writable = trusted_program.find_writable_folders(os.environ, workspace)
        os.environ["PATH"] = trusted_program.build_trusted_path(os.environ, writable)
    if os.environ.get("CODEX_THREAD_ID"):  # it may have the environment of a shared server
        from sot_tui.caller.server_thread import prepare_subcommand_environment

        prepare_subcommand_environment(get_current_comm_home(), os.environ, verb)
    if os.environ.get("SOT_TUI_SANDBOX"):  # our hook may have encoded the arguments
        from sot_tui.agents.talk.message_commands import decode_arguments

        return decode_arguments(args)
    return args


def explain_certain_failure(args: list[str]) -> str | None:
    """Return the error of a command that the agent's sandbox keeps from working, or None."""
    if args[0] not in (*message_verbs.TALK_VERBS, *message_verbs.WRITING_VERBS):
        return None
    home = get_current_comm_home()
    folder = home.path if os.path.exists(home.path) else os.path.dirname(home.path)
    if os.access(folder, os.W_OK) or not os.path.exists(folder):
        return None
    from sot_tui.verbs.shared.sandbox_failure import explain_failure_in_sandbox

    return explain_failure_in_sandbox(home, os.environ, args)
