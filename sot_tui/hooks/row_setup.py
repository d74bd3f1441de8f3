"""Builds the options and variables that give a newly started agent sot-tui's hooks, skills and plugin.

The user's settings are not changed. In the public functions, `environ` is the agent's environment and `table` is its
definition. `table.start` should include the user's extra arguments, because some of them (`--settings`, `--deny-tool`)
limit which options can be added.

Hooks are passed in `--settings` if the agent has that option, and otherwise as a plugin. With `--settings` they run
even if plugins fail, and Claude Code does not run a hook twice if the same command is also installed. The hooks plugin,
the skills and the main `sot-tui` plugin are separate, so that any that is already installed can be left out.
"""

from __future__ import annotations

import json
import os
import re
from itertools import pairwise

from sot_tui.agents import poll_command, start_options
from sot_tui.agents.definition import HookSpec
from sot_tui.base import paths, program
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.hooks import hook_entries, installed_hooks, plugin, settings, skills, status_line

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from typing import Any

    from sot_tui.agents.definition import AgentDefinition
    from sot_tui.comm.home import CommHome

_SKILLS_PLUGIN, _POLL_PLUGIN = "sot-skills", "sot-poll"
_SKILL = "sot-comm"
"""The only skill that an agent in a row needs, because it has joined before its first turn."""


def build_launch_arguments(
    home: CommHome, table: AgentDefinition, environ: Mapping[str, str], folder: str, session: str = ""
) -> tuple[str, ...]:
    """Return the options that give an agent sot-tui's hooks, skills and plugins when it starts in `folder`.

    The status line setting is merged into the same `--settings` option, because Claude Code accepts only one. `session`
    is the conversation id, if known. Writes no files.
    """
    options, argv = start_options.get_hook_loading_options(table), []
    if options.plugin and not plugin.explain_why_plugin_option_is_rejected(home, table, environ):
        for name in _select_command_line_plugins(home, table, environ, folder):
            argv += [options.plugin, f"{start_options.agent_startup_files_folder(environ)}/{name}"]
    if options.settings and not _has_command_line_option(table, options.settings):
        status_args = status_line.build_status_line_arguments(home, table, environ, folder, session)
        hooks = (
            ()
            if _must_pass_hooks_as_plugin(home, table, environ)
            else _select_hooks_to_pass_as_arguments(home, table, environ, folder)
        )
        argv += [
            options.settings,
            json.dumps(
                {**(json.loads(status_args[1]) if status_args else {}), **_build_hook_settings(table, environ, hooks)}
            ),
        ]
    if options.skill and not _has_command_line_option(table, *options.no_skills):
        argv += [options.skill, start_options.skills_folder(environ)]
    if options.policy:
        argv += [f"{options.policy}={path}" for path in _list_tool_policy_paths(home, table, environ, folder)]
    return tuple(argv)


def build_launch_env_variables(home: CommHome, table: AgentDefinition, environ: Mapping[str, str]) -> dict[str, str]:  # noqa: ARG001
    """Return the variables to add to the agent's environment. Never overrides one that the user has set."""
    name = start_options.get_hook_loading_options(table).config_variable
    if name and name not in environ:
        return {name: f"{start_options.agent_startup_files_folder(environ)}/{table.key}.json"}
    return {}


def write_agent_launch_files(home: CommHome, table: AgentDefinition, environ: Mapping[str, str]) -> None:
    """Write the files that an agent's command line and environment will refer to. Raises OSError.

    They go into sot-tui's state folder.
    """
    for name, data in _build_launch_files(table, environ).items():
        path = f"{start_options.agent_startup_files_folder(environ)}/{name}"
        # Skip unchanged files, because an agent reloads a plugin whose files change.
        if not home.disk.exists(path) or home.disk.read(path) != data:
            home.replace_file(path, data)
    if table.status_line:
        paths.make_folder(home.disk, paths.usage_data_folder(environ))


def _build_launch_files(table: AgentDefinition, environ: Mapping[str, str]) -> dict[str, bytes]:
    options = start_options.get_hook_loading_options(table)
    if not options.summary:
        return {}
    files = {f"{_SKILLS_PLUGIN}/skills/{_SKILL}/SKILL.md": skills.render_skill_file(_SKILL)}
    files |= _build_plugin_manifest(_SKILLS_PLUGIN, "How to exchange messages with other agents")
    if plugin.is_plugin_supported_by_agent(table):
        files |= {f"{program.NAME}/{name}": skills.render_skill_file(name) for name in plugin.FILES}
    if options.plugin:
        name = installed_hooks.get_hooks_plugin_name(table)
        files[f"{name}/{plugin.HOOKS_FILE}"] = json.dumps(_build_hook_settings(table, environ, table.hooks)).encode()
        files |= _build_plugin_manifest(name, "Reports this session's state to sot-tui")
    if options.poll_event:
        entry = HookSpec(options.poll_event, f"allow-poll --agent {table.key}", "bash", timeout_s=5)
        files[f"{_POLL_PLUGIN}/{plugin.HOOKS_FILE}"] = json.dumps(
            _build_hook_settings(table, environ, [entry])
        ).encode()
        files |= _build_plugin_manifest(_POLL_PLUGIN, "Lets this session read its own messages")
    if options.policy:
        files |= {
            _tool_policy_file_name(line): _build_allow_command_rule(line)
            for line in (*poll_command.BY_NAME, poll_command.build_absolute_poll_command(environ))
        }
    if options.config_variable:
        files[f"{table.key}.json"] = json.dumps({"skills": {"paths": [start_options.skills_folder(environ)]}}).encode()
    return files


