"""Finds an agent's program on this machine."""

import os
import stat
from collections.abc import Mapping

from sot_tui.base import user_input
lazy from sot_tui.agents.definition import AgentDefinition


class AgentUnavailable(Exception):
    """The agent's definition, program or conversation is not available on this machine."""

    def __init__(self, message: str, missing_program: str = "") -> None:
        super().__init__(message)
        self.missing_program = missing_program


def find_installed_program(definition: AgentDefinition, environ: Mapping[str, str]) -> str:
    """Return the path of an agent's program, or "" if it is not installed."""
    try:
        return find_program(definition.program, environ, *definition.search)
    except AgentUnavailable:
        return ""


def find_program(program: str, environ: Mapping[str, str], *extra_folders: str) -> str:
    if "/" in program:
        path = user_input.resolve_typed_path(program, environ)
        if not is_executable(path):
            raise AgentUnavailable(f"{program} is no program")
        return path
    folders = [folder for folder in environ.get("PATH", os.defpath).split(":") if folder.startswith("/")]
    folders += [user_input.resolve_typed_path(folder, environ) for folder in extra_folders]
    for folder in folders:
        if is_executable(f"{folder}/{program}"):
            return f"{folder}/{program}"
    raise AgentUnavailable(f"{program} not found (searched: {', '.join(dict.fromkeys(folders))})", program)


def is_executable(path: str) -> bool:
    """Return whether a path is absolute and refers to a regular file that this user may execute."""
    try:
        if not path.startswith("/"):
            return False
        return stat.S_ISREG(os.stat(path).st_mode) and os.access(path, os.X_OK)
    except OSError, ValueError:
        return False
