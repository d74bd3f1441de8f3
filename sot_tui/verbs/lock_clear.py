"""`sot-tui lock-clear`: clear the registry lock of a holder that this box proves dead (FLD-12).

It takes the reclaim path, never a bare removal, and never clears a holder that may be alive.
"""

from __future__ import annotations

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.comm import registry_lock
from sot_tui.comm.home import home_here
from sot_tui.verbs.shared.console import answer, failed, misused

USAGE = """\
Examples:
  sot-tui lock-clear    remove the registry lock if its owner has died; otherwise say what you can do

Usage: sot-tui lock-clear
"""


def main(argv: list[str]) -> int:
    """Clear the lock; the exit code is 0 (cleared, or free already) or 1."""
    given = options.read(argv, USAGE)
    if given.stray:
        return misused(USAGE, f"comm-registry-lock-clear.sh: {given.stray}")
    outcome = registry_lock.clear(home_here())
    if isinstance(outcome, registry_lock.NotCleared):
        return failed(outcome.sentence)
    answer(outcome.sentence)
    return Exit.OK
