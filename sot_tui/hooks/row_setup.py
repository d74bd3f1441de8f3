"""Supplies hooks, skills and the plugin to an agent that sot-tui starts, without changing the user's settings.

In the public functions `environ` is the agent's environment. `table.start` should include the user's extra arguments,
because some of them (`--settings`, `--deny-tool`) change what we may pass.

Hooks go into `--settings` where there is such an option: they then run even if plugins fail, and Claude Code runs a
command only once when an installed hook has the same one. The module, the skills and the fallback for the hooks are
separate plugins, so that each can be left out when it is installed already.
"""

from __future__ import annotations

import json
import os
import re
from itertools import pairwise

from sot_tui.agents import poll_command, start_options
from sot_tui.agents.sessions.claude_files import usage_folder
from sot_tui.agents.table import Entry
from sot_tui.base import paths, program
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.hooks import hook_entries, installed_hooks, plugin, settings, skills, status_line

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from typing import Any

    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home

_SKILLS_PLUGIN, _POLL_PLUGIN = "sot-skills", "sot-poll"
_SKILL = "sot-comm"
"""The only skill that an agent in a row needs, because it has joined before its first turn."""


def arguments(home: Home, table: Table, environ: Mapping[str, str], folder: str, session: str = "") -> tuple[str, ...]:
    """Return the command-line options for an agent that starts in `folder`. Writes no files.

    The result includes `status_line.status_line_arguments`, because Claude Code accepts only one `--settings`.
    `session` is the conversation id, if known.
    """
    options, argv = start_options.of(table), []
    if options.plugin and not plugin.why_no_plugins(home, table, environ):
        for name in _plugins(home, table, environ, folder):
            argv += [options.plugin, f"{start_options.folder(environ)}/{name}"]
    if options.settings and not _is_given(table, options.settings):
        status_args = status_line.arguments(home, table, environ, folder, session)
        hooks = () if _hooks_need_plugin(home, table, environ) else _hooks_to_pass(home, table, environ, folder)
        argv += [
            options.settings,
            json.dumps({**(json.loads(status_args[1]) if status_args else {}), **_hooks(table, environ, hooks)}),
        ]
    if options.skill and not _is_given(table, *options.no_skills):
        argv += [options.skill, start_options.skills_folder(environ)]
    if options.policy:
        argv += [f"{options.policy}={path}" for path in _policies(home, table, environ, folder)]
    return tuple(argv)


def variables(home: Home, table: Table, environ: Mapping[str, str]) -> dict[str, str]:  # noqa: ARG001
    """Return the variables to add to the agent's environment. Never overrides one that the user has set."""
    name = start_options.of(table).config_variable
    return {name: f"{start_options.folder(environ)}/{table.key}.json"} if name and name not in environ else {}


def prepare(home: Home, table: Table, environ: Mapping[str, str]) -> None:
    """Write the files that the launch arguments and variables refer to, under the state root. Raises OSError."""
    for name, data in _files(table, environ).items():
        path = f"{start_options.folder(environ)}/{name}"
        # Skip unchanged files, because an agent reloads a plugin whose files change.
        if not home.disk.exists(path) or home.disk.read(path) != data:
            paths.make_folder(home.disk, os.path.dirname(path))
            home.disk.replace(f"{path}.{home.procs.pid()}.{home.procs.serial()}.tmp", path, data)
    if table.status_line:
        paths.make_folder(home.disk, usage_folder(environ))


def _files(table: Table, environ: Mapping[str, str]) -> dict[str, bytes]:
    options = start_options.of(table)
    if not options.summary:
        return {}
    files = {f"{_SKILLS_PLUGIN}/skills/{_SKILL}/SKILL.md": skills.text(_SKILL)}
    files |= _manifest(_SKILLS_PLUGIN, "How to exchange messages with other agents")
    if plugin.is_for(table):
        files |= {f"{program.NAME}/{name}": skills.text(name) for name in plugin.FILES}
    if options.plugin:
        name = installed_hooks.plugin_name(table)
        files[f"{name}/{plugin.HOOKS}"] = json.dumps(_hooks(table, environ, table.hooks)).encode()
        files |= _manifest(name, "Reports this session's state to sot-tui")
    if options.poll_event:
        entry = Entry(options.poll_event, f"allow-poll --agent {table.key}", "bash", timeout_s=5)
        files[f"{_POLL_PLUGIN}/{plugin.HOOKS}"] = json.dumps(_hooks(table, environ, [entry])).encode()
        files |= _manifest(_POLL_PLUGIN, "Lets this session read its own messages")
    if options.policy:
        files |= {_policy_name(line): _policy(line) for line in (*poll_command.BY_NAME, poll_command.by_path(environ))}
    if options.config_variable:
        files[f"{table.key}.json"] = json.dumps({"skills": {"paths": [start_options.skills_folder(environ)]}}).encode()
    return files


