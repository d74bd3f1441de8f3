"""Checks whether the `sot-tui` plugin for Claude Code is installed and can load.

The plugin delivers prompts to the agent, and runs the hooks around its tool calls.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
lazy from glob import glob

from sot_tui.agents import start_options
from sot_tui.agents.definition import AgentDefinition, expand_home
from sot_tui.agents.start_options import Version
from sot_tui.base import program
from sot_tui.base.errors import SotError
from sot_tui.hooks import settings, skills
lazy from sot_tui.comm.home import CommHome

MANIFEST = ".claude-plugin/plugin.json"
HOOKS_FILE = "hooks/hooks.json"
FILES = ("hooks/tool_hooks.ts", "hooks/bridge.ts", HOOKS_FILE, MANIFEST)
"""In the order they are written. The manifest is last, because it makes the folder a plugin."""
INSTALL_FOLDER = f"skills/{program.NAME}"
"""The folder, relative to an account's, from which all of that account's sessions load the plugin."""
INSTALLED_FILES = tuple(f"{INSTALL_FOLDER}/{name}" for name in FILES)

_VERSION_PATTERN = r"(\d{1,6})\.(\d{1,6})\.(\d{1,6})"


def is_plugin_supported_by_agent(definition: AgentDefinition) -> bool:
    """Return whether an agent supports sot-tui's plugin."""
    return bool(start_options.get_hook_loading_options(definition).modules_since)


def is_plugin_installed(agent_folder: str) -> bool:
    """Return whether `setup` installed any version of the plugin in an account's folder."""
    return any(skills.has_content_hash(f"{agent_folder}/{name}") for name in INSTALLED_FILES)


def is_plugin_name_taken(agent_folder: str) -> bool:
    """Return whether the user has their own skill or plugin at the path where the sot-tui plugin would be installed."""
    folder = f"{agent_folder}/{INSTALL_FOLDER}"
    return not is_plugin_installed(agent_folder) and any(
        os.path.lexists(f"{folder}/{name}") for name in (*FILES, "SKILL.md")
    )


def is_installed_plugin_up_to_date(home: CommHome, agent_folder: str) -> bool:
    """Return whether the installed plugin is complete and up to date."""
    with suppress(SotError):
        return all(
            skills.check_skill_file_state(home, f"{agent_folder}/{name}", name) is skills.SkillFileState.OURS
            for name in INSTALLED_FILES
        )
    return False


def detect_agent_version(home: CommHome, definition: AgentDefinition, environ: Mapping[str, str]) -> Version:
    """Return the agent's version from its npm package or install path, without running it; empty if unknown."""
    search = [environ.get("PATH", os.defpath), *(expand_home(folder, environ) for folder in definition.search)]
    executable = program.find_on_path(expand_home(definition.program, environ), {"PATH": os.pathsep.join(search)})
    path = os.path.realpath(executable) if executable else ""
    prefix, package, _ = path.partition(f"/node_modules/{definition.package}/")
    # The native installer and Homebrew put the version in the path. npm has it in `package.json`.
    match = re.search(rf"/(?:{re.escape(definition.key)}/versions|Caskroom/[^/]+)/{_VERSION_PATTERN}", path)
    if package:
        with suppress(SotError):
            manifest = settings.read_settings(home, f"{prefix}{package}package.json").settings
            match = re.match(_VERSION_PATTERN, str(manifest.get("version")))
    return tuple(map(int, match.groups())) if match else ()


def find_admin_managed_setting(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], key: str
) -> tuple[str, object]:
    """Return the path of the administrator's settings file that enables `key`, and the key's value in it.

    Returns ("", None) if no such file enables it.
    """
    if not key:
        return "", None
    cached = start_options.get_hook_loading_options(definition).cached_policy
    files = [path for pattern in definition.managed_settings for path in sorted(glob(pattern))]
    for path in (*files, f"{definition.config_folder(environ)}/{cached}"):
        with suppress(SotError):
            value = settings.read_effective_settings(home, path).get(key)
            if value:
                return path, value
    return "", None


def explain_why_plugin_option_is_rejected(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str]
) -> str:
    """Return why the agent would refuse to start with a plugin on its command line; empty if it would not."""
    options = start_options.get_hook_loading_options(definition)
    path, _ = find_admin_managed_setting(home, definition, environ, options.plugins_forbidden)
    if path:
        return f"{options.plugins_forbidden} in {path} forbids {options.plugin}"
    return _describe_version_if_too_old(home, definition, environ, options.plugins_since, options.plugin)


def explain_why_plugin_is_unsupported(home: CommHome, definition: AgentDefinition, environ: Mapping[str, str]) -> str:
    """Return why the agent cannot run sot-tui's plugin in any form, or "" if it can."""
    return _describe_version_if_too_old(
        home, definition, environ, start_options.get_hook_loading_options(definition).modules_since, "plugin modules"
    )


def _describe_version_if_too_old(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], min_version: Version, feature: str
) -> str:
    version = detect_agent_version(home, definition, environ)
    if not version or version >= min_version:
        return ""
    return f"{definition.name} {'.'.join(map(str, version))} has no {feature} (needs {'.'.join(map(str, min_version))})"
