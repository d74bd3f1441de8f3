"""`sot-tui context`: print this session's name, project and file paths as `KEY=value` lines (HLD-05)."""

from __future__ import annotations

import shlex

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.comm.home import home_here
from sot_tui.verbs.shared.console import failed, misused, say, say_json, who_am_i

USAGE = """\
Examples:
  sot-tui context           show this session's name, project and files
  sot-tui context --json    the same as JSON (docs/reference/json.md)

Usage: sot-tui context [--rebind] [--json]

  --rebind    in an agent that sot-tui started, show its name even if another agent has taken it (join takes it back)
"""


def main(argv: list[str]) -> int:
    """Print the session's identity. Exits with 1 if this process is refused an identity."""
    args = options.read(argv, USAGE)
    if args.stray:
        return misused(USAGE, f"comm-context.sh: {args.stray}")
    home = home_here()
    caller = who_am_i(home, rebind=args.has("--rebind"))
    if caller.refusal:
        return failed(f"comm-context: {caller.refusal}")
    fields = {
        "HOST": caller.host,
        "HANDLE_HOST": caller.handle_host,
        "WORKSPACE_ID": caller.workspace_id,
        "ROW_ID": caller.row,
        "REPO": caller.project.repo,
        "PROJECT_ROOT": caller.project.root,
        "NAME": caller.name,
        "NAME_HELD_BY": caller.held_by,
        "SELF_FILE": caller.self_file.path,
        "COMM_HOME": home.path,
        "REGISTRY": home.registry,
        "INBOX_DIR": home.inboxes,
        "READ_DIR": home.cursors,
    }
    if args.has("--json"):
        say_json({key.lower(): value or None for key, value in fields.items()})
        return Exit.OK
    only_when_set = {"ROW_ID", "NAME_HELD_BY"}
    # Quote the values: users and scripts `eval` these lines, and a folder may have any name.
    say(
        "".join(
            f"{key}={value and shlex.quote(value)}\n"
            for key, value in fields.items()
            if value or key not in only_when_set
        )
    )
    return Exit.OK