def _manifest(name: str, description: str) -> dict[str, bytes]:
    manifest = {"name": name, "version": "1.0.0", "description": description}
    return {f"{name}/{plugin.MANIFEST}": json.dumps(manifest).encode()}


def _hooks(table: Table, environ: Mapping[str, str], entries: Iterable[Entry]) -> dict[str, Any]:
    return hook_entries.as_settings(entries, table.key, settings.program(environ))


def _plugins(home: Home, table: Table, environ: Mapping[str, str], folder: str) -> list[str]:
    options, agent_folder = start_options.of(table), table.folder_in(environ)
    loads_user_settings = "user" in _sources(table)
    wanted = {
        program.NAME: plugin.is_for(table)
        and not plugin.why_no_module(home, table, environ)
        and not (loads_user_settings and plugin.is_current(home, agent_folder)),
        _SKILLS_PLUGIN: not (loads_user_settings and os.path.exists(f"{agent_folder}/skills/{_SKILL}/SKILL.md")),
        installed_hooks.plugin_name(table): _hooks_need_plugin(home, table, environ)
        and not (
            _files_count(home, table, environ) and installed_hooks.find(home, table, environ, folder, _sources(table))
        ),
        _POLL_PLUGIN: options.poll_event and not _is_given(table, options.deny),
    }
    return [name for name, is_wanted in wanted.items() if is_wanted]


def _hooks_need_plugin(home: Home, table: Table, environ: Mapping[str, str]) -> bool:
    option = start_options.of(table).settings
    return not option or _is_given(table, option) or not _files_count(home, table, environ)


def _files_count(home: Home, table: Table, environ: Mapping[str, str]) -> bool:
    """Return whether the agent is allowed to run hooks from settings files."""
    return not installed_hooks.are_plugin_only(home, table, environ)


def _hooks_to_pass(home: Home, table: Table, environ: Mapping[str, str], folder: str) -> list[Entry]:
    """Return the hooks to pass on the command line, omitting those already installed under a different command."""
    installed, executable = (
        installed_hooks.find(home, table, environ, folder, _sources(table)),
        settings.program(environ),
    )
    return [
        entry
        for entry in start_options.known_hooks(table, plugin.agent_version(home, table, environ))
        if installed.get(entry) in {None, hook_entries.command_of(entry, executable)}
    ]


def _sources(table: Table) -> tuple[str, ...]:
    """Return which settings sources (user, project, local) the agent's command line tells it to load."""
    option = start_options.of(table).sources
    argv = [part for arg in table.start for part in arg.split("=", 1)]
    values = [value for arg, value in pairwise(argv) if option and arg == option]
    return tuple(map(str.strip, values[-1].split(","))) if values else installed_hooks.SOURCES


def _is_given(table: Table, *options: str) -> bool:
    return any(arg.partition("=")[0] in options for arg in table.start)


def _policies(home: Home, table: Table, environ: Mapping[str, str], folder: str) -> list[str]:
    """Return our policy files plus the user's policy folder, which the option would otherwise replace.

    Returns nothing if the user has configured other policies.
    """
    options, agent_folder = start_options.of(table), table.folder_in(environ)
    settings_files = [f"{agent_folder}/{name}" for name in table.settings] + [
        f"{folder}/{name}" for name in table.project_settings
    ]
    for path in (*settings_files, *table.managed_settings):
        try:
            if options.policy_setting.encode() in home.disk.read_up_to(path, 1 << 20):
                return []
        except (FileNotFoundError, NotADirectoryError):
            continue
        except OSError:
            return []
    our_policies = [
        f"{start_options.folder(environ)}/{_policy_name(command)}"
        for command in poll_command.safe_spellings(environ, folder)
    ]
    files = [*our_policies, f"{agent_folder}/{options.policy_folder}"]
    return [] if not our_policies or _is_given(table, options.policy) or "," in "".join(files) else files


def _policy_name(command: str) -> str:
    return f"policies/{command.replace(' ', '-') if command in poll_command.BY_NAME else 'poll-by-path'}.toml"


def _policy(command: str) -> bytes:
    """Return a policy rule that allows exactly this command, with lower priority than any of the user's rules."""
    pattern = re.sub(r"[^\w /-]", lambda match: f"\\{match[0]}", json.dumps(command)[1:-1]) + '"'
    rule = {"toolName": "run_shell_command", "commandRegex": pattern, "decision": "allow", "priority": 0}
    return ("[[rule]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in rule.items())).encode()
