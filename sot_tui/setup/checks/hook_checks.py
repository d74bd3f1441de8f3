"""Checks of an agent's hooks, and of the doors that they open, by its settings; `doctor --try` proves it."""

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
    """How an agent's settings stand to the hooks it is to run."""

    agent: str
    path: str
    """Its settings file."""
    here: bool
    """Whether the agent has a folder here at all."""
    missing: int = 0
    """How many of our entries do not stand there as an install would put them."""
    total: int = 0
    fault: str = ""
    """Why the settings say nothing."""


def check(subject: Subject) -> list[Finding]:
    """Check each agent's hooks, and how the installed agents can be answered and prompted."""
    home = subject.home
    findings = []
    for table in SHIPPED.values():
        each = [(target, _hooks(home, target)) for target in install_targets.of(table, os.environ) if table.hooks]
        judged = [_of_hooks(home, target, hooks) for target, hooks in each if hooks.here or table in IN_CONTRACT]
        findings += [one for some in judged for one in some]
        if each[0][1].here if each else program.on_path(table.program, os.environ):
            rules = os.path.isfile(f"{table.folder_in(os.environ)}/{table.sandbox_rules}")
            run = not each or judged[0][0].level is Level.OK
            findings.append(of_doors(table, hooks=run, rules=rules))
            findings += start_checks.check_start(home, table, os.environ)
            findings += [one for target, hooks in each if hooks.here for one in start_checks.check_plugin(home, target)]
    return findings + start_checks.check_sessions(home, os.environ)


def of_hooks(found: Hooks) -> Finding:
    """Judge whether an agent runs our hooks; a session without them says nothing of its state by itself."""
    what = f"hooks of {found.agent}"
    if not found.here:
        return Finding(
            Level.OK, what, f"{found.agent} is not installed: there is no {os.path.dirname(found.path)}", quiet=True
        )
    if found.fault:
        return Finding(Level.FAULT, what, found.fault, f"${{EDITOR:-vi}} {word(found.path)}")
    if not found.missing:
        return Finding(Level.OK, what, f"installed in {found.path}", quiet=True)
    none = "not" if found.missing == found.total else f"only {found.total - found.missing} of {found.total}"
    fact = f"{none} installed in {found.path}, so agents in other terminals may show no state"
    return Finding(Level.WARN, what, fact, SETUP)


def of_doors(table: Table, *, hooks: bool, rules: bool) -> Finding:
    """Judge the doors of an agent that is here; `hooks` says whether it runs ours."""
    fact, step = table.doors if hooks else table.closed_doors, ""
    if table.sandbox_rules and not rules:
        fact, step = f"{fact}; its sandbox blocks the message commands", SANDBOX_STEP
    return Finding(Level.OK, f"doors of {table.key}", fact, step)


def _of_hooks(home: Home, target: Target, hooks: Hooks) -> list[Finding]:
    """Judge whether the hooks of one account run, and then the files that go with them."""
    found = of_hooks(hooks)._replace(what=f"hooks of {target.name}")
    if not hooks.here:
        return [found]
    off = [Finding(Level.WARN, found.what, *one) for one in disabled_hooks.off(home, target.environ, target.table)]
    if found.level is not Level.OK:
        return [found, *off]
    findings, what = off or [found], f"files of {target.name}"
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
    """Return how an agent's settings stand to our hooks, by the table and the reader that an install goes by."""
    agent, path = target.table.key, target.path
    found = Hooks(agent, path, probes.entry_at(home, target.folder).mode is not None, total=len(target.table.hooks))
    if not found.here:
        return found
    notify = notifier.target(home, os.environ) is not None
    try:
        there = hook_settings.read(home, path).settings
        missing = hook_entries.missing(there, agent, hook_settings.program(os.environ), notify=notify)
        found = found._replace(total=len(hook_entries.required(there, agent, notify=notify)))
    except SotError as error:
        return found._replace(fault=error.sentence)
    return found._replace(missing=len(missing))
