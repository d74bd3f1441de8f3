"""`sot-tui despawn`: the whole end of a row: its run, its place with the daemon, its entry (docs/wire.md)."""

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
    """Despawn; the exit code is 0, 1 (failed) or 2 (usage)."""
    given = options.read(argv, USAGE)
    values, words, wrong = given.values, given.words, given.wrong
    if wrong or len(words) != 1 or words[0] in {"", "@"}:
        return misused(USAGE, f"comm-despawn.sh: {wrong or 'one handle or row'}")
    home = home_here()
    endpoint = values.get("--endpoint", "")
    listed_row = str if endpoint else partial(_listed_row, home, typed_values.handle(words[0]))
    return told(spawning.despawn(home, os.environ, who_am_i(home), words[0], endpoint, listed_row=listed_row))


def _listed_row(home: Home, name: str) -> str:
    """Return the id of the row that is listed under exactly this name: ending one is no place for a guess."""
    from sot_tui.fleet import labels, look, state as rules  # noqa: PLC0415  (only a name needs the fleet)

    book = registry.read(home)
    if isinstance(book, registry.Unread):
        return ""
    fleet = look.states(home, os.environ, config.read(os.environ, home.disk), book)
    rows = (rules.row_of(fleet, agent) for agent in rules.lines(fleet) if labels.name_of(fleet, agent) == name)
    return next((row.id for row in rows if row), "")