def _build_plugin_manifest(name: str, description: str) -> dict[str, bytes]:
    manifest = {"name": name, "version": "1.0.0", "description": description}
    return {f"{name}/{plugin.MANIFEST}": json.dumps(manifest).encode()}


def _build_hook_settings(
    table: AgentDefinition, environ: Mapping[str, str], entries: Iterable[HookSpec]
) -> dict[str, Any]:
    return hook_entries.build_settings_from_hook_entries(
        entries, table.key, settings.get_shell_quoted_executable_path(environ)
    )


def _select_command_line_plugins(
    home: CommHome, table: AgentDefinition, environ: Mapping[str, str], folder: str
) -> list[str]:
    options, agent_folder = start_options.get_hook_loading_options(table), table.config_folder(environ)
    loads_user_settings = "user" in _get_enabled_settings_sources(table)
    wanted = {
        program.NAME: plugin.is_plugin_supported_by_agent(table)
        and not plugin.explain_why_plugin_is_unsupported(home, table, environ)
        and not (loads_user_settings and plugin.is_installed_plugin_up_to_date(home, agent_folder)),
        _SKILLS_PLUGIN: not (loads_user_settings and os.path.exists(f"{agent_folder}/skills/{_SKILL}/SKILL.md")),
        installed_hooks.get_hooks_plugin_name(table): _must_pass_hooks_as_plugin(home, table, environ)
        and not (
            not installed_hooks.are_only_plugin_hooks_allowed(home, table, environ)
            and installed_hooks.find_installed_hook_commands(
                home, table, environ, folder, _get_enabled_settings_sources(table)
            )
        ),
        _POLL_PLUGIN: options.poll_event and not _has_command_line_option(table, options.deny),
    }
    return [name for name, is_wanted in wanted.items() if is_wanted]


def _must_pass_hooks_as_plugin(home: CommHome, table: AgentDefinition, environ: Mapping[str, str]) -> bool:
    option = start_options.get_hook_loading_options(table).settings
    has_no_free_option = not option or _has_command_line_option(table, option)
    return has_no_free_option or installed_hooks.are_only_plugin_hooks_allowed(home, table, environ)


def _select_hooks_to_pass_as_arguments(
    home: CommHome, table: AgentDefinition, environ: Mapping[str, str], folder: str
) -> list[HookSpec]:
    """Return the hooks to pass on the agent's command line.

    A hook that is already installed with a different command is left out, because both copies would run.
    """
    sources, executable = _get_enabled_settings_sources(table), settings.get_shell_quoted_executable_path(environ)
    installed = installed_hooks.find_installed_hook_commands(home, table, environ, folder, sources)
    return [
        entry
        for entry in start_options.list_hooks_supported_by_version(
            table, plugin.detect_agent_version(home, table, environ)
        )
        if installed.get(entry) in {None, hook_entries.build_hook_command(entry, executable)}
    ]


def _get_enabled_settings_sources(table: AgentDefinition) -> tuple[str, ...]:
    """Return which settings sources (user, project, local) the agent's command line tells it to load."""
    option = start_options.get_hook_loading_options(table).sources
    argv = [part for arg in table.start for part in arg.split("=", 1)]
    values = [value for arg, value in pairwise(argv) if option and arg == option]
    return tuple(map(str.strip, values[-1].split(","))) if values else installed_hooks.SETTING_SOURCES


def _has_command_line_option(table: AgentDefinition, *options: str) -> bool:
    return any(arg.partition("=")[0] in options for arg in table.start)


def _list_tool_policy_paths(
    home: CommHome, table: AgentDefinition, environ: Mapping[str, str], folder: str
) -> list[str]:
    """Return the paths of the tool permission policies to pass to an agent: sot-tui's and the user's.

    The user's default policy folder is included because the agent stops reading it once any path is passed. The list is
    empty if the user has configured other policies.
    """
    options, agent_folder = start_options.get_hook_loading_options(table), table.config_folder(environ)
    settings_files = [f"{agent_folder}/{name}" for name in table.settings] + [
        f"{folder}/{name}" for name in table.project_settings
    ]
    for path in (*settings_files, *table.managed_settings):
        try:
            if options.policy_setting.encode() in home.disk.read_with_size_limit(path, 1 << 20):
                return []
        except (FileNotFoundError, NotADirectoryError):
            continue
        except OSError:
            return []
    our_policies = [
        f"{start_options.agent_startup_files_folder(environ)}/{_tool_policy_file_name(command)}"
        for command in poll_command.list_auto_approvable_poll_commands(environ, folder)
    ]
    files = [*our_policies, f"{agent_folder}/{options.policy_folder}"]
    return [] if not our_policies or _has_command_line_option(table, options.policy) or "," in "".join(files) else files


def _tool_policy_file_name(command: str) -> str:
    return f"policies/{command.replace(' ', '-') if command in poll_command.BY_NAME else 'poll-by-path'}.toml"


def _build_allow_command_rule(command: str) -> bytes:
    """Return a policy rule that allows exactly this command, with lower priority than any of the user's rules."""
    pattern = re.sub(r"[^\w /-]", lambda match: f"\\{match[0]}", json.dumps(command)[1:-1]) + '"'
    rule = {"toolName": "run_shell_command", "commandRegex": pattern, "decision": "allow", "priority": 0}
    return ("[[rule]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in rule.items())).encode()
