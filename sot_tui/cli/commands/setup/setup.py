"""`sot-tui setup`: set up the agents in the user's other terminals, after one preview and one confirmation."""

import os

from sot_tui.base import options, program, user_input
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure, write_stdout
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import install_targets
from sot_tui.notify import settings as push_settings
from sot_tui.setup import other_terminals

USAGE = """\
Examples:
  sot-tui setup              preview, confirm, and set up the agents in your other terminals
  sot-tui setup --dry-run    only preview
  sot-tui setup --remove     take it all out again

Usage: sot-tui setup [--remove] [--yes | --dry-run]

  --remove    remove what setup and hooks install added
  --yes       do not ask; required without a terminal
  --dry-run   show what would change, and change nothing

Agents that you start from sot-tui need none of this. For the others it adds hooks and skills to every agent and account
on this machine, a plugin and a status line to Claude Code, and shell scripts for messages.
A settings file is backed up as *.bak before it is changed. Run it again after an upgrade. To install only some of it,
see sot-tui hooks.

Exits with 1 if you decline, or if an agent's files could not be read or changed.
"""


def main(argv: list[str]) -> int:
    """Preview, confirm and apply the setup. Exit with 1 if declined or anything failed, and 2 on a usage error."""
    args = options.parse_options(argv, USAGE)
    if args.has_option("--yes") and args.has_option("--dry-run"):
        raise options.CommandLineError("give --yes or --dry-run, not both")
    home = get_current_comm_home()
    removes = args.has_option("--remove")
    # Hooks name this program's path, so it must not be a temporary one. Removing them needs no such check.
    if not removes:
        program.require_permanent_install(os.environ)
        if not install_targets.list_existing_targets(os.environ):
            return report_failure(
                "sot-tui setup: no agent has settings on this machine yet; run one once, then try again"
            )
    notify = not removes and push_settings.read_push_target(home, os.environ) is not None
    plan = other_terminals.plan_setup(home, os.environ, remove=removes, notify=notify)
    write_stdout(_format_setup_preview(plan))
    print_stderr(*plan.problems)
    if plan.is_empty or args.has_option("--dry-run"):
        return ExitCode.FAILED if plan.problems else ExitCode.OK
    if not args.has_option("--yes"):
        if not (os.isatty(0) and os.isatty(1)):
            return report_failure("sot-tui setup: nothing was changed; add --yes to go ahead without a terminal")
        write_stdout("Go ahead? [y/N] ")
        if not user_input.parse_bool(os.fsdecode(os.read(0, 1024))):
            return report_failure("Nothing was changed.")
    result = other_terminals.apply_setup_plan(home, os.environ, plan)
    _print_setup_result(plan, result)
    return ExitCode.FAILED if plan.problems or result.problems else ExitCode.OK


def _format_setup_preview(plan: other_terminals.AgentSetupPlan) -> str:
    lines = []
    if not plan.is_empty:
        lines.append("This removes:" if plan.removes else "This adds or updates:")
    for change in plan.changes:
        lines.append(f"{change.account_display_name}, in {change.target.folder}")
        lines += [f"  {part.label}" if plan.removes else f"  {part.label:<15}{part.value}" for part in change.parts]
    if plan.scripts:
        lines.append(f"Shell scripts with which agents send and read messages, in {plan.scripts}")
    if plan.is_empty and not plan.problems:
        lines.append("There is nothing to remove." if plan.removes else "Your other terminals are already set up.")
    return "".join(f"{line}\n" for line in (*lines, *(f"Note: {note}" for note in plan.notes)))


def _print_setup_result(plan: other_terminals.AgentSetupPlan, result: other_terminals.SetupResult) -> None:
    print_stderr(*result.problems)
    if result.done:
        names = ", ".join(change.account_display_name for change in result.done)
        print_result(f"Removed from {names}." if plan.removes else f"Set up {names}.")
    elif not result.problems:
        print_result("Done.")
    for line in (*(f"Backup: {path}" for path in result.backups), *result.next_steps):
        print_result(line)
    if result.done and not plan.removes:
        print_result(f"To undo it: {program.qualify_program_path_in_command('sot-tui setup --remove', os.environ)}")
