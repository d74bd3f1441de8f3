"""`sot-tui install`: write the `comm-*.sh` scripts to the message folder's `bin/` (LAY-02, UPG-02).

Each script runs the matching sot-tui subcommand. They are needed because the new-mail notice tells agents to run
`comm-poll.sh`, and agents call the other scripts out of habit.
"""

import os

from sot_tui.base import about, options, program
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure
from sot_tui.comm.home import get_current_comm_home
from sot_tui.setup import scripts

USAGE = """\
Examples:
  sot-tui install               write shell scripts that send and read messages to ~/.sot-comm/bin
  sot-tui install --force       overwrite scripts that another client installed
  sot-tui install --steward     also write steward, for hooks and services that call the notifier by that name

Usage: sot-tui install [--force] [--steward | --no-steward]

Each stands for a command: comm-poll.sh runs sot-tui poll, and so on. Messages to agents use these names.
Agents started from the dashboard already have these scripts. For other agents, add bin/ to their PATH. Each script
runs the sot-tui on PATH, or $SOT_TUI_BIN if that is set. Another client's files are never removed. steward stays until
you pass --no-steward, and never replaces another program of that name.
"""


def main(argv: list[str]) -> int:
    """Run `sot-tui install`: install the `comm-*.sh` messaging scripts.

    Exit codes: 0, 1 (an error, or another client's scripts are in the way), 2 (usage).
    """
    args = options.parse_options(argv, USAGE)
    if {"--steward", "--no-steward"} <= args.values_by_option_name.keys():
        raise options.CommandLineError("give --steward or --no-steward, not both")
    steward = None  # leaves it as it is
    if args.has_option("--steward", "--no-steward"):
        steward = args.has_option("--steward")
    home = get_current_comm_home()
    other = _find_other_steward_on_path(f"{home.path}/bin") if steward else ""
    if other:
        print_stderr(
            f"sot-tui install: {other} is another program of that name and would be hidden; nothing was written"
        )
        return ExitCode.FAILED
    try:
        result = scripts.install_scripts(home, about.RELEASE, force=args.has_option("--force"), steward=steward)
    except SotError as error:
        return report_failure(f"sot-tui install: {error.message}")
    if result.written:
        print_result(f"wrote {len(result.written)} of {result.total} scripts to {result.folder}")
    else:
        print_result(f"all {result.total} scripts are already in {result.folder}")
    if result.removed:
        print_result(f"removed scripts that are no longer needed: {', '.join(result.removed)}")
    if result.folder not in os.environ.get("PATH", "").split(os.pathsep):
        print_stderr(f'  so that agents find them, add it to PATH: export PATH="{result.folder}:$PATH"')
    name, resolved = program.find_executable_for_scripts(os.environ)
    if not resolved:
        print_stderr(f"  they run {name}, which is not on your PATH: {program.build_add_to_path_command(os.environ)}")
    return ExitCode.OK


def _find_other_steward_on_path(folder: str) -> str:
    """Return the path of a program named `steward` on PATH outside `folder`, or "" if there is none.

    sot-tui can install a script of that name into `folder`, and must not shadow an existing program with it.
    """
    path = os.environ.get("PATH", os.defpath).split(os.pathsep)
    others = os.pathsep.join(entry for entry in path if os.path.realpath(entry) != os.path.realpath(folder))
    return program.find_on_path(scripts.STEWARD, {"PATH": others})
