"""Which doors of an agent are open, as far as its settings show; `doctor --try` proves it."""

from __future__ import annotations

from sot_tui.agents.codex import SANDBOX_STEP
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.setup.checks.finding import Finding, Level

if TYPE_CHECKING:
    from sot_tui.agents.table import Table


def of_doors(table: Table, *, hooks: bool, engine: bool, rules: bool) -> Finding:
    """Judge the doors of an agent that is here; `hooks` says whether it runs ours."""
    fact, step = table.doors if hooks else table.closed_doors, ""
    if table.sandbox_rules and not rules:
        fact, step = f"{fact}; its sandbox blocks the message commands", SANDBOX_STEP
    return Finding(
        Level.OK, f"doors of {table.key}", fact if engine else f"once a dashboard or sotd runs: {fact}", step
    )
