"""`doctor`'s checks of each agent's hooks, and of how it can be answered and messaged.

These only read the agent's settings. `doctor --try` tests a real session.
"""

from __future__ import annotations

import os

from sot_tui.agents.catalog import IN_CONTRACT, SHIPPED
from sot_tui.agents.codex import SANDBOX_STEP
from sot_tui.base import program
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.hooks import disabled_hooks, hook_entries, install_targets, plugin, settings as hook_settings, skills
from sot_tui.notify import settings as notifier
from sot_tui.setup import probes
from sot_tui.setup.checks import start_checks
from sot_tui.setup.checks.finding import SETUP, Finding, Level, word

if TYPE_CHECKING:
    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home
    from sot_tui.hooks.install_targets import Target
    from sot_tui.setup.checks.finding import Subject


class Hooks(NamedTuple):
    """How many of sot-tui's hooks are installed in one agent's settings."""

    agent: str
    path: str
    """The agent's settings file."""
    here: bool
    """Whether the agent's config folder exists."""
    missing: int = 0
    """How many of our hook entries are missing or differ from what `install` would write."""
    total: int = 0
    fault: str = ""
    """Why the settings could not be read."""


def check(subject: Subject) -> list[Finding]:
    """Check each agent's hooks, and how the installed agents can be answered and prompted."""
    home = subject.home
    findings = []
    for table in SHIPPED.values():
        accounts = [(target, _hooks(home, target)) for target in install_targets.of(table, os.environ) if table.hooks]
        per_account = [
            _of_hooks(home, target, hooks) for target, hooks in accounts if hooks.here or table in IN_CONTRACT
        ]
        findings += [finding for group in per_account for finding in group]
        if accounts[0][1].here if accounts else program.on_path(table.program, os.environ):
            rules = os.path.isfile(f"{table.folder_in(os.environ)}/{table.sandbox_rules}")
            has_hooks = not accounts or per_account[0][0].level is Level.OK
            findings.append(of_doors(table, hooks=has_hooks, rules=rules))
            findings += start_checks.check_start(home, table, os.environ)
            findings += [
                finding
                for target, hooks in accounts
                if hooks.here
                for finding in start_checks.check_plugin(home, target)
            ]
    return findings + start_checks.check_sessions(home, os.environ)


def of_hooks(status: Hooks) -> Finding:
    """Report whether an agent's hooks are installed. Without them its sessions do not report their state."""
    what = f"hooks of {status.agent}"
    if not status.here:
        return Finding(
            Level.OK, what, f"{status.agent} is not installed: there is no {os.path.dirname(status.path)}", quiet=True
        )
    if status.fault:
        return Finding(Level.FAULT, what, status.fault, f"${{EDITOR:-vi}} {word(status.path)}")
    if not status.missing:
        return Finding(Level.OK, what, f"installed in {status.path}", quiet=True)
    amount = "not" if status.missing == status.total else f"only {status.total - status.missing} of {status.total}"
    fact = f"{amount} installed in {status.path}, so agents in other terminals may show no state"
    return Finding(Level.WARN, what, fact, SETUP)


def of_doors(table: Table, *, hooks: bool, rules: bool) -> Finding:
    """Describe how an installed agent can be answered and messaged. `hooks` is whether it runs our hooks."""
    fact, step = table.doors if hooks else table.closed_doors, ""
    if table.sandbox_rules and not rules:
        fact, step = f"{fact}; its sandbox blocks the message commands", SANDBOX_STEP
    return Finding(Level.OK, f"doors of {table.key}", fact, step)


def _of_hooks(home: Home, target: Target, hooks: Hooks) -> list[Finding]:
    """Check that one account's hooks are installed and enabled, and then its skills and other files."""
    finding = of_hooks(hooks)._replace(what=f"hooks of {target.name}")
    if not hooks.here:
        return [finding]
    disabled = [
        Finding(Level.WARN, finding.what, *blocker)
        for blocker in disabled_hooks.off(home, target.environ, target.table)
    ]
    if finding.level is not Level.OK:
        return [finding, *disabled]
    findings, what = disabled or [finding], f"files of {target.name}"
    for name, path in target.files().items():
        try:
            is_stale = skills.standing(home, path, name) in {skills.Skill.MISSING, skills.Skill.OTHER}
            if is_stale and name not in plugin.INSTALLED_FILES:  # the plugin has its own check
                step = f"sot-tui hooks install --agent {hooks.agent}"
                findings.append(Finding(Level.WARN, what, f"{path} is missing or out of date", step))
        except SotError as error:
            findings.append(Finding(Level.WARN, what, error.sentence, f"ls -l {word(path)}"))
    return findings


def _hooks(home: Home, target: Target) -> Hooks:
    """Count the hooks missing from an account's settings, by the same rules that `install` uses."""
    agent, path = target.table.key, target.path
    status = Hooks(agent, path, probes.entry_at(home, target.folder).mode is not None, total=len(target.table.hooks))
    if not status.here:
        return status
    notify = notifier.target(home, os.environ) is not None
    try:
        current = hook_settings.read(home, path).settings
        missing = hook_entries.missing(current, agent, hook_settings.program(os.environ), notify=notify)
        status = status._replace(total=len(hook_entries.required(current, agent, notify=notify)))
    except SotError as error:
        return status._replace(fault=error.sentence)
    return status._replace(missing=len(missing))
