"""`sot-tui leave`: unregister this session, or remove a dead session's registry entry (VRB-12, VRB-13)."""

import os

from sot_tui.base import options, user_input
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import name_typed_commands, print_result, print_stderr, report_failure
from sot_tui.comm.home import get_current_comm_home
from sot_tui.identity import handle_spelling, join_isolation, joining

USAGE = """\
Examples:
  sot-tui leave                   give up this session's name; its messages are kept
  sot-tui leave --name Old-mac    remove a session that no longer exists from the list

Usage: sot-tui leave [--name ADDRESS]
"""
USAGE_ERROR_PREFIX = "comm-leave.sh"


def main(argv: list[str]) -> int:
    """Run `sot-tui leave`: remove a session from the registry. Exit codes: 0, 1 (nothing removed), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    values = args.values_by_option_name
    operands = args.positionals
    if operands or (values and not user_input.parse_handle(values["--name"])):
        raise options.CommandLineError("an address is given with --name")
    home = get_current_comm_home()
    caller = identify_caller(home)
    if caller.refusal:
        return report_failure(f"comm-leave.sh: {caller.refusal}")
    if not values and join_isolation.is_using_other_agents_handle(home, os.environ, caller):
        caller = caller.replace(name="")
    handle = handle_spelling.resolve_handle_spelling(home, caller.registry_snapshot, values.get("--name", caller.name))
    outcome = (
        joining.unregister_session(home, caller)
        if handle == caller.name
        else joining.remove_other_sessions_entry(home, caller, handle)
    )
    print_stderr(*outcome.notes)
    if isinstance(outcome, joining.LeaveFailure):
        return report_failure(outcome.message)
    print_result(name_typed_commands(outcome.message))
    return ExitCode.OK
