"""`sot-tui lock-clear`: clear the registry lock if this machine can prove that its holder is dead (FLD-12).

It follows the protocol's steps for taking over a dead holder's lock, instead of just deleting it. A lock whose holder
may be alive is never cleared.
"""

from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.console import print_result, report_failure
from sot_tui.comm import registry_lock
from sot_tui.comm.home import get_current_comm_home

USAGE = """\
Examples:
  sot-tui lock-clear    unlock the address book if the process that locked it has died; otherwise say what you can do

Usage: sot-tui lock-clear
"""
USAGE_ERROR_PREFIX = "comm-registry-lock-clear.sh"


def main(argv: list[str]) -> int:
    """Run `sot-tui lock-clear`: clear the registry lock if its holder is dead.

    Exit codes: 0 (cleared or already free), 1 (not cleared).
    """
    options.parse_options(argv, USAGE)
    outcome = registry_lock.clear_stale_lock(get_current_comm_home())
    if isinstance(outcome, registry_lock.RegistryLockNotCleared):
        return report_failure(outcome.message)
    print_result(outcome.message)
    return ExitCode.OK
