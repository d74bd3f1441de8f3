"""`sot-tui context`: who this process is to the others, one `KEY=value` on a line (HLD-05)."""

from __future__ import annotations

import shlex

from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.comm.home import home_here
from sot_tui.verbs.shared.console import failed, misused, say, say_json, who_am_i

USAGE = """\
Examples:
  sot-tui context           show this session's name, project and files
  sot-tui context --json    the same as JSON (docs/json.md)

Usage: sot-tui context [--rebind] [--json]

  --rebind    in an agent that sot-tui started, show its name even if another agent has taken it (join takes it back)
"""


def main(argv: list[str]) -> int:
    """Print the identity; the exit code is 0, or 1 for a process that has none and may not have one."""
    given = options.read(argv, USAGE)
    if given.stray:
        return misused(USAGE, f"comm-context.sh: {given.stray}")
    home = home_here()
    here = who_am_i(home, rebind=given.has("--rebind"))
    if here.refusal:
        return failed(f"comm-context: {here.refusal}")
    lines = {
        "HOST": here.host,
        "HANDLE_HOST": here.handle_host,
        "WORKSPACE_ID": here.workspace_id,
        "ROW_ID": here.row,
        "REPO": here.project.repo,
        "PROJECT_ROOT": here.project.root,
        "NAME": here.name,
        "NAME_HELD_BY": here.held_by,
        "SELF_FILE": here.self_file.path,
        "COMM_HOME": home.path,
        "REGISTRY": home.registry,
        "INBOX_DIR": home.inboxes,
        "READ_DIR": home.cursors,
    }
    if given.has("--json"):
        say_json({key.lower(): value or None for key, value in lines.items()})
        return Exit.OK
    only_when_set = {"ROW_ID", "NAME_HELD_BY"}
    # People and scripts `eval` these lines, and a folder may have any name.
    say(
        "".join(
            f"{key}={value and shlex.quote(value)}\n"
            for key, value in lines.items()
            if value or key not in only_when_set
        )
    )
    return Exit.OK
