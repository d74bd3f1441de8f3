"""`doctor`'s checks of each agent's hooks, and of how it can be answered and messaged.

These only read the agent's settings. `doctor --try` tests a real session.
"""

import os
from collections.abc import Mapping

from msgspec.structs import astuple

from sot_tui.agents import abilities, catalog, start_options
from sot_tui.agents.catalog import BUILT_IN, PROTOCOL_AGENTS
from sot_tui.agents.channels.plugin_errors import read_plugin_error
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.base import processes, program
from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.hooks import disabled_hooks, hook_entries, install_targets, plugin, settings as hook_settings, skills
from sot_tui.hooks.install_targets import InstallTarget
from sot_tui.notify import settings as notifier
from sot_tui.setup import probes
from sot_tui.setup.doctor.agent_files import check_agent_files
from sot_tui.setup.doctor.finding import (
    SETUP,
    DoctorCheckInputs,
    DoctorFinding,
    FindingLevel,
    fault,
    ok,
    quote_for_shell,
    warn,
)
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome

_FALLBACK = "prompts are typed, and only into agents started here"


class HookInstallStatus(Record):
    """How many of sot-tui's hooks are installed in one agent's settings."""

    agent: str
    path: str
    """The agent's settings file."""
    has_folder: bool
    """Whether the agent's config folder exists."""
    missing: int = 0
    """How many of our hook entries are missing or differ from what `install` would write."""
    total: int = 0
    """How many hook entries a complete install has."""
    error: str = ""
    """Why the settings could not be read."""
    differs: bool = False
    """Whether `install` would change something although no entry is missing."""


def check_hooks_and_plugins_of_agents(subject: DoctorCheckInputs) -> list[DoctorFinding]:
    """Check each agent's hooks, and report how the dashboard can send answers and prompts to each installed agent."""
    findings = [
        finding for definition in BUILT_IN.values() for finding in _check_agent_installation(subject.home, definition)
    ]
    findings += check_agent_files(subject.home.disk, os.environ)
    return findings + check_plugin_connections(subject.home, os.environ)


def _check_agent_installation(home: CommHome, definition: AgentDefinition) -> list[DoctorFinding]:
    """Check the setup of one kind of agent, for each of its accounts.

    If no problem is found, a finding says how the agent can be answered and messaged. An account without hooks gets no
    warnings about other missing parts, because `sot-tui setup` installs them all.
    """
    targets = install_targets.list_targets_for_agent(definition, os.environ) if definition.hooks else ()
    accounts = [(target, _read_hook_status(home, target)) for target in targets]
    per_account = [
        _check_account_hooks_and_skills(home, target, hooks)
        for target, hooks in accounts
        if hooks.has_folder or definition in PROTOCOL_AGENTS
    ]
    findings = [finding for group in per_account for finding in group]
    # The first account is the main one, and its first finding is about its hooks.
    if accounts:
        _, main_hooks = accounts[0]
        is_installed = main_hooks.has_folder
    else:
        is_installed = bool(program.find_on_path(definition.program, os.environ))
    if not is_installed:
        return findings
    has_hooks = True
    if accounts:
        hooks_finding, *_ = per_account[0]
        has_hooks = hooks_finding.level is FindingLevel.OK
    findings += check_agent_start_options(home, definition, os.environ)
    for target, hooks in accounts:
        if hooks.has_folder:
            findings += check_claude_plugin_is_installed(home, target, has_hooks=not hooks.missing)
    has_problem = any(finding.level is not FindingLevel.OK for finding in findings)
    description = _describe_abilities(definition, has_hooks=has_hooks)
    return [*findings, ok(f"doors of {definition.key}", description, quiet=has_problem)]


def _describe_abilities(definition: AgentDefinition, *, has_hooks: bool) -> str:
    own = definition.abilities if has_hooks else definition.abilities_without_hooks
    if definition in PROTOCOL_AGENTS:
        return own
    return "; ".join(filter(None, (f"started from sot-tui, it {abilities.describe_abilities(definition)}", own)))


def assess_hook_installation(status: HookInstallStatus) -> DoctorFinding:
    """Report whether an agent's hooks are installed. Without them its sessions do not report their state."""
    what = f"hooks of {status.agent}"
    if not status.has_folder:
        return ok(what, f"{status.agent} is not installed: there is no {os.path.dirname(status.path)}", quiet=True)
    if status.error:
        return fault(what, status.error, f"${{EDITOR:-vi}} {quote_for_shell(status.path)}")
    if status.differs:
        return warn(what, f"those in {status.path} differ from what sot-tui installs", SETUP)
    if not status.missing:
        return ok(what, f"installed in {status.path}", quiet=True)
    amount = "not" if status.missing == status.total else f"only {status.total - status.missing} of {status.total}"
    effect = BUILT_IN[status.agent].without_hooks if status.missing == status.total else "some of its events are missed"
    fact = f"{amount} installed in {status.path}, so in other terminals {effect}"
    return warn(what, fact, SETUP)


