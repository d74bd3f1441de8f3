"""Checks of an agent's hooks, and of the doors that they open, by its settings; `doctor --try` proves it."""

from __future__ import annotations

import os

from sot_tui.agents.codex import SANDBOX_STEP
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.setup.checks.finding import SETUP, Finding, Level, word

if TYPE_CHECKING:
    from sot_tui.agents.table import Table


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


def of_hooks(found: Hooks) -> Finding:
    """Judge whether an agent runs our hooks; a session without them says nothing of its state by itself."""
    what = f"hooks of {found.agent}"
    if not found.here:
        return Finding(Level.OK, what, f"{found.agent} is not here: there is no {os.path.dirname(found.path)}")
    if found.fault:
        return Finding(Level.FAULT, what, found.fault, f"${{EDITOR:-vi}} {word(found.path)}")
    if not found.missing:
        return Finding(Level.OK, what, f"all {found.total} are in {found.path}")
    none = "none" if found.missing == found.total else f"only {found.total - found.missing}"
    fact = f"{none} of {found.total} are in {found.path}, so its sessions in other terminals may show no state"
    return Finding(Level.WARN, what, fact, SETUP)


def of_doors(table: Table, *, hooks: bool, engine: bool, rules: bool) -> Finding:
    """Judge the doors of an agent that is here; `hooks` says whether it runs ours."""
    fact, step = table.doors if hooks else table.closed_doors, ""
    if table.sandbox_rules and not rules:
        fact, step = f"{fact}; its sandbox blocks the message commands", SANDBOX_STEP
    return Finding(
        Level.OK, f"doors of {table.key}", fact if engine else f"once a dashboard or sotd runs: {fact}", step
    )
