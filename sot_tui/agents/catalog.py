"""The built-in agent definitions, and lookups by key, program name or command line."""

import os
from collections.abc import Mapping, Sequence

from sot_tui.agents import claude, codex, copilot, gemini, opencode, pi, shell
from sot_tui.agents.definition import AgentDefinition, expand_home
from sot_tui.base import paths
lazy from sot_tui.comm.names import is_file_safe_handle

BUILT_IN: dict[str, AgentDefinition] = {
    module.TABLE.key: module.TABLE for module in (claude, codex, gemini, copilot, opencode, pi, shell)
}

SHIPPED_FILES = {"qwen": f"{os.path.dirname(__file__)}/files/qwen.toml"}
"""The agents that are defined as a user would define one. The user's file of the same name replaces ours."""

DEFAULT = claude.TABLE
SHELL = shell.TABLE
"""The default agent, and the definition for a row without an agent."""

WITH_HOOKS = {key: definition for key, definition in BUILT_IN.items() if definition.hooks}
"""The agents for which we install hooks."""

PROTOCOL_AGENTS = (claude.TABLE, codex.TABLE)
"""The agents that the protocol defines. Only they count when mail commands search a process's ancestors."""

_SERVERS = [definition.server_arguments for definition in BUILT_IN.values() if definition.server_arguments]
_SHELLS = frozenset({"sh", "ash", "bash", "csh", "dash", "elvish", "fish", "ksh", "mksh", "nu", "pwsh", "tcsh", "zsh"})
INTERPRETERS = _SHELLS | {"bun", "node", "perl", "python", "ruby"}


def get_agent_definition(key: str) -> AgentDefinition:
    """Return the built-in definition for an agent key, ignoring the user's overrides.

    For any other key, such as a custom agent's, return the definition of a plain shell.
    """
    return BUILT_IN.get(key, SHELL)


def program_name_from_argv(argv: Sequence[str]) -> str:
    """Return the name of the program that a command line runs, or of the script if the program is an interpreter."""
    if not argv:
        return ""
    # A login shell's name starts with a dash.
    name = os.path.basename(argv[0]).removeprefix("-")
    if name.lower().rstrip("0123456789.") in INTERPRETERS and "-c" not in argv[1:2]:  # `Python` on macOS
        name = next((os.path.basename(arg) for arg in argv[1:] if not arg.startswith("-")), name)
    return name.removesuffix(".exe").removesuffix(".js")


def is_interactive_shell(argv: Sequence[str]) -> bool:
    """Return whether a command line starts an interactive shell."""
    return program_name_from_argv(argv) in _SHELLS and all(arg.startswith("-") for arg in argv[1:])


def find_agent_by_program(
    program: str, definitions: Mapping[str, AgentDefinition] = BUILT_IN
) -> AgentDefinition | None:
    """Return the definition of the agent with this program name, or None."""
    return next(
        (
            definition
            for definition in definitions.values()
            if program and os.path.basename(definition.program) == program
        ),
        None,
    )


def find_agent_by_app_name(app: str) -> AgentDefinition | None:
    """Return the definition of the agent that uses this `app` name in its status reports, or None."""
    return next((definition for definition in BUILT_IN.values() if app and definition.app == app), None)


def is_server(argv: Sequence[str]) -> bool:
    """Return whether an agent's command line starts its server."""
    return any(server.command in argv for server in _SERVERS)


def is_shared_server(argv: Sequence[str]) -> bool:
    """Return whether a command line starts a server that runs the sessions of several terminals."""
    return any(server.shared in argv for server in _SERVERS)


def list_account_folders(definition: AgentDefinition, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the config folders of the user's additional accounts for one agent, by account name."""
    folder = expand_home(definition.accounts, environ)
    try:
        folders = {name: f"{folder}/{name}" for name in sorted(os.listdir(folder))}
    except OSError:
        return {}
    return {
        name: path
        for name, path in folders.items()
        if is_file_safe_handle(name) and name != "default" and os.path.isdir(path)
    }


def custom_agents_folder(environ: Mapping[str, str]) -> str:
    """Return the folder that holds the user's custom agent definitions."""
    return f"{paths.config_folder(environ)}/agents"


def is_known_agent(key: str, environ: Mapping[str, str]) -> bool:
    """Return whether an agent is built in or has a definition file. The file is not read or validated."""
    if key in BUILT_IN or key in SHIPPED_FILES:
        return True
    return "/" not in key and os.path.lexists(f"{custom_agents_folder(environ)}/{key}.toml")
