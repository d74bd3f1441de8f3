"""Finds the sot-tui hooks that are installed in an agent's settings files.

sot-tui also passes hooks on an agent's command line, and uses this to avoid running a hook twice.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
lazy import shlex

from sot_tui.agents import start_options
from sot_tui.base import program
from sot_tui.base.errors import SotError
from sot_tui.hooks import hook_entries, plugin, settings
lazy from sot_tui.agents.definition import AgentDefinition, HookSpec
lazy from sot_tui.agents.sessions import handle_links
lazy from sot_tui.base import processes
lazy from sot_tui.comm.home import CommHome

SETTING_SOURCES = ("user", "project", "local")


def get_hooks_plugin_name(definition: AgentDefinition) -> str:
    """Return the name of the plugin that carries sot-tui's hooks to an agent.

    The plugin is used for agents that cannot be given hooks through a command-line option.
    """
    return f"sot-hooks-{definition.key}"


def find_installed_hook_commands(
    home: CommHome,
    definition: AgentDefinition,
    environ: Mapping[str, str],
    folder: str,
    sources: tuple[str, ...] = SETTING_SOURCES,
) -> dict[HookSpec, str]:
    """Map each sot-tui hook in an agent's settings files to its command.

    A hook counts only if its program can be run.
    """
    files = [("user", f"{definition.config_folder(environ)}/{definition.hooks_file}")]
    files += zip(SETTING_SOURCES[1:], (f"{folder}/{name}" for name in definition.project_settings), strict=False)
    files += [("local", f"{settings.project_root(folder)}/{name}") for name in definition.project_settings[1:]]
    commands: dict[HookSpec, str] = {}
    for path in dict.fromkeys(path for source, path in files if source in sources):
        with suppress(SotError):  # the agent cannot use that file either
            entries = hook_entries.find_installed_entries(settings.read_effective_settings(home, path), definition.key)
            commands |= {
                entry: command for entry, executable, command in entries if _is_runnable_program(executable, environ)
            }
    return commands


def are_only_plugin_hooks_allowed(home: CommHome, definition: AgentDefinition, environ: Mapping[str, str]) -> bool:
    """Return whether an administrator allows hooks to run only from plugins."""
    _, value = plugin.find_admin_managed_setting(
        home, definition, environ, start_options.get_hook_loading_options(definition).plugin_hooks_only
    )
    return value is True or (isinstance(value, list) and "hooks" in value)


def is_hook_duplicated_in_user_settings(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], hook_args: str
) -> bool:
    """Return whether this hook should do nothing, because the user's settings run another copy of it.

    That happens if hooks are installed after the agent started. Claude Code loads them at once, and skips a duplicate
    only if the commands are identical and neither comes from a plugin.
    """
    path = f"{definition.config_folder(environ)}/{definition.hooks_file}"
    from_plugin = os.path.basename(environ.get("CLAUDE_PLUGIN_ROOT", "")) == get_hooks_plugin_name(definition)
    with suppress(SotError):
        installed = hook_entries.find_installed_entries(settings.read_effective_settings(home, path), definition.key)
        commands = [
            command
            for entry, executable, command in installed
            if entry.words == hook_args and _is_runnable_program(executable, environ)
        ]
        would_run_twice = bool(commands) and (from_plugin or all(command.endswith(" --notify") for command in commands))
        return would_run_twice and _does_agent_load_user_hooks(home, definition, environ)
    return False


def _does_agent_load_user_hooks(home: CommHome, definition: AgentDefinition, environ: Mapping[str, str]) -> bool:
    option = start_options.get_hook_loading_options(definition).sources
    agent = handle_links.find_ancestor_agent(home.procs.pid())[0]
    # An agent that was told which settings to load may leave out the user's. If in doubt, this hook runs.
    is_limited = not agent or any(
        arg.partition("=")[0] == option for arg in processes.read_arguments_or_process_name(agent)
    )
    return bool(option) and not is_limited and not are_only_plugin_hooks_allowed(home, definition, environ)


def _is_runnable_program(executable: str, environ: Mapping[str, str]) -> bool:
    """Return whether a shell word names an executable. A word with `$` or `~` counts as one without being checked."""
    try:
        return (
            "$" in executable
            or executable.startswith("~")
            or bool(program.find_on_path(shlex.split(executable)[0], environ))
        )
    except ValueError:
        return False
