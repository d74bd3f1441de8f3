"""Finds settings that stop an agent from running its installed hooks, and suggests a fix for each.

They may be user, project or administrator settings, as listed in the agent's definition. Nothing is changed. Unreadable
files are skipped, since the agent reports those itself.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
lazy from glob import glob

from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base import toml_file, user_input
from sot_tui.base.errors import SotError
from sot_tui.base.program import shell_quote
from sot_tui.base.records import Record
from sot_tui.hooks import settings
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome

_HOOKS_VARIABLE = "SOT_COMM_HOOKS"


class DisabledHooksReason(Record):
    """A reason why hooks do not run, and how to fix it."""

    reason: str
    fix: str


def find_settings_that_disable_hooks(
    home: CommHome, environ: Mapping[str, str], definition: AgentDefinition, start_folder: str | None = None
) -> list[DisabledHooksReason]:
    """Return every setting that disables an agent's hooks for a session started in that folder, or the current one."""
    user_files = [f"{definition.config_folder(environ)}/{name}" for name in definition.settings]
    folders = [start_folder] if start_folder else _list_cwd_and_repository_root()
    user_files += [f"{folder}/{name}" for folder in folders for name in definition.project_settings]
    managed = [path for pattern in definition.managed_settings for path in sorted(glob(pattern))]
    blockers = []
    for paths, extra_keys, fix_prefix in (
        (user_files, (), ""),
        (managed, definition.managed_hooks_off, "ask your administrator to "),
    ):
        for path in dict.fromkeys(paths):
            for key in _find_keys_that_disable_hooks(home, path, (*definition.hooks_off, *extra_keys)):
                fix = f"{fix_prefix}remove {key} from {shell_quote(path)}"
                blockers.append(DisabledHooksReason(f"{key} in {path} switches hooks off", fix))
    if user_input.parse_bool(environ.get(_HOOKS_VARIABLE, "")) is False:
        blockers.append(DisabledHooksReason(f"{_HOOKS_VARIABLE}=off switches hooks off", f"unset {_HOOKS_VARIABLE}"))
    return blockers


def _list_cwd_and_repository_root() -> list[str]:
    """Return the working folder and the root of its repository."""
    try:
        cwd = os.getcwd()
    except OSError:
        return []
    return [cwd, settings.project_root(cwd)]


def _find_keys_that_disable_hooks(home: CommHome, path: str, switches: tuple[tuple[str, object], ...]) -> list[str]:
    """Return the keys in a settings file that are set to a value that disables hooks.

    `switches` maps each dotted key to its disabling value.
    """
    contents: object = None
    with suppress(SotError):
        contents = (
            toml_file.read_toml(path, home.disk)[0]
            if path.endswith(".toml")
            else settings.read_effective_settings(home, path)
        )
    return [key for key, value in switches if get_nested_value(contents, *key.split(".")) == value]
