"""The options that make each agent load sot-tui's hooks, skills and policies at start, without installing anything."""

from collections.abc import Iterable, Mapping

from sot_tui.agents import claude, codex, copilot, gemini, opencode, pi
from sot_tui.base import paths
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import AgentDefinition, HookSpec

Version = tuple[int, ...]


class AgentHookLoadingOptions(Record):
    """The options that make an agent load sot-tui's hooks, skills and policies, for one run of the agent only.

    An empty field means that the agent has no such option.
    """

    summary: str = ""
    """A description of the setup, for `doctor`."""
    plugin: str = ""
    """Loads a plugin folder; can be repeated."""
    plugins_since: Version = ()
    modules_since: Version = ()
    """The first version that runs a plugin's modules."""
    plugins_forbidden: str = ""
    """The managed setting that makes the agent refuse to start with the plugin option."""
    settings: str = ""
    """Takes settings as JSON. Only the last one counts."""
    sources: str = ""
    """Restricts which settings files are loaded."""
    plugin_hooks_only: str = ""
    """The managed setting under which hooks run only from plugins."""
    events_since: tuple[tuple[str, Version], ...] = ()
    """Hook events that older versions reject, together with the rest of the settings."""
    model_event: str = ""
    """The hook event for a change of model. Only our own terminals need it, so it is never installed."""
    tool_event: str = ""
    """The hook event before a call of one of our tools, which says whether a sub-agent calls. Never installed."""
    cached_policy: str = ""
    """The file in the config folder that caches managed settings from a server."""
    poll_event: str = ""
    """The hook event used to allow mail polls, if the usual hooks do not."""
    deny: str = ""
    """Sets deny rules, which that hook would override."""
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
    claude.TABLE.key: AgentHookLoadingOptions(
        summary="hooks, skills, the tools to talk with and the plugin for prompts",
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
            ("PostModelSwitch", (2, 1, 251)),
        ),
        model_event="PostModelSwitch",
        tool_event="PreToolUse",
        cached_policy="remote-settings.json",
    ),
    # Codex asks whether to trust every hook. The rest is set through its server: see `doors/server_companion.py`.
    codex.TABLE.key: AgentHookLoadingOptions(summary="skills and the tools to talk with"),
    copilot.TABLE.key: AgentHookLoadingOptions(
        summary="hooks, skills and permission to read its mail",
        plugin="--plugin-dir",
        plugins_since=(1, 0, 0),
        poll_event="preToolUse",
        deny="--deny-tool",
    ),
    # Gemini CLI accepts per-run hooks only from a file owned by root.
    gemini.TABLE.key: AgentHookLoadingOptions(
        summary="permission to read its mail", policy="--policy", policy_folder="policies", policy_setting="policyPaths"
    ),
    opencode.TABLE.key: AgentHookLoadingOptions(summary="skills", config_variable="OPENCODE_CONFIG"),
    pi.TABLE.key: AgentHookLoadingOptions(summary="skills", skill="--skill", no_skills=("--no-skills", "-ns")),
}


def get_hook_loading_options(definition: AgentDefinition) -> AgentHookLoadingOptions:
    """Return the options that make an agent load sot-tui's hooks, skills and policies. A custom agent has none."""
    return _OPTIONS.get(definition.key, AgentHookLoadingOptions())


def list_hooks_supported_by_version(
    definition: AgentDefinition, hooks: Iterable[HookSpec], version: Version
) -> tuple[HookSpec, ...]:
    """Return those of the hooks that a version of the agent accepts; an unknown version counts as the newest."""
    since = dict(get_hook_loading_options(definition).events_since)
    return tuple(entry for entry in hooks if not version or version >= since.get(entry.event, ()))


def agent_startup_files_folder(environ: Mapping[str, str]) -> str:
    """Return the folder of the plugin, settings and policy files that are passed to agents at start."""
    return f"{paths.tui_state_folder(environ)}/agent-setup"


def skills_folder(environ: Mapping[str, str]) -> str:
    """Return the folder of the skills that sot-tui gives to agents, one subfolder each.

    The folder above it can be loaded as an agent plugin.
    """
    return f"{agent_startup_files_folder(environ)}/sot-skills/skills"
