"""`sot-tui probe`: start a plain shell for experiments in the scratch folder `probe/<handle>/` (LAY-17)."""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.comm.home import home_here
from sot_tui.session import probing
from sot_tui.verbs.shared.console import misused, tell, who_am_i
from sot_tui.verbs.spawn import told

USAGE = """\
Examples:
  sot-tui probe net                      start a shell in a scratch folder
  sot-tui probe net 'ping -c 1 atlas'    and run a command in it

Usage: sot-tui probe NAME [--endpoint ENDPOINT] [LINE...]

Using the same NAME again reuses the shell. To see it, select it in the dashboard and press Enter.
`sot-tui despawn @probe-NAME-<host>` stops it and keeps its folder.
"""


def main(argv: list[str]) -> int:
    """Start the shell and print its row. Exit codes: 0, 1 (failed), 2 (usage)."""
    args = options.read(argv, USAGE)
    values, operands, error = args.values, args.words, args.wrong
    if error or not operands or not operands[0]:
        return misused(USAGE, f"comm-probe.sh: {error or 'a probe has a name'}")
    home = home_here()
    line = " ".join(operands[1:])
    code = told(probing.probe(home, os.environ, who_am_i(home), operands[0], line, values.get("--endpoint", "")))
    if code is Exit.OK:
        tell("  to see it: Enter on its line in the dashboard, sot-tui")
    return code
