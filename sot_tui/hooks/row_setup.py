"""Builds the options and variables that give a newly started agent sot-tui's hooks, skills, tools and plugin.

The user's settings are not changed. In the public functions, `environ` is the agent's environment.
`definition.start` should include the user's extra arguments, because some of them (`--settings`, `--deny-tool`)
limit which options can be added.

Hooks are passed in `--settings` if the agent has that option, and otherwise as a plugin. With `--settings` they run
even if plugins fail, and Claude Code does not run a hook twice if the same command is also installed. The hooks plugin,
the skills and the main `sot-tui` plugin are separate, so that any that is already installed can be left out.
"""

import json
import os
import re
from collections.abc import Iterable, Mapping
from functools import partial
from itertools import pairwise
from typing import Any

from sot_tui.agents import start_options
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.definition import AgentDefinition, HookSpec
from sot_tui.agents.talk import poll_command, tools, trusted_program
from sot_tui.base import paths, program
from sot_tui.fleet.planned.siblings import find_own_task
from sot_tui.hooks import hook_entries, installed_hooks, plugin, settings, skills, status_line, task_briefing
from sot_tui.hooks.hook_input import ALLOWED_CHECK_VARIABLE
lazy from sot_tui.comm.home import CommHome

_SKILLS_PLUGIN = "sot-skills"
_POLL_PLUGIN = "sot-poll"
_MODEL_PLUGIN = "sot-model"
_TOOLS_PLUGIN = "sot-tools"
_SKILL = "sot-comm"
"""The only skill that an agent in a row needs, because it has joined before its first turn."""


def build_launch_arguments(
    home: CommHome,
    definition: AgentDefinition,
    environ: Mapping[str, str],
    folder: str,
    session: str = "",
    address: str = "",
) -> tuple[str, ...]:
    """Return the options that give an agent sot-tui's hooks, skills, tools and plugins when it starts in `folder`.

    The status line setting is merged into the same `--settings` option, because Claude Code accepts only one. `session`
    is the conversation id, if known, and `address` the one under which we join the agent. Writes no files.
    """
    options = start_options.get_hook_loading_options(definition)
    argv = []
    if options.plugin and not plugin.explain_why_plugin_option_is_rejected(home, definition, environ):
        for name in _select_command_line_plugins(home, definition, environ, folder):
            argv += [options.plugin, f"{start_options.agent_startup_files_folder(environ)}/{name}"]
    if options.settings and not _has_command_line_option(definition, options.settings):
        status_args = status_line.build_status_line_arguments(home, definition, environ, folder, session)
        status_settings = json.loads(status_args[1]) if status_args else {}
        hooks: list[HookSpec] = []
        if not _must_pass_hooks_as_plugin(home, definition, environ):
            hooks = _select_hooks_to_pass_as_arguments(home, definition, environ, folder)
        # The typed notice names the command, which cannot work inside the user's own sandbox.
        # Our hook replaces its name by one of these full paths.
        polls = [command for command in list_allowed_poll_commands(environ, folder) if "/" in command]
        sandbox = {"sandbox": {"excludedCommands": polls}}
        own_settings = status_settings | sandbox | _build_hook_settings(definition, environ, hooks)
        argv += [options.settings, json.dumps(own_settings)]
    argv += _build_tool_arguments(home, definition, environ, folder, address)
    if options.skill and not _has_command_line_option(definition, *options.no_skills):
        argv += [options.skill, start_options.skills_folder(environ)]
    if options.policy:
        argv += [f"{options.policy}={path}" for path in _list_tool_policy_paths(home, definition, environ, folder)]
    if definition.allow_poll:
        for command in list_allowed_poll_commands(environ, folder):
            argv += (word.replace("{command}", command) for word in definition.allow_poll)
    brief = partial(task_briefing.build_own_briefing, home, environ, definition.key, address)
    argv += get_adapter(definition.key).build_briefing_arguments(environ, definition.start, folder, brief)
    if definition.no_update_arguments and find_own_task(home, environ):
        argv += definition.no_update_arguments
    return tuple(argv)


