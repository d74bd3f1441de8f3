"""`sot-tui probe`: start a plain shell for experiments (LAY-17).

The shell runs in the scratch folder `probe/<handle>/`, where `<handle>` is the shell's messaging address.
"""

import os

from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.cli.commands.spawn import report_spawn_outcome
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_stderr
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.comm.home import get_current_comm_home
from sot_tui.spawn import probing

USAGE = """\
Examples:
  sot-tui probe net                      start a shell in a scratch folder
  sot-tui probe net 'ping -c 1 atlas'    and run a command in it

Usage: sot-tui probe NAME [--endpoint ENDPOINT] [LINE...]

Using the same NAME again reuses the shell. To see it, select it in the dashboard and press Enter.
`sot-tui despawn @probe-NAME-<host>` stops it and keeps its folder.
"""
USAGE_ERROR_PREFIX = "comm-probe.sh"


def main(argv: list[str]) -> int:
    """Run `sot-tui probe`: start a shell, and print which of the daemon's terminals it runs in.

    Exit codes: 0, 1 (failed), 2 (usage).
    """
    args = options.parse_args(argv, USAGE)
    values = args.values_by_option_name
    operands = args.positionals
    if not operands or not operands[0]:
        raise options.CommandLineError("give the shell a name")
    home = get_current_comm_home()
    if "--endpoint" not in values:
        start_service_for_person(home)
    line = " ".join(operands[1:])
    code = report_spawn_outcome(
        probing.run_in_probe_shell(
            home, os.environ, identify_caller(home), operands[0], line, values.get("--endpoint", "")
        )
    )
    if code is ExitCode.OK:
        print_stderr("  to see it: Enter on its line in the dashboard, sot-tui")
    return code
