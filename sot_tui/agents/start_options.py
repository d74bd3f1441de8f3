"""What each agent accepts for a single run, so that one started here needs nothing installed in its own folder."""

from __future__ import annotations

from sot_tui.agents import claude, codex, copilot, gemini, opencode, pi
from sot_tui.base import paths
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.table import Entry, Table

Version = tuple[int, ...]


class StartOptions(NamedTuple):
    """One agent's options. An empty field means that it has no such option."""

    summary: str = ""
    """What it gets, for `doctor`."""
    plugin: str = ""
    """Loads a plugin folder; can be repeated."""
    plugins_since: Version = ()
    modules_since: Version = ()
    """The first version that runs a plugin's modules."""
    plugins_forbidden: str = ""
    """The managed setting under which it refuses to start with that option."""
    settings: str = ""
    """Takes settings as JSON. Only the last one counts."""
    sources: str = ""
    """Limits which settings files it loads."""
    plugin_hooks_only: str = ""
    """The managed setting under which hooks run only from plugins."""
    events_since: tuple[tuple[str, Version], ...] = ()
    """Hook events that older versions reject, together with the rest of the settings."""
    cached_policy: str = ""
    """The file in its folder that holds managed settings from a server."""
    poll_event: str = ""
    """The event of a hook that allows reading mail, if its usual hooks do not."""
    deny: str = ""
    """Gives it deny rules, which such a hook would override."""
    skill: str = ""
    """Loads a folder of skills."""
    no_skills: tuple[str, ...] = ()
    policy: str = ""
    """Loads a policy file, and replaces `policy_folder` and `policy_setting`."""
    policy_folder: str = ""
    policy_setting: str = ""
    config_variable: str = ""
    """Names an additional configuration file, which can list folders of skills."""


_OPTIONS = {
    claude.TABLE.key: StartOptions(
        summary="hooks, skills and the plugin for prompts",
        plugin="--plugin-dir",
        plugins_since=(2, 0, 25),
        modules_since=(2, 1, 287),
        plugins_forbidden="disableSideloadFlags",
        settings="--settings",
        sources="--setting-sources",
        plugin_hooks_only="strictPluginOnlyCustomization",
        events_since=(
            ("PermissionRequest", (2, 0, 45)),
            ("PostToolUseFailure", (2, 1, 0)),
            ("Elicitation", (2, 1, 76)),
            ("StopFailure", (2, 1, 78)),
            ("CwdChanged", (2, 1, 83)),
            ("FileChanged", (2, 1, 83)),
        ),
        cached_policy="remote-settings.json",
    ),
    # It would ask whether to trust any hook. Its server takes the rest: see `doors/server_companion.py`.
    codex.TABLE.key: StartOptions(summary="skills and permission to read its mail"),
    copilot.TABLE.key: StartOptions(
        summary="hooks, skills and permission to read its mail",
        plugin="--plugin-dir",
        plugins_since=(1, 0, 0),
        poll_event="preToolUse",
        deny="--deny-tool",
    ),
    # It takes hooks for one run only from a file that root owns.
    gemini.TABLE.key: StartOptions(
        summary="permission to read its mail", policy="--policy", policy_folder="policies", policy_setting="policyPaths"
    ),
    opencode.TABLE.key: StartOptions(summary="skills", config_variable="OPENCODE_CONFIG"),
    pi.TABLE.key: StartOptions(summary="skills", skill="--skill", no_skills=("--no-skills", "-ns")),
}


def of(table: Table) -> StartOptions:
    """Return an agent's options; a custom agent has none."""
    return _OPTIONS.get(table.key, StartOptions())


def known_hooks(table: Table, version: Version) -> tuple[Entry, ...]:
    """Return the hooks that a version of the agent accepts; an unknown version counts as the newest."""
    since = dict(of(table).events_since)
    return tuple(entry for entry in table.hooks if not version or version >= since.get(entry.event, ()))


def folder(environ: Mapping[str, str]) -> str:
    """Return the folder of the files that these options name."""
    return f"{paths.own_state(environ)}/agent-setup"


def skills_folder(environ: Mapping[str, str]) -> str:
    """Return the folder with one subfolder for each skill. Its parent is a plugin."""
    return f"{folder(environ)}/sot-skills/skills"
