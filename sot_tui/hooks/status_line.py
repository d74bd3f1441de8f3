"""Installs a Claude Code status line command that saves usage figures, then runs the user's command.

The command runs several times a second, so it is just a few lines of sh. It needs none of sot-tui's files, so the
user's status line keeps working if sot-tui is removed. The user's original command is its last argument, from which an
uninstall restores it.
"""

import json
import os
import shlex
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.hooks import settings
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome

KEY = "statusLine"

_COMMAND_PREFIX = "{ : sot-tui usage; umask 077; "
# The file is overwritten in place: a rename needs a process, and ext4 flushes a file that was truncated.
_SAVE_INPUT_SCRIPT = (
    'j=; while IFS= read -r l; do j="$j$l\n"; done; j=$j$l; '
    r"""s=${j#*\"session_id\"*\"}; s=${s%%\"*}; case $s in ''|*[!0-9A-Za-z_-]*) ;; """
    '*) printf %s "$j" 2>/dev/null 1<>FOLDER/"$s";; esac; '
)
# If the session id is known and no other command needs the input, `cat` beats `read`, which reads byte by byte.
_FAST_SAVE_SCRIPT = (
    "s=${CLAUDE_CODE_SESSION_ID:-%s}; case $s in ''|*[!0-9A-Za-z_-]*) ;; "
    '*) test -w FOLDER && test -x /bin/cat && LC_ALL=C exec /bin/cat 1<>FOLDER/"$s";; esac; '
)
_END_WITHOUT_USER_COMMAND = ":; }"
_PIPE_TO_USER_COMMAND = 'printf %s "$j" 2>/dev/null; } | /bin/sh -c '


def is_status_line_installed(current: Mapping[str, Any]) -> bool:
    """Return whether the status line command in these settings is the one that sot-tui installs."""
    return isinstance(current.get(KEY), dict) and str(current[KEY].get("command")).startswith(_COMMAND_PREFIX)


def with_status_line_installed(
    current: dict[str, Any], environ: Mapping[str, str], session: str = ""
) -> dict[str, Any]:
    """Return the settings with sot-tui's status line command installed. That command also runs the user's own.

    Raises RefusedError if the user's status line is not a command.
    """
    current = with_status_line_uninstalled(current)
    script = _SAVE_INPUT_SCRIPT if KEY in current else _FAST_SAVE_SCRIPT % session + _SAVE_INPUT_SCRIPT
    command = _COMMAND_PREFIX + script.replace("FOLDER", shlex.quote(paths.usage_data_folder(environ)))
    if KEY not in current:
        return {**current, KEY: {"type": "command", "command": command + _END_WITHOUT_USER_COMMAND}}
    user_line = current[KEY]
    if (
        not isinstance(user_line, dict)
        or user_line.get("type") != "command"
        or not isinstance(user_line.get("command"), str)
    ):
        raise RefusedError(f'its "{KEY}" is not a command')
    if is_status_line_installed(current):  # the user has edited our command, so it could not be removed above
        return current
    return {
        **current,
        KEY: {**user_line, "command": command + _PIPE_TO_USER_COMMAND + shlex.quote(user_line["command"])},
    }


def with_status_line_uninstalled(current: dict[str, Any]) -> dict[str, Any]:
    """Return the agent's settings with sot-tui's status line removed and the user's original one restored.

    If the user has edited sot-tui's command to add something, the settings are returned unchanged.
    """
    if not is_status_line_installed(current):
        return current
    ours, separator, user_command = current[KEY]["command"].partition(_PIPE_TO_USER_COMMAND)
    if not separator and ours.endswith(f"esac; {_END_WITHOUT_USER_COMMAND}"):
        return {key: value for key, value in current.items() if key != KEY}
    with suppress(ValueError):
        (command,) = shlex.split(user_command)
        return {**current, KEY: {**current[KEY], "command": command}}
    return current


def build_status_line_arguments(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], folder: str, session: str = ""
) -> tuple[str, ...]:
    """Return the command-line options that make an agent use sot-tui's status line.

    Returns no options if there is a risk that they would hide a status line that the user has configured.
    """
    if not definition.status_line or any(arg.startswith("--setting") for arg in definition.start):
        return ()
    shared, local = definition.project_settings
    user_line: dict[str, Any] = {}
    try:
        for path in (
            f"{definition.config_folder(environ)}/{definition.hooks_file}",
            f"{folder}/{shared}",
            f"{folder}/{local}",
        ):
            user_line |= with_status_line_uninstalled(settings.read_effective_settings(home, path)).get(KEY, {})
        if any(
            KEY in settings.read_effective_settings(home, f"{root}/{local}")
            for root in _find_worktree_and_main_roots(home, folder) - {folder}
        ):
            return ()
        return (
            definition.status_line,
            json.dumps(with_status_line_installed({KEY: user_line} if user_line else {}, environ, session)),
        )
    except SotError, TypeError, ValueError:
        return ()


def _find_worktree_and_main_roots(home: CommHome, folder: str) -> set[str]:
    """Return the root of the git checkout that contains `folder` and, for a worktree, of the main checkout.

    The agent may read local settings from both.
    """
    root = settings.project_root(folder)
    with suppress(OSError):
        link = os.fsdecode(home.disk.read_with_size_limit(f"{root}/.git", 8192)).removeprefix("gitdir: ")
        return {root, os.path.join(root, link.rpartition("/.git/")[0])}
    return {root}
