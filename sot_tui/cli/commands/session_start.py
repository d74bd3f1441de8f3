"""`sot-tui session-start`: register a session as it starts, and print its address (CAS-02, CAS-03)."""

import os

from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.console import print_result, print_stderr
from sot_tui.comm.home import get_current_comm_home
from sot_tui.identity import join_isolation, joining, session_identity, start as session_start

USAGE = """\
Examples:
  sot-tui session-start                           join, and report the result in one line
  SOT_COMM_NAME=Docs-mac sot-tui session-start    join under a name you choose

Usage: sot-tui session-start

The last line is BOOTSTRAP-ARM handle=H identity=ok|MISMATCH|FAIL. MISMATCH means that this session may already have
another name; an earlier line says how to get it back. FAIL means that it did not join; an earlier line says why.
"""


def main(argv: list[str]) -> int:
    """Run `sot-tui session-start`: register an agent session that is starting.

    Exit codes: 0 (even on failure, so that the session still starts), 2 (usage).
    """
    try:
        options.parse_options(argv, USAGE)
    except options.CommandLineError:
        print_stderr("usage: comm-session-start.sh")
        return ExitCode.USAGE
    expertise = joining.parse_expertise_topics(os.environ.get("SOT_COMM_EXPERTISE", ""))
    home = get_current_comm_home()
    cwd = session_identity.get_working_folder()
    with join_isolation.use_isolated_registration_environment(home, os.environ, cwd) as environ:
        started = session_start.start_session(home, environ, cwd, expertise)
    print_stderr(*started.notes)
    for line in started.lines:
        print_result(line)
    return ExitCode.OK
