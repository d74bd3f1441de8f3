"""Gives an agent that is started here its hooks, skills and plugin, without touching the user's settings.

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
"""The only skill that it needs: it has joined before its first turn."""


def arguments(home: Home, table: Table, environ: Mapping[str, str], folder: str, session: str = "") -> tuple[str, ...]:
    """Return the options for an agent that starts in `folder`. It only reads.

    This replaces the call of `status_line.arguments`: Claude Code takes one `--settings`, which carries both.
    `session` is the conversation's id, if known.
    """
    options, words = start_options.of(table), []
    if options.plugin and not plugin.why_no_plugins(home, table, environ):
        for name in _plugins(home, table, environ, folder):
            words += [options.plugin, f"{start_options.folder(environ)}/{name}"]
    if options.settings and not _is_given(table, options.settings):
        line = status_line.arguments(home, table, environ, folder, session)
        hooks = () if _hooks_need_plugin(home, table, environ) else _hooks_to_pass(home, table, environ, folder)
        words += [
            options.settings,
            json.dumps({**(json.loads(line[1]) if line else {}), **_hooks(table, environ, hooks)}),
        ]
    if options.skill and not _is_given(table, *options.no_skills):
        words += [options.skill, start_options.skills_folder(environ)]
    if options.policy:
        words += [f"{options.policy}={path}" for path in _policies(home, table, environ, folder)]
    return tuple(words)


def variables(home: Home, table: Table, environ: Mapping[str, str]) -> dict[str, str]:  # noqa: ARG001
    """Return the variables to add to the agent's environment; never one that the user has set."""
    name = start_options.of(table).config_variable
    return {name: f"{start_options.folder(environ)}/{table.key}.json"} if name and name not in environ else {}


def prepare(home: Home, table: Table, environ: Mapping[str, str]) -> None:
    """Write the files that `arguments` and `variables` name, under the state root. Raises OSError."""
    for name, data in _files(table, environ).items():
        path = f"{start_options.folder(environ)}/{name}"
        # An agent reloads a plugin whose files change.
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
    """Return the names of the plugins to pass."""
    options, own_folder = start_options.of(table), table.folder_in(environ)
    loads_own = "user" in _sources(table)
    wanted = {
        program.NAME: plugin.is_for(table)
        and not plugin.why_no_module(home, table, environ)
        and not (loads_own and plugin.is_current(home, own_folder)),
        _SKILLS_PLUGIN: not (loads_own and os.path.exists(f"{own_folder}/skills/{_SKILL}/SKILL.md")),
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
    """Tell whether the agent runs hooks from settings at all."""
    return not installed_hooks.are_plugin_only(home, table, environ)


def _hooks_to_pass(home: Home, table: Table, environ: Mapping[str, str], folder: str) -> list[Entry]:
    """Return the hooks whose job no installed hook does under another command."""
    installed, own = installed_hooks.find(home, table, environ, folder, _sources(table)), settings.program(environ)
    return [
        entry
        for entry in start_options.known_hooks(table, plugin.agent_version(home, table, environ))
        if installed.get(entry) in {None, hook_entries.command_of(entry, own)}
    ]


def _sources(table: Table) -> tuple[str, ...]:
    """Return which settings files the agent is told to load."""
    option = start_options.of(table).sources
    words = [part for word in table.start for part in word.split("=", 1)]
    values = [value for word, value in pairwise(words) if option and word == option]
    return tuple(map(str.strip, values[-1].split(","))) if values else installed_hooks.SOURCES


def _is_given(table: Table, *options: str) -> bool:
    return any(word.partition("=")[0] in options for word in table.start)


def _policies(home: Home, table: Table, environ: Mapping[str, str], folder: str) -> list[str]:
    """Return our policy files and the user's folder, which the option would replace; nothing if they chose others."""
    options, own_folder = start_options.of(table), table.folder_in(environ)
    own = [f"{own_folder}/{name}" for name in table.settings] + [f"{folder}/{name}" for name in table.project_settings]
    for path in (*own, *table.managed_settings):
        try:
            if options.policy_setting.encode() in home.disk.read_up_to(path, 1 << 20):
                return []
        except (FileNotFoundError, NotADirectoryError):
            continue
        except OSError:
            return []
    ours = [
        f"{start_options.folder(environ)}/{_policy_name(line)}" for line in poll_command.safe_spellings(environ, folder)
    ]
    files = [*ours, f"{own_folder}/{options.policy_folder}"]
    return [] if not ours or _is_given(table, options.policy) or "," in "".join(files) else files


def _policy_name(line: str) -> str:
    return f"policies/{line.replace(' ', '-') if line in poll_command.BY_NAME else 'poll-by-path'}.toml"


def _policy(line: str) -> bytes:
    """Return a rule that allows exactly this command, below every rule of the user's."""
    pattern = re.sub(r"[^\w /-]", lambda sign: f"\\{sign[0]}", json.dumps(line)[1:-1]) + '"'
    rule = {"toolName": "run_shell_command", "commandRegex": pattern, "decision": "allow", "priority": 0}
    return ("[[rule]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in rule.items())).encode()
