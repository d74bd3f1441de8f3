"""`sot-tui lock-clear`: clear the registry lock if this machine can prove that its holder is dead (FLD-12).

It uses the protocol's reclaim steps instead of deleting the lock, and never clears a holder that may be alive.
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
    """Clear the lock. Exit codes: 0 (cleared or already free), 1 (not cleared)."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"comm-registry-lock-clear.sh: {args.stray}")
    outcome = registry_lock.clear(home_here())
    if isinstance(outcome, registry_lock.NotCleared):
        return failed(outcome.sentence)
    answer(outcome.sentence)
    return Exit.OK