def build_launch_env_variables(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], folder: str, *, allows_poll: bool = False
) -> dict[str, str]:
    """Return the variables to add to the agent's environment. Never overrides one that the user has set."""
    options = start_options.get_hook_loading_options(definition)
    variables = {tools.TOOLS_VARIABLE: "1"} if _build_tool_arguments(home, definition, environ, folder) else {}
    if options.config_variable and options.config_variable not in environ:
        name = f"{definition.key}-poll" if allows_poll else definition.key
        variables[options.config_variable] = f"{start_options.agent_startup_files_folder(environ)}/{name}.json"
    task = find_own_task(home, environ)
    if task is None:
        return variables
    if task.own.task.allowed_check and get_adapter(definition.key).editing_mode:
        variables[ALLOWED_CHECK_VARIABLE] = task.own.task.allowed_check
    return variables | {name: value for name, value in definition.no_update_variables if name not in environ}


def _build_tool_arguments(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], folder: str, address: str = ""
) -> tuple[str, ...]:
    # The setting that forbids a plugin on the command line forbids a server there too.
    if plugin.explain_why_plugin_option_is_rejected(home, definition, environ):
        return ()
    server = (*trusted_program.ISOLATED_PYTHON, "-m", tools.SERVER_MODULE, definition.key, address)
    return get_adapter(definition.key).build_tool_arguments(environ, folder, tuple(filter(None, server)))


def list_allowed_poll_commands(environ: Mapping[str, str], folder: str) -> list[str]:
    writable = trusted_program.find_writable_folders(environ, folder)
    return poll_command.list_auto_approvable_poll_commands(environ, writable)


def put_launcher_first(definition: AgentDefinition, environ: Mapping[str, str]) -> str:
    """Return the agent's PATH, with the launcher first if the agent is allowed one of our commands by its name."""
    options = start_options.get_hook_loading_options(definition)
    if definition.allow_poll or options.policy or options.config_variable:
        return f"{trusted_program.get_launcher_folder(environ)}:{environ['PATH']}"
    return environ["PATH"]


def write_agent_launch_files(home: CommHome, definition: AgentDefinition, environ: Mapping[str, str]) -> None:
    """Write the files that an agent's command line and environment will refer to. Raises OSError.

    They go into sot-tui's state folder.
    """
    for name, data in _build_launch_files(definition, environ).items():
        path = f"{start_options.agent_startup_files_folder(environ)}/{name}"
        # Skip unchanged files, because an agent reloads a plugin whose files change.
        if not home.disk.exists(path) or home.disk.read(path) != data:
            home.replace_file(path, data)
    for name, arguments in {program.NAME: (), poll_command.SCRIPT: ("poll",)}.items():
        path = f"{trusted_program.get_launcher_folder(environ)}/{name}"
        script = trusted_program.build_launcher_script(*arguments)
        if not home.disk.exists(path) or home.disk.read(path) != script:
            home.replace_file(path, script, mode=0o700)
    if definition.status_line:
        paths.make_folder(home.disk, paths.usage_data_folder(environ))


