"""Recognizes the one command that any agent may run without asking: reading its own mail."""

from __future__ import annotations

import os

from sot_tui.base import paths, program
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

SCRIPT = "comm-poll.sh"
BY_NAME = (f"{program.NAME} poll", SCRIPT)


def build_absolute_poll_command(environ: Mapping[str, str]) -> str:
    """Return the `sot-tui poll` command with the program's full path, so that it does not depend on PATH."""
    return f"{program.shell_quote(program.stable_executable_path(environ))} poll"


def get_script_folder(environ: Mapping[str, str]) -> str:
    """Return the folder that holds nothing but a `comm-poll.sh` that runs us by our full path.

    It goes first on the PATH of an agent that is allowed that command by name, so that no project's tool can hide it.
    """
    return f"{paths.tui_state_folder(environ)}/agent-setup/bin"


def is_poll_command(line: str, environ: Mapping[str, str]) -> bool:
    """Return whether a command line is exactly `sot-tui poll`, the command with which an agent reads its mail."""
    line = line.strip(" \n")
    return line in BY_NAME or (line.endswith(" poll") and line == build_absolute_poll_command(environ))


def list_auto_approvable_poll_commands(environ: Mapping[str, str], workspace: str) -> list[str]:
    """Return the ways of writing the `sot-tui poll` command that an agent may run without asking the user.

    A form is listed only if the agent cannot make it run another program by writing to its workspace or a temp folder.
    Used for agents that cannot be told to run the command by its full path (`build_absolute_poll_command`).
    """
    trusted = list_trusted_programs(environ, workspace)
    spellings = [f"{program.shell_quote(name)} poll" for name in trusted]
    folder = get_script_folder(environ)
    writable = _list_writable_folders(environ, workspace)
    if environ.get("PATH", "").partition(os.pathsep)[0] == folder:
        is_safe = bool(trusted) and not _is_writable_by_agent(folder, writable)
    else:
        helper_script = f"{paths.tui_state_folder(environ)}/bin/{SCRIPT}"
        # With that variable set, the script would run whichever program it names.
        runs_us = program.NAME in trusted and not environ.get(program.BIN_VARIABLE)
        is_safe = runs_us and _find_program_on_trusted_path(SCRIPT, environ, writable) == helper_script
    if is_safe:
        spellings.append(SCRIPT)
    return spellings


def needs_full_path(line: str, environ: Mapping[str, str], workspace: str) -> bool:
    """Return whether a line is a poll by name that cannot be approved, although one by the full path can."""
    allowed = list_auto_approvable_poll_commands(environ, workspace)
    return line in BY_NAME and bool(allowed) and line not in allowed


def list_trusted_programs(environ: Mapping[str, str], workspace: str) -> list[str]:
    """Return those of this program's full path and its name under which the agent cannot put another program."""
    writable = _list_writable_folders(environ, workspace)
    own_path = program.stable_executable_path(environ)
    if _is_writable_by_agent(own_path, writable):
        return []
    executable = _find_program_on_trusted_path(program.NAME, environ, writable)
    is_ours = executable and os.path.realpath(executable) == os.path.realpath(own_path)
    return [own_path, program.NAME] if is_ours else [own_path]


def build_trusted_path(environ: Mapping[str, str], workspace: str) -> str:
    """Return PATH without the folders that the agent can write to."""
    writable = _list_writable_folders(environ, workspace)
    folders = environ.get("PATH", "").split(os.pathsep)
    return os.pathsep.join(folder for folder in folders if not _is_writable_by_agent(folder, writable)) or os.defpath


def _list_writable_folders(environ: Mapping[str, str], workspace: str) -> list[str]:
    return [os.path.realpath(folder) for folder in (workspace, "/tmp", environ.get("TMPDIR") or "/tmp")]  # noqa: S108


def _find_program_on_trusted_path(name: str, environ: Mapping[str, str], writable: list[str]) -> str:
    """Search PATH for a program, stopping at the first folder that the agent can write to.

    Returns the program's path, or "" if it was not found by then. The search stops because the agent could put its own
    program of that name in such a folder.
    """
    for folder in environ.get("PATH", "").split(os.pathsep):
        if _is_writable_by_agent(f"{folder or '.'}/{name}", writable):
            break
        if executable := program.find_on_path(name, {"PATH": folder}):
            return executable
    return ""


def _is_writable_by_agent(path: str, writable: list[str]) -> bool:
    forms = (os.path.normpath(path), os.path.realpath(os.path.dirname(path)), os.path.realpath(path))
    return not path.startswith("/") or any(
        f"{form}/".startswith(folder.rstrip("/") + "/") for form in forms for folder in writable
    )
