"""`sot-tui session-start`: join at the start of a session, and print its handle (CAS-02, CAS-03)."""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.comm.home import home_here
from sot_tui.session import identity, joining, own_identity, start as session_start
from sot_tui.verbs.shared.console import answer, tell

USAGE = """\
Examples:
  sot-tui session-start                           join, and report the result in one line
  SOT_COMM_NAME=Docs-box sot-tui session-start    join under a name you choose

Usage: sot-tui session-start

The last line is BOOTSTRAP-ARM handle=H identity=ok|MISMATCH|FAIL. MISMATCH means that this session may already have
another name; an earlier line says how to get it back. FAIL means that it did not join; an earlier line says why.
"""


def main(argv: list[str]) -> int:
    """Join. Exits with 0 even on failure, so that the session still starts, or with 2 on a usage error."""
    if options.read(argv, USAGE).stray:
        tell("usage: comm-session-start.sh")
        return Exit.USAGE
    expertise = joining.expertise_in(os.environ.get("SOT_COMM_EXPERTISE", ""))
    home, cwd = home_here(), identity.working_folder()
    with own_identity.for_join(home, os.environ, cwd) as environ:
        started = session_start.start(home, environ, cwd, expertise)
    tell(*started.notes)
    for line in started.lines:
        answer(line)
    return Exit.OK