def _build_launch_files(definition: AgentDefinition, environ: Mapping[str, str]) -> dict[str, bytes]:
    """Return the plugins, skills and policy files that the launch options refer to, by their relative paths.

    An agent gets only the files for the loading options that it supports.
    """
    options = start_options.get_hook_loading_options(definition)
    if not options.summary:
        return {}
    files = {f"{_SKILLS_PLUGIN}/skills/{_SKILL}/SKILL.md": skills.render_skill_file(_SKILL)}
    files |= _build_plugin_manifest(_SKILLS_PLUGIN, "How to exchange messages with other agents")
    if plugin.is_plugin_supported_by_agent(definition):
        files |= {f"{program.NAME}/{name}": skills.render_skill_file(name) for name in plugin.FILES}
    if options.plugin:
        name = installed_hooks.get_hooks_plugin_name(definition)
        files[f"{name}/{plugin.HOOKS_FILE}"] = json.dumps(
            _build_hook_settings(definition, environ, definition.hooks)
        ).encode()
        files |= _build_plugin_manifest(name, "Reports this session's state to sot-tui")
    if options.model_event:
        model_hooks = _build_hook_settings(definition, environ, _list_model_hooks(definition))
        files[f"{_MODEL_PLUGIN}/{plugin.HOOKS_FILE}"] = json.dumps(model_hooks).encode()
        files |= _build_plugin_manifest(_MODEL_PLUGIN, "Keeps the chosen model when sot-tui restarts this session")
    if options.tool_event:
        tool_hooks = _build_hook_settings(definition, environ, _list_tool_hooks(definition))
        files[f"{_TOOLS_PLUGIN}/{plugin.HOOKS_FILE}"] = json.dumps(tool_hooks).encode()
        files |= _build_plugin_manifest(_TOOLS_PLUGIN, "Keeps sub-agents away from this session's messages")
    if options.poll_event:
        entry = HookSpec(options.poll_event, f"allow-poll --agent {definition.key}", "bash", timeout_s=5)
        files[f"{_POLL_PLUGIN}/{plugin.HOOKS_FILE}"] = json.dumps(
            _build_hook_settings(definition, environ, [entry])
        ).encode()
        files |= _build_plugin_manifest(_POLL_PLUGIN, "Lets this session read its own messages")
    if options.policy:
        files |= {
            _tool_policy_file_name(line, environ): _build_allow_command_rule(line)
            for line in poll_command.list_poll_commands(environ)
        }
    if options.config_variable:
        config = {"skills": {"paths": [start_options.skills_folder(environ)]}}
        rules = {"permission": {"bash": {poll_command.SCRIPT: "allow"}}}
        files[f"{definition.key}.json"] = json.dumps(config).encode()
        files[f"{definition.key}-poll.json"] = json.dumps({**config, "agent": {"build": rules}}).encode()
    return files


def _build_plugin_manifest(name: str, description: str) -> dict[str, bytes]:
    manifest = {"name": name, "version": "1.0.0", "description": description}
    return {f"{name}/{plugin.MANIFEST}": json.dumps(manifest).encode()}


def _build_hook_settings(
    definition: AgentDefinition, environ: Mapping[str, str], entries: Iterable[HookSpec]
) -> dict[str, Any]:
    return hook_entries.build_settings_from_hook_entries(
        entries, definition.key, settings.get_shell_quoted_executable_path(environ)
    )


def _select_command_line_plugins(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], folder: str
) -> list[str]:
    options = start_options.get_hook_loading_options(definition)
    agent_folder = definition.config_folder(environ)
    sources = _get_enabled_settings_sources(definition)
    # What `setup` installed counts only if the agent loads the user's settings.
    loads_user_settings = "user" in sources
    names = []
    if (
        plugin.is_plugin_supported_by_agent(definition)
        and not plugin.explain_why_plugin_is_unsupported(home, definition, environ)
        and not (loads_user_settings and plugin.is_installed_plugin_up_to_date(home, agent_folder))
    ):
        names.append(program.NAME)
    if not (loads_user_settings and os.path.exists(f"{agent_folder}/skills/{_SKILL}/SKILL.md")):
        names.append(_SKILLS_PLUGIN)
    # Installed hooks make the plugin unnecessary, unless an administrator keeps them from running.
    if _must_pass_hooks_as_plugin(home, definition, environ) and (
        installed_hooks.are_only_plugin_hooks_allowed(home, definition, environ)
        or not installed_hooks.find_installed_hook_commands(home, definition, environ, folder, sources)
    ):
        names.append(installed_hooks.get_hooks_plugin_name(definition))
    if options.poll_event and not _has_command_line_option(definition, options.deny):
        names.append(_POLL_PLUGIN)
    if options.tool_event and _must_pass_hooks_as_plugin(home, definition, environ):
        names.append(_TOOLS_PLUGIN)
    if options.model_event and _must_pass_hooks_as_plugin(home, definition, environ):
        version = plugin.detect_agent_version(home, definition, environ)
        if start_options.list_hooks_supported_by_version(definition, _list_model_hooks(definition), version):
            names.append(_MODEL_PLUGIN)
    return names


def _list_model_hooks(definition: AgentDefinition) -> list[HookSpec]:
    event = start_options.get_hook_loading_options(definition).model_event
    return [HookSpec(event, "model")] if event else []


def _list_tool_hooks(definition: AgentDefinition) -> list[HookSpec]:
    event = start_options.get_hook_loading_options(definition).tool_event
    return [HookSpec(event, "own-tool", f"{tools.CLAUDE_PREFIX}.*")] if event else []