def _check_account_hooks_and_skills(
    home: CommHome, target: InstallTarget, hooks: HookInstallStatus
) -> list[DoctorFinding]:
    """Check that one account's hooks are installed and enabled, and then its skills and other files."""
    finding = assess_hook_installation(hooks).replace(what=f"hooks of {target.agent_key_and_account}")
    if not hooks.has_folder:
        return [finding]
    disabled = [
        warn(finding.what, *astuple(blocker))
        for blocker in disabled_hooks.find_settings_that_disable_hooks(home, target.environ, target.definition)
    ]
    if finding.level is not FindingLevel.OK:
        return [finding, *disabled]
    findings = disabled or [finding]
    what = f"files of {target.agent_key_and_account}"
    for name, path in target.get_extra_files_to_install().items():
        try:
            state = skills.check_skill_file_state(home, path, name)
            is_stale = state in {skills.SkillFileState.MISSING, skills.SkillFileState.OTHER}
            if is_stale and name not in plugin.INSTALLED_FILES:  # the plugin has its own check
                findings.append(warn(what, f"{path} is missing or out of date", SETUP))
        except SotError as error:
            findings.append(warn(what, error.message, f"ls -l {quote_for_shell(path)}"))
    return findings


def _read_hook_status(home: CommHome, target: InstallTarget) -> HookInstallStatus:
    """Count the hooks missing from an account's settings, by the same rules that `install` uses."""
    agent = target.definition.key
    path = target.hook_settings_path
    status = HookInstallStatus(
        agent, path, probes.stat_path(home, target.folder).mode is not None, total=len(target.definition.hooks)
    )
    if not status.has_folder:
        return status
    notify = notifier.read_push_target(home, os.environ) is not None
    try:
        current = hook_settings.read_settings(home, path).settings
        program = hook_settings.get_shell_quoted_executable_path(os.environ)
        missing = hook_entries.find_missing_hook_entries(current, agent, program, notify=notify)
        total = len(hook_entries.list_hook_entries_to_install(current, agent, notify=notify))
        differs = hook_entries.are_hooks_outdated(current, agent, program, notify=notify)
    except SotError as error:
        return status.replace(error=error.message)
    return status.replace(missing=len(missing), total=total, differs=differs)


def check_agent_start_options(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str]
) -> list[DoctorFinding]:
    """Report the hooks, skills and plugins that an agent gets when sot-tui starts it, or why it cannot get them."""
    what = f"{definition.name} started here"
    summary = start_options.get_hook_loading_options(definition).summary
    if why := plugin.explain_why_plugin_is_unsupported(home, definition, environ):
        return [warn(what, f"{why}, so {_FALLBACK}", f"{definition.program} update")]
    if why := plugin.explain_why_plugin_option_is_rejected(home, definition, environ):
        fact = f"{why}, so it starts without the sot-tui plugins; where none is loaded, {_FALLBACK}"
        setting = start_options.get_hook_loading_options(definition).plugins_forbidden
        policy_file, _ = plugin.find_admin_managed_setting(home, definition, environ, setting)
        step = "ask your administrator to allow it" if policy_file else ""
        return [warn(what, fact, step)]
    return [ok(what, f"gets {summary} from its start command", quiet=True)] if summary else []


def check_plugin_connections(home: CommHome, environ: Mapping[str, str]) -> list[DoctorFinding]:
    """Warn about running Claude Code sessions in which sot-tui's plugin is not connected to the engine."""
    step = "restart that agent; if it runs in another terminal, first run sot-tui setup"
    return [warn("prompts", problem, step) for problem in find_plugin_problems(home, environ)]


def check_claude_plugin_is_installed(home: CommHome, target: InstallTarget, *, has_hooks: bool) -> list[DoctorFinding]:
    """Report whether a Claude Code account has the current plugin, which sessions outside the dashboard load."""
    if not plugin.is_plugin_supported_by_agent(target.definition):
        return []
    what = f"plugin of {target.agent_key_and_account}"
    folder = f"{target.folder}/{plugin.INSTALL_FOLDER}"
    if plugin.is_installed_plugin_up_to_date(home, target.folder):
        return [ok(what, f"installed in {folder}", quiet=True)]
    if plugin.is_plugin_installed(target.folder):
        return [warn(what, f"{folder} is out of date or was edited, so prompts may not arrive", SETUP)]
    if plugin.is_plugin_name_taken(target.folder):
        return [warn(what, f"{folder} is your own, so the plugin cannot be installed; rename it", SETUP)]
    if not has_hooks:  # the warning about the hooks has the same fix
        return [ok(what, "comes with the hooks, which are missing too", SETUP, quiet=True)]
    return [warn(what, "not installed, so in other terminals it cannot be prompted", SETUP)]


def find_plugin_problems(home: CommHome, environ: Mapping[str, str]) -> list[str]:
    """Return a message for each plugin that does not run or has met an error, and for a server's error."""
    scanner = SessionScanner(home, environ)
    try:
        sessions = [
            session
            for session in scanner.scan_sessions()
            if session.pid and catalog.get_agent_definition(session.agent).prompts_by == "plugin"
        ]
    finally:
        scanner.close()
    relays = (
        pid
        for pid in processes.list_all_pids() or ()
        if sessions and processes.read_arguments_or_process_name(pid)[-1:] == ["prompt-channel"]
    )
    # A running plugin shows as a `sot-tui prompt-channel` child of its agent.
    connected = {next(processes.iter_ancestors(pid), 0) for pid in relays}
    errors = [
        f"the plugin in {session.folder} got an error from {catalog.get_agent_definition(session.agent).name}: {error}"
        for session in sessions
        if (error := read_plugin_error(home, environ, session.pid))
    ]
    missing = [
        f"the plugin does not run in {catalog.get_agent_definition(session.agent).name} in {session.folder}, "
        "so prompts " + ("are typed into its terminal" if session.row else "cannot reach it")
        for session in sessions
        if session.pid not in connected
    ]
    return [*filter(None, [scanner.error]), *errors, *missing]
