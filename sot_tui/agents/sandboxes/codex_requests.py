"""Judges Codex's request to run a command outside its sandbox, for `doors/server_companion.py`.

Codex runs an approved command as it was written. So three things must hold: none of the user's rules is against it,
`hooks/approval/` allows what it does, and its first word is sure to be our own program.
"""

from __future__ import annotations

import os

from sot_tui.agents.sandboxes import codex_rules, codex_shell
from sot_tui.agents.sandboxes.codex_shell import POSIX_SHELLS, ShellCall
from sot_tui.agents.sessions import codex_settings
from sot_tui.agents.shell_words import has_quoted_backslash, split_here_document, split_literal_words
from sot_tui.agents.talk import message_verbs, poll_command, trusted_program
from sot_tui.base import program
from sot_tui.base.errors import RefusedError
from sot_tui.base.jsonline import get_str
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.runner import run_program

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.agents.sessions.codex_settings import ThreadSettings
    from sot_tui.agents.talk.trusted_program import WritableFolders

_SHELLS = frozenset(f"{folder}/{name}" for folder in ("/bin", "/usr/bin") for name in POSIX_SHELLS)
_DECISION_MODULE = "sot_tui.hooks.task_permission"
_DECISION_SECS = 30.0


class MistakeError(RefusedError):
    """The model can put this right by itself, so it is told how, and its user is not asked."""


def parse_shell_call(params: Mapping[str, Any]) -> ShellCall | None:
    """Return None for a command that is no line for a shell."""
    match split_literal_words(get_str(params, "command")):
        case [shell, "-c" | "-lc" as option, line]:
            return ShellCall(shell, option, line.strip(" \n"), get_str(params, "cwd"))
        case _:
            return None


def require_approvable(params: Mapping[str, Any], environ: Mapping[str, str], socket: str) -> None:
    """Raise RefusedError with the cause, unless a request may be approved. `environ` is that of the server."""
    call = parse_shell_call(params)
    if call is None or not _is_users_shell(call.shell, environ):
        raise RefusedError("it does not run in your user's shell")
    if not _is_plain_request(params):
        raise RefusedError("it asks for further permissions")
    if program.NAME not in call.line and call.line != poll_command.SCRIPT:
        raise RefusedError("it is no message command")
    head, here_document = split_here_document(call.line)
    if not call.is_posix and (here_document or has_quoted_backslash(head)):
        raise RefusedError("this shell may read its backslash or its input differently")
    try:
        thread = codex_settings.fetch_thread_settings(socket, get_str(params, "threadId"))
    except OSError as error:
        raise RefusedError("the settings of this conversation could not be read") from error
    if codex_rules.may_forbid_request(params, call.line, environ, thread.folder):
        raise RefusedError("your user's rules may ask for approval of it")
    if thread.is_subagent and message_verbs.begins_with_writing_verb(call.line):
        raise MistakeError("a subagent neither sends nor reads mail. Report to the agent that started you")
    if not poll_command.is_poll_command(call.line, environ):
        _require_permission(call, thread, environ)
    _require_own_program(call, thread, environ)


def _is_users_shell(shell: str, environ: Mapping[str, str]) -> bool:
    return shell in _SHELLS or (shell.startswith("/") and shell == environ.get("SHELL"))


def _is_plain_request(params: Mapping[str, Any]) -> bool:
    return (
        params.get("kind") in (None, "command")
        and params.get("environmentId") in (None, "local")
        and not params.get("additionalPermissions")
        and not params.get("networkApprovalContext")
    )


def _require_permission(call: ShellCall, thread: ThreadSettings, environ: Mapping[str, str]) -> None:
    """Have a child process decide, so that this long-lived one need not import the rules."""
    argv = (*trusted_program.ISOLATED_PYTHON, "-m", _DECISION_MODULE, call.folder, thread.id)
    try:
        result = run_program(argv, _DECISION_SECS, env=environ, stdin=call.line.encode())
    except (OSError, ValueError) as error:
        raise RefusedError("the rules for it could not be read") from error
    if result.code:
        raise RefusedError(result.stdout.decode(errors="replace") or "the rules for it could not be read")


def _require_own_program(call: ShellCall, thread: ThreadSettings, environ: Mapping[str, str]) -> None:
    """Raise RefusedError if the agent could make this call run any code but ours."""
    workspace = environ.get("SOT_WORKSPACE_ROOT") or thread.folder
    writable = trusted_program.find_writable_folders(environ, workspace, thread.folder, *thread.writable_folders)
    command_environ = _read_command_environment(call, thread, environ, writable)
    if cause := trusted_program.explain_why_nothing_is_trusted(command_environ, writable):
        raise RefusedError(cause)
    name, *arguments = split_literal_words(split_here_document(call.line)[0]) or [""]
    if arguments[:1] and arguments[0] in message_verbs.GIT_VERBS:
        _require_own_git(command_environ, workspace, writable)
    if call.line in poll_command.list_auto_approvable_poll_commands(command_environ, writable):
        return
    trusted = trusted_program.list_trusted_programs(command_environ, writable)
    if not trusted:
        raise RefusedError("you can write to what sot-tui would load")
    if name not in trusted:
        raise MistakeError(f"the program must be named {program.shell_quote(trusted[0])}")


def _read_command_environment(
    call: ShellCall, thread: ThreadSettings, environ: Mapping[str, str], writable: WritableFolders
) -> dict[str, str]:
    """Try the call's shell, unless that could already run the agent's code."""
    shell_environ = {**environ, **thread.variables}
    if cause := trusted_program.explain_why_nothing_is_trusted(shell_environ, writable):
        raise RefusedError(cause)
    snapshot = codex_shell.find_snapshot(call, thread, environ)
    loaded_files = filter(None, (call.shell, snapshot))
    if any(map(writable.without_temporary().holds, loaded_files)):
        raise RefusedError("you can write to the files of its shell")
    # A login shell's start-up files run programs by name, such as `id` on Debian.
    is_login = call.option == "-lc" and not snapshot
    if is_login and trusted_program.list_writable_path_entries(shell_environ, writable):
        raise MistakeError("a login shell could run a tool of this project, so run it again with `login` set to false")
    return codex_shell.read_command_environment(call, snapshot, thread.variables, environ)


def _require_own_git(command_environ: Mapping[str, str], workspace: str, writable: WritableFolders) -> None:
    """The command itself drops the workspace and the temporary folders from PATH, but knows of no other folder."""
    known = trusted_program.find_writable_folders(command_environ, workspace)
    remaining = {"PATH": trusted_program.build_trusted_path(command_environ, known)}
    if folders := trusted_program.list_writable_path_entries(remaining, writable):
        raise RefusedError(f"it may start git, and you can write to {os.path.normpath(folders[0])}, which is on PATH")
