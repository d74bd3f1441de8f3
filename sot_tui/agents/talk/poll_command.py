"""Recognizes the one command that any agent may run without asking: reading its own mail."""

import re
from collections.abc import Mapping

from sot_tui.agents.talk import trusted_program
from sot_tui.agents.talk.tools import CLAUDE_PREFIX
from sot_tui.agents.talk.trusted_program import WritableFolders
from sot_tui.base import paths, program

SCRIPT = "comm-poll.sh"
BY_NAME = (f"{program.NAME} poll", SCRIPT)


def list_poll_commands(environ: Mapping[str, str]) -> list[str]:
    """Return every way of writing the command, whether or not it is sure to run this program."""
    return [*map(_build_poll_command, trusted_program.list_own_programs(environ)), SCRIPT]


def is_poll_command(line: str, environ: Mapping[str, str]) -> bool:
    """Return whether a command line is exactly `sot-tui poll`, the command with which an agent reads its mail."""
    line = line.strip(" \n")
    return line in BY_NAME or (line.endswith(" poll") and line in list_poll_commands(environ))


def may_need_no_question(description: str) -> bool:
    """Return whether a request's description, such as "approve: sot-tui poll", names a poll or one of our tools."""
    command = rf"(?:'[^']*/|\S*/)?(?:{program.NAME}'? +poll\b|{re.escape(SCRIPT)})"
    return bool(re.match(rf"(?:approve[^:]*: )?{command}|(?:approve )?{CLAUDE_PREFIX}", description))


def list_auto_approvable_poll_commands(environ: Mapping[str, str], writable: WritableFolders) -> list[str]:
    """Return the ways of writing the command that are sure to run this program, and so need no question."""
    trusted = trusted_program.list_trusted_programs(environ, writable)
    commands = list(map(_build_poll_command, trusted))
    script = trusted_program.find_on_trusted_path(SCRIPT, environ, writable)
    if script == f"{trusted_program.get_launcher_folder(environ)}/{SCRIPT}":
        is_script_trusted = trusted_program.get_launcher_path(environ) in trusted
    elif script == f"{paths.tui_state_folder(environ)}/bin/{SCRIPT}":
        # This script runs `sot-tui` by name, or whichever program the variable names.
        is_script_trusted = program.NAME in trusted and not environ.get(program.BIN_VARIABLE)
    else:
        is_script_trusted = False
    return [*commands, SCRIPT] if is_script_trusted else commands


def _build_poll_command(name: str) -> str:
    return f"{program.shell_quote(name)} poll"
