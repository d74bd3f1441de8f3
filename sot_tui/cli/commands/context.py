"""`sot-tui context`: print this session's name, project and file paths as `KEY=value` lines (HLD-05)."""

import shlex

from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_json, report_failure, write_stdout
from sot_tui.comm.home import get_current_comm_home

USAGE = """\
Examples:
  sot-tui context           show this session's name, project and files
  sot-tui context --json    the same as JSON (docs/reference/json.md)

Usage: sot-tui context [--rebind] [--json]

  --rebind    in an agent that sot-tui started, show its name even if another agent has taken it (join takes it back)
"""
USAGE_ERROR_PREFIX = "comm-context.sh"


def main(argv: list[str]) -> int:
    """Print this agent session's name, project and paths. Exit with 1 if the caller fails the identity check."""
    args = options.parse_options(argv, USAGE)
    home = get_current_comm_home()
    caller = identify_caller(home, rebind=args.has_option("--rebind"))
    if caller.refusal:
        return report_failure(f"comm-context: {caller.refusal}")
    fields = {
        "HOST": caller.host,
        "HANDLE_HOST": caller.handle_host,
        "WORKSPACE_ID": caller.workspace_id,
        "ROW_ID": caller.row,
        "REPO": caller.project.repo,
        "PROJECT_ROOT": caller.project.root,
        "NAME": caller.name,
        "NAME_HELD_BY": caller.held_by_row,
        "SELF_FILE": caller.self_file.path,
        "COMM_HOME": home.path,
        "REGISTRY": home.registry_path,
        "INBOX_DIR": home.inbox_folder,
        "READ_DIR": home.cursor_folder,
    }
    if args.has_option("--json"):
        print_json({key.lower(): value or None for key, value in fields.items()})
        return ExitCode.OK
    only_when_set = {"ROW_ID", "NAME_HELD_BY"}
    lines = []
    for key, value in fields.items():
        if value:
            # Quoted, because users and scripts `eval` these lines, and a folder may have any name.
            lines.append(f"{key}={shlex.quote(value)}\n")
        elif key not in only_when_set:
            lines.append(f"{key}=\n")
    write_stdout("".join(lines))
    return ExitCode.OK
