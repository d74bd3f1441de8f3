"""`doctor`'s checks of each agent's hooks, and of how it can be answered and messaged.

These only read the agent's settings. `doctor --try` tests a real session.
"""

from __future__ import annotations

import os

from sot_tui.agents.catalog import BUILT_IN, PROTOCOL_AGENTS
from sot_tui.agents.codex import SANDBOX_STEP
from sot_tui.base import program
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.hooks import disabled_hooks, hook_entries, install_targets, plugin, settings as hook_settings, skills
from sot_tui.notify import settings as notifier
from sot_tui.setup import probes
from sot_tui.setup.checks import start_checks
from sot_tui.setup.checks.finding import SETUP, DoctorFinding, FindingLevel, quote_for_shell

if TYPE_CHECKING:
    from sot_tui.agents.definition import AgentDefinition
    from sot_tui.comm.home import CommHome
    from sot_tui.hooks.install_targets import InstallTarget
    from sot_tui.setup.checks.finding import CheckContext


class HookInstallStatus(NamedTuple):
    """How many of sot-tui's hooks are installed in one agent's settings."""

    agent: str
    path: str
    """The agent's settings file."""
    has_folder: bool
    """Whether the agent's config folder exists."""
    missing: int = 0
    """How many of our hook entries are missing or differ from what `install` would write."""
    total: int = 0
    error: str = ""
    """Why the settings could not be read."""


def check_agents(subject: CheckContext) -> list[DoctorFinding]:
    """Check each agent's hooks, and how the installed agents can be answered and prompted."""
    home = subject.home
    findings = []
    for table in BUILT_IN.values():
        accounts = [
            (target, _read_hook_status(home, target))
            for target in install_targets.install_targets_for_agent(table, os.environ)
            if table.hooks
        ]
        per_account = [
            _check_account(home, target, hooks)
            for target, hooks in accounts
            if hooks.has_folder or table in PROTOCOL_AGENTS
        ]
        findings += [finding for group in per_account for finding in group]
        if accounts[0][1].has_folder if accounts else program.find_on_path(table.program, os.environ):
            rules = os.path.isfile(f"{table.config_folder(os.environ)}/{table.sandbox_rules}")
            has_hooks = not accounts or per_account[0][0].level is FindingLevel.OK
            findings.append(describe_agent_channels(table, hooks=has_hooks, rules=rules))
            findings += start_checks.check_start_options(home, table, os.environ)
            findings += [
                finding
                for target, hooks in accounts
                if hooks.has_folder
                for finding in start_checks.check_plugin(home, target)
            ]
    return findings + start_checks.check_plugin_connections(home, os.environ)


def assess_hooks(status: HookInstallStatus) -> DoctorFinding:
    """Report whether an agent's hooks are installed. Without them its sessions do not report their state."""
    what = f"hooks of {status.agent}"
    if not status.has_folder:
        return DoctorFinding(
            FindingLevel.OK,
            what,
            f"{status.agent} is not installed: there is no {os.path.dirname(status.path)}",
            quiet=True,
        )
    if status.error:
        return DoctorFinding(FindingLevel.FAULT, what, status.error, f"${{EDITOR:-vi}} {quote_for_shell(status.path)}")
    if not status.missing:
        return DoctorFinding(FindingLevel.OK, what, f"installed in {status.path}", quiet=True)
    amount = "not" if status.missing == status.total else f"only {status.total - status.missing} of {status.total}"
    fact = f"{amount} installed in {status.path}, so agents in other terminals may show no state"
    return DoctorFinding(FindingLevel.WARN, what, fact, SETUP)


def describe_agent_channels(table: AgentDefinition, *, hooks: bool, rules: bool) -> DoctorFinding:
    """Describe how an installed agent can be answered and messaged. `hooks` is whether it runs sot-tui's hooks."""
    fact, step = table.doors if hooks else table.closed_doors, ""
    if table.sandbox_rules and not rules:
        fact, step = f"{fact}; its sandbox blocks the message commands", SANDBOX_STEP
    return DoctorFinding(FindingLevel.OK, f"doors of {table.key}", fact, step)


def _check_account(home: CommHome, target: InstallTarget, hooks: HookInstallStatus) -> list[DoctorFinding]:
    """Check that one account's hooks are installed and enabled, and then its skills and other files."""
    finding = assess_hooks(hooks)._replace(what=f"hooks of {target.name}")
    if not hooks.has_folder:
        return [finding]
    disabled = [
        DoctorFinding(FindingLevel.WARN, finding.what, *blocker)
        for blocker in disabled_hooks.find_hook_blockers(home, target.environ, target.table)
    ]
    if finding.level is not FindingLevel.OK:
        return [finding, *disabled]
    findings, what = disabled or [finding], f"files of {target.name}"
    for name, path in target.extra_files().items():
        try:
            is_stale = skills.check_skill_file_state(home, path, name) in {
                skills.SkillFileState.MISSING,
                skills.SkillFileState.OTHER,
            }
            if is_stale and name not in plugin.INSTALLED_FILES:  # the plugin has its own check
                step = f"sot-tui hooks install --agent {hooks.agent}"
                findings.append(DoctorFinding(FindingLevel.WARN, what, f"{path} is missing or out of date", step))
        except SotError as error:
            findings.append(DoctorFinding(FindingLevel.WARN, what, error.message, f"ls -l {quote_for_shell(path)}"))
    return findings


def _read_hook_status(home: CommHome, target: InstallTarget) -> HookInstallStatus:
    """Count the hooks missing from an account's settings, by the same rules that `install` uses."""
    agent, path = target.table.key, target.path
    status = HookInstallStatus(
        agent, path, probes.stat_path(home, target.folder).mode is not None, total=len(target.table.hooks)
    )
    if not status.has_folder:
        return status
    notify = notifier.read_push_target(home, os.environ) is not None
    try:
        current = hook_settings.read_settings(home, path).settings
        missing = hook_entries.find_missing_hook_entries(
            current, agent, hook_settings.quoted_executable(os.environ), notify=notify
        )
        status = status._replace(total=len(hook_entries.required_hook_entries(current, agent, notify=notify)))
    except SotError as error:
        return status._replace(error=error.message)
    return status._replace(missing=len(missing))
