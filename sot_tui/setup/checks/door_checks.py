"""Which doors of an agent are open, as far as its settings show; `doctor --try` proves it."""

from __future__ import annotations

from sot_tui.base.light import TYPE_CHECKING
from sot_tui.setup.checks.finding import Finding, Level, word

if TYPE_CHECKING:
    from sot_tui.agents.table import Table
    from sot_tui.setup.checks.box_checks import Hooks


def of_doors(table: Table, hooks: Hooks | None, *, engine: bool, rules: bool) -> Finding:
    """Judge the doors of an agent that is here; what its hooks lack is told with them."""
    what = f"doors of {table.key}"
    if hooks and hooks.off:
        fact = f"its settings switch hooks off, which leaves {table.closed_doors}"
        return Finding(Level.WARN, what, fact, f"${{EDITOR:-vi}} {word(hooks.path)}")
    fact = table.closed_doors if hooks and (hooks.missing or hooks.fault) else table.doors
    if table.sandbox_rules and not rules:
        fact += "; its sandbox blocks the mail's commands (sot-tui hooks install --sandbox)"
    return Finding(Level.OK, what, fact if engine else f"once a dashboard or sotd runs: {fact}")
