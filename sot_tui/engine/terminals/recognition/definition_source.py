"""Says where the definition by which a screen is judged comes from."""

import os
from collections.abc import Mapping

from sot_tui.agents import catalog
lazy from sot_tui.agents.custom_agents import LoadedAgentDefinitions
lazy from sot_tui.agents.definition import AgentDefinition


def describe_definition(used: AgentDefinition, on_disk: LoadedAgentDefinitions, environ: Mapping[str, str]) -> str:
    """Name the agent and its file. If that file is broken or gone, say what is `used` in its place."""
    path = f"{catalog.custom_agents_folder(environ)}/{used.key}.toml"
    error = on_disk.errors.get(used.key) or on_disk.errors.get("")  # the second is about the whole folder
    if error:
        return f"broken, so {_name_substitute(used)} is used: {error}"
    if used.key not in on_disk.tables:
        return f"{path} is gone, so {_name_substitute(used)} is used"
    return f"{used.name}, from {path}" if os.path.lexists(path) else f"{used.name}, built in"


def _name_substitute(used: AgentDefinition) -> str:
    if used == catalog.BUILT_IN.get(used.key):
        return "the built-in one"
    return "its last valid version" if used.program else "none"
