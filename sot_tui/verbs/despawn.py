"""`sot-tui despawn`: stop a row's agent, and remove the row from the daemon and the registry.

See docs/reference/socket.md.
"""

from __future__ import annotations

import os
from functools import partial

from sot_tui.base import config, options, typed_values
from sot_tui.comm import registry
from sot_tui.comm.home import Home, home_here
from sot_tui.session import spawning
from sot_tui.verbs.shared.console import misused, who_am_i
from sot_tui.verbs.spawn import told

USAGE = """\
Examples:
  sot-tui despawn @Docs-box    stop an agent and remove it from the list
  sot-tui despawn ws-docs-9f31 the same, by its listed name, id, slug or label

Usage: sot-tui despawn @HANDLE|ROW [--endpoint ENDPOINT]

Its messages and the project's files are kept. To remove an agent that sot-tui did not start, use
`sot-tui leave --name HANDLE`.
"""


def main(argv: list[str]) -> int:
    """Stop and remove the row. Exit codes: 0, 1 (failed), 2 (usage)."""
    args = options.read(argv, USAGE)
    values, operands, error = args.values, args.words, args.wrong
    if error or len(operands) != 1 or operands[0] in {"", "@"}:
        return misused(USAGE, f"comm-despawn.sh: {error or 'one handle or row'}")
    home = home_here()
    endpoint = values.get("--endpoint", "")
    listed_row = str if endpoint else partial(_listed_row, home, typed_values.handle(operands[0]))
    return told(spawning.despawn(home, os.environ, who_am_i(home), operands[0], endpoint, listed_row=listed_row))


def _listed_row(home: Home, name: str) -> str:
    """Return the id of the row with this display name, or "". Only an exact match is safe for stopping an agent."""
    from sot_tui.fleet import labels, look, state as rules  # noqa: PLC0415  (only needed to look up a name)

    snapshot = registry.read(home)
    if isinstance(snapshot, registry.Unread):
        return ""
    fleet = look.states(home, os.environ, config.read(os.environ, home.disk), snapshot)
    rows = (rules.row_of(fleet, agent) for agent in rules.lines(fleet) if labels.name_of(fleet, agent) == name)
    return next((row.id for row in rows if row), "")
