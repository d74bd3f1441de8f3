"""`doctor`'s checks of the options that agents are started with, and of Claude Code's plugin."""

from __future__ import annotations

from sot_tui.agents import start_options
from sot_tui.agents.doors import plugin_state
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.hooks import plugin
from sot_tui.setup.checks.finding import SETUP, DoctorFinding, FindingLevel

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.definition import AgentDefinition
    from sot_tui.comm.home import CommHome
    from sot_tui.hooks.install_targets import InstallTarget

_FALLBACK = "prompts are typed, and only into agents started here"


def check_agent_start_options(
    home: CommHome, table: AgentDefinition, environ: Mapping[str, str]
) -> list[DoctorFinding]:
    """Report the hooks, skills and plugins that an agent gets when sot-tui starts it, or why it cannot get them."""
    what, summary = f"{table.name} started here", start_options.get_hook_loading_options(table).summary
    if why := plugin.explain_why_plugin_is_unsupported(home, table, environ):
        return [DoctorFinding(FindingLevel.WARN, what, f"{why}, so {_FALLBACK}", f"{table.program} update")]
    if why := plugin.explain_why_plugin_option_is_rejected(home, table, environ):
        fact = f"{why}, so it starts without the sot-tui plugins; where none is loaded, {_FALLBACK}"
        setting = start_options.get_hook_loading_options(table).plugins_forbidden
        policy_file, _ = plugin.find_admin_managed_setting(home, table, environ, setting)
        step = "ask your administrator to allow it" if policy_file else ""
        return [DoctorFinding(FindingLevel.WARN, what, fact, step)]
    return (
        [DoctorFinding(FindingLevel.OK, what, f"gets {summary} from its start command", quiet=True)] if summary else []
    )


def check_plugin_connections(home: CommHome, environ: Mapping[str, str]) -> list[DoctorFinding]:
    """Warn about running Claude Code sessions in which sot-tui's plugin is not connected to the engine."""
    step = "restart that agent; if it runs in another terminal, first run sot-tui setup"
    return [
        DoctorFinding(FindingLevel.WARN, "prompts", problem, step)
        for problem in plugin_state.find_plugin_problems(home, environ)
    ]


def check_claude_plugin_is_installed(home: CommHome, target: InstallTarget, *, has_hooks: bool) -> list[DoctorFinding]:
    """Report whether a Claude Code account has the current plugin, which sessions outside the dashboard load."""
    if not plugin.is_plugin_supported_by_agent(target.table):
        return []
    what, folder = f"plugin of {target.agent_key_and_account}", f"{target.folder}/{plugin.INSTALL_FOLDER}"
    if plugin.is_installed_plugin_up_to_date(home, target.folder):
        return [DoctorFinding(FindingLevel.OK, what, f"installed in {folder}", quiet=True)]
    if plugin.is_plugin_installed(target.folder):
        return [
            DoctorFinding(
                FindingLevel.WARN, what, f"{folder} is out of date or was edited, so prompts may not arrive", SETUP
            )
        ]
    if plugin.is_plugin_name_taken(target.folder):
        return [
            DoctorFinding(
                FindingLevel.WARN, what, f"{folder} is your own, so the plugin cannot be installed; rename it", SETUP
            )
        ]
    if not has_hooks:  # the warning about the hooks has the same fix
        return [DoctorFinding(FindingLevel.OK, what, "comes with the hooks, which are missing too", SETUP, quiet=True)]
    return [DoctorFinding(FindingLevel.WARN, what, "not installed, so in other terminals it cannot be prompted", SETUP)]
