"""`sot-tui join`: register this session under an address for messages (VRB-02 to VRB-05)."""

import os

from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.console import is_stderr_visible, print_result, print_stderr
from sot_tui.comm.home import get_current_comm_home
from sot_tui.identity import join_isolation, joining, session_identity

USAGE = """\
Examples:
  sot-tui join                                      join as <project>-<machine>
  sot-tui join --name Docs-mac                      choose the name yourself
  sot-tui join --expertise 'files, rust backend'    tell others what to ask you about

Usage: sot-tui join [--name ADDRESS | ADDRESS] [--expertise 'A, B'] [--repin]

  --name ADDRESS         the name to use; overrides $SOT_COMM_NAME and the name from the last join
  --expertise 'A, B'    topics that other agents see in the list (default: $SOT_COMM_EXPERTISE)
  --repin               overwrite an identity file that belongs to a different project

Each agent and each terminal that joins keeps its own name; a second one in a project is <project>-term-<machine>.
Scripts without a terminal share one. To give a script its own: export SOT_COMM_SELF_FILE=~/.sot-comm/self/NAME.txt
"""
USAGE_ERROR_PREFIX = "comm-join.sh"


def main(argv: list[str]) -> int:
    """Register the session and print its address.

    Exit codes: 0, 1 (failed), 2 (usage), 3 (the session's identity file belongs to another project).
    """
    args = options.parse_args(argv, USAGE)
    values = args.values_by_option_name
    operands = args.positionals
    if len(operands) > 1:
        raise options.CommandLineError("one address only")
    name = values.get("--name", operands[0] if operands else "")
    if not name.strip() and ("--name" in values or operands):
        raise options.CommandLineError("a handle cannot be empty")
    expertise = values.get("--expertise", os.environ.get("SOT_COMM_EXPERTISE", ""))
    home = get_current_comm_home()
    cwd = session_identity.get_working_folder()
    with join_isolation.use_isolated_registration_environment(home, os.environ, cwd, name) as environ:
        request = joining.JoinRequest(
            name or environ.get("SOT_COMM_NAME", ""),
            joining.parse_expertise_topics(expertise),
            args.has_option("--repin"),
            interactive=is_stderr_visible(),
        )
        outcome = joining.register_session(home, environ, cwd, request)
    if isinstance(outcome, joining.JoinFailure):
        print_stderr(*outcome.notes)
        return outcome.code
    for line in outcome.format_join_output():
        print_result(line)
    print_stderr(*outcome.notes)
    return ExitCode.OK
