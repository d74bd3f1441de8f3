"""Adds a briefing to Codex's developer instructions. The option replaces the user's own, so it repeats them."""

import json
import os
from collections.abc import Iterable, Mapping, Sequence
from glob import glob

from sot_tui.agents import arguments, codex
from sot_tui.agents.adapters.permissions import read_codex_trust, read_settings
from sot_tui.agents.sessions.linked_worktrees import find_repository
from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base import toml_file
from sot_tui.base.errors import RefusedError

_KEY = "developer_instructions"


def build_arguments(environ: Mapping[str, str], folder: str, argv: Sequence[str], text: str) -> tuple[str, ...]:
    """Return the arguments that add `text`, or none if that could replace instructions which are not known."""
    try:
        own = _find_own_instructions(environ, folder, argv)
    except RefusedError:
        return ()
    combined = f"{own}\n\n{text}" if own else text
    return "-c", f"{_KEY}={json.dumps(combined, ensure_ascii=False)}"


def _find_own_instructions(environ: Mapping[str, str], folder: str, argv: Sequence[str]) -> str:
    """Return the instructions that Codex would use without us. Raises RefusedError if they are not known."""
    table = codex.TABLE
    given = arguments.parse_arguments(table, argv)
    overrides = [argument.value for argument in given if argument.matches_any_option(f"-c={_KEY} --config={_KEY}")]
    if overrides:
        return _parse_override(overrides[-1])
    config_folder = table.config_folder(environ)
    folders = _list_project_folders(folder)
    project_files = [f"{path}/{name}" for path in folders for name in table.project_settings]
    user_files = [f"{config_folder}/{name}" for name in table.settings]
    if of_project := _read_first(path for path in project_files if path not in user_files):
        # Codex reads them only once the user trusts the project, which it may be about to ask.
        main_checkout = os.path.dirname(find_repository(folder))
        if not any(read_codex_trust(environ, path) == "trusted" for path in (*folders, main_checkout)):
            raise RefusedError("the project is not known to be trusted")
        return of_project
    profiles = [argument.value for argument in given if argument.matches_any_option("-p --profile")]
    profile_files = [f"{config_folder}/{profile}.config.toml" for profile in profiles[-1:]]
    system_files = [path for pattern in table.managed_settings for path in sorted(glob(pattern))]
    return _read_first((*profile_files, *user_files, *system_files))


def _list_project_folders(folder: str) -> list[str]:
    """Return the folder and those above it in its repository, nearest first."""
    folders = [folder]
    while not os.path.lexists(f"{folders[-1]}/.git"):
        parent = os.path.dirname(folders[-1])
        if parent == folders[-1]:
            return [folder]
        folders.append(parent)
    return folders


def _read_first(paths: Iterable[str]) -> str:
    for path in paths:
        settings = read_settings(path)
        if settings is None:
            raise RefusedError(f"{path} cannot be read")
        if instructions := get_nested_value(settings, _KEY):
            return str(instructions)
    return ""


def _parse_override(assignment: str) -> str:
    try:
        return str(toml_file.parse_toml(assignment)[_KEY])
    except ValueError, KeyError:  # Codex then takes the value as it stands
        return assignment.partition("=")[2]
