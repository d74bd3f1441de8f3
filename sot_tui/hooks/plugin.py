"""The `sot-tui` plugin for Claude Code, which delivers the user's prompts, and what can keep it from loading."""

from __future__ import annotations

import os
import re
from contextlib import suppress

from sot_tui.agents import start_options
from sot_tui.agents.table import expanded
from sot_tui.base import program
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.hooks import settings, skills

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.start_options import Version
    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home

MANIFEST = ".claude-plugin/plugin.json"
HOOKS = "hooks/hooks.json"
FILES = ("hooks/bridge.ts", HOOKS, MANIFEST)
"""In the order of writing: the manifest makes the folder a plugin."""
INSTALL_FOLDER = f"skills/{program.NAME}"
"""Where every session of an account loads it from, below the account's folder."""
INSTALLED_FILES = tuple(f"{INSTALL_FOLDER}/{name}" for name in FILES)

_VERSION = r"(\d{1,6})\.(\d{1,6})\.(\d{1,6})"


def is_for(table: Table) -> bool:
    """Tell whether an agent takes this plugin."""
    return bool(start_options.of(table).modules_since)


def is_installed(agent_folder: str) -> bool:
    """Tell whether `setup` put the plugin into an account's folder, in any version."""
    return any(skills.has_seal(f"{agent_folder}/{name}") for name in INSTALLED_FILES)


def is_name_taken(agent_folder: str) -> bool:
    """Tell whether the user has a skill or plugin of their own where ours would go."""
    folder = f"{agent_folder}/{INSTALL_FOLDER}"
    return not is_installed(agent_folder) and any(os.path.lexists(f"{folder}/{name}") for name in (*FILES, "SKILL.md"))


def is_current(home: Home, agent_folder: str) -> bool:
    """Tell whether the installed plugin is complete and of this version."""
    with suppress(SotError):
        return all(
            skills.standing(home, f"{agent_folder}/{name}", name) is skills.Skill.OURS for name in INSTALLED_FILES
        )
    return False


def agent_version(home: Home, table: Table, environ: Mapping[str, str]) -> Version:
    """Return the agent's version as its npm package or its path gives it, without running it; empty if unknown."""
    search = [environ.get("PATH", os.defpath), *(expanded(folder, environ) for folder in table.search)]
    found = program.on_path(expanded(table.program, environ), {"PATH": os.pathsep.join(search)})
    path = os.path.realpath(found) if found else ""
    above, package, _ = path.partition(f"/node_modules/{table.package}/")
    match = re.search(rf"/(?:{re.escape(table.key)}/versions|Caskroom/[^/]+)/{_VERSION}", path)
    if package:
        with suppress(SotError):
            match = re.match(
                _VERSION, str(settings.read(home, f"{above}{package}package.json").settings.get("version"))
            )
    return tuple(map(int, match.groups())) if match else ()


def managed_setting(home: Home, table: Table, environ: Mapping[str, str], key: str) -> tuple[str, object]:
    """Return the administrator's file that switches `key` on, and the value; an empty path if none does."""
    from glob import glob  # noqa: PLC0415  (no hook needs it)

    cached = start_options.of(table).cached_policy
    files = [path for pattern in table.managed_settings for path in sorted(glob(pattern))]
    for path in (*files, f"{table.folder_in(environ)}/{cached}") if key else ():
        with suppress(SotError):
            if value := settings.in_effect(home, path).get(key):
                return path, value
    return "", None


def why_no_plugins(home: Home, table: Table, environ: Mapping[str, str]) -> str:
    """Return why the agent would refuse to start with any plugin on its command line, or nothing."""
    options = start_options.of(table)
    path, _ = managed_setting(home, table, environ, options.plugins_forbidden)
    if path:
        return f"{options.plugins_forbidden} in {path} forbids {options.plugin}"
    return _too_old(home, table, environ, options.plugins_since, options.plugin)


def why_no_module(home: Home, table: Table, environ: Mapping[str, str]) -> str:
    """Return why the agent cannot run this plugin wherever it is put, or nothing."""
    return _too_old(home, table, environ, start_options.of(table).modules_since, "plugin modules")


def _too_old(home: Home, table: Table, environ: Mapping[str, str], since: Version, feature: str) -> str:
    version = agent_version(home, table, environ)
    if not version or version >= since:
        return ""
    return f"{table.name} {'.'.join(map(str, version))} has no {feature} (needs {'.'.join(map(str, since))})"