def _must_pass_hooks_as_plugin(home: CommHome, definition: AgentDefinition, environ: Mapping[str, str]) -> bool:
    option = start_options.get_hook_loading_options(definition).settings
    has_no_free_option = not option or _has_command_line_option(definition, option)
    return has_no_free_option or installed_hooks.are_only_plugin_hooks_allowed(home, definition, environ)


def _select_hooks_to_pass_as_arguments(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], folder: str
) -> list[HookSpec]:
    """Return the hooks to pass on the agent's command line.

    A hook that is already installed with a different command is left out, because both copies would run.
    """
    sources = _get_enabled_settings_sources(definition)
    executable = settings.get_shell_quoted_executable_path(environ)
    installed = installed_hooks.find_installed_hook_commands(home, definition, environ, folder, sources)
    version = plugin.detect_agent_version(home, definition, environ)
    hooks = (*definition.hooks, *_list_model_hooks(definition), *_list_tool_hooks(definition))
    return [
        entry
        for entry in start_options.list_hooks_supported_by_version(definition, hooks, version)
        if installed.get(entry) in {None, hook_entries.build_hook_command(entry, executable)}
    ]


def _get_enabled_settings_sources(definition: AgentDefinition) -> tuple[str, ...]:
    """Return which settings sources (user, project, local) the agent's command line tells it to load."""
    option = start_options.get_hook_loading_options(definition).sources
    # `--option=value` and `--option value` mean the same.
    argv = [part for arg in definition.start for part in arg.split("=", 1)]
    values = [value for arg, value in pairwise(argv) if option and arg == option]
    return tuple(map(str.strip, values[-1].split(","))) if values else installed_hooks.SETTING_SOURCES


def _has_command_line_option(definition: AgentDefinition, *options: str) -> bool:
    return any(arg.partition("=")[0] in options for arg in definition.start)


def _list_tool_policy_paths(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], folder: str
) -> list[str]:
    """Return the paths of the tool permission policies to pass to an agent: sot-tui's and the user's.

    The user's default policy folder is included because the agent stops reading it once any path is passed. The list is
    empty if the user has configured other policies.
    """
    options = start_options.get_hook_loading_options(definition)
    agent_folder = definition.config_folder(environ)
    settings_files = [f"{agent_folder}/{name}" for name in definition.settings]
    settings_files += [f"{folder}/{name}" for name in definition.project_settings]
    for path in (*settings_files, *definition.managed_settings):
        try:
            if options.policy_setting.encode() in home.disk.read_with_size_limit(path, 1 << 20):
                return []
        except FileNotFoundError, NotADirectoryError:
            continue
        except OSError:
            return []  # an unreadable file may name policies too
    our_policies = [
        f"{start_options.agent_startup_files_folder(environ)}/{_tool_policy_file_name(command, environ)}"
        for command in list_allowed_poll_commands(environ, folder)
    ]
    files = [*our_policies, f"{agent_folder}/{options.policy_folder}"]
    if not our_policies or _has_command_line_option(definition, options.policy):
        return []
    # The option takes a comma-separated list, so a path with a comma cannot be passed.
    if any("," in path for path in files):
        return []
    return files


def _tool_policy_file_name(command: str, environ: Mapping[str, str]) -> str:
    if command in poll_command.BY_NAME:
        return f"policies/{command.replace(' ', '-')}.toml"
    is_launcher = command.startswith(program.shell_quote(trusted_program.get_launcher_path(environ)))
    return f"policies/poll-by-{'launcher' if is_launcher else 'path'}.toml"


def _build_allow_command_rule(command: str) -> bytes:
    """Return a policy rule that allows exactly this command, with lower priority than any of the user's rules."""
    # The agent matches the pattern against the command as JSON, so the closing quote anchors its end.
    pattern = re.sub(r"[^\w /-]", lambda match: f"\\{match[0]}", json.dumps(command)[1:-1]) + '"'
    rule = {"toolName": "run_shell_command", "commandRegex": pattern, "decision": "allow", "priority": 0}
    return ("[[rule]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in rule.items())).encode()
