"""`sot-tui machine`: add, list and remove the other machines whose agents are shown here."""

from __future__ import annotations

import os

from sot_tui.base import options, program
from sot_tui.base.errors import ExitCode
from sot_tui.comm.home import current_home
from sot_tui.verbs.shared.console import print_stderr, report_usage_error
from sot_tui.wire import bridge, endpoints

USAGE = """\
Examples:
  sot-tui machine serve    what other machines run here, over ssh

Usage: sot-tui machine serve
"""


def main(argv: list[str]) -> int:
    """Run the subcommand. Exit codes: 0, 1 (failed), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    if args.error or args.positionals != ["serve"]:
        return report_usage_error(USAGE, f"sot-tui machine: {args.error or 'say serve'}")
    return _serve()


def _serve() -> int:
    """Connect standard input and output to the daemon. Nothing that the caller asked ssh to run is looked at."""
    home = current_home()
    if not endpoints.find_running_engine(home, os.environ):
        daemon = f"{program.install_folder()}/sotd"
        os.execv(daemon, [daemon, "stdio-bridge", "--start"])  # noqa: S606  (our own program)
    if error := bridge.run(home, endpoints.local_socket_path(home, os.environ)):
        print_stderr(error)
        return 1
    return ExitCode.OK
