"""`sot-tui despawn`: the whole end of a row: its run, its place with the daemon, its entry (docs/wire.md)."""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.comm.home import home_here
from sot_tui.session import spawning
from sot_tui.verbs.shared.console import misused, who_am_i
from sot_tui.verbs.spawn import told

USAGE = """\
Examples:
  sot-tui despawn @Docs-box    stop an agent and remove it from the list
  sot-tui despawn ws-docs-9f31 the same, by its id, slug or label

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
    return told(spawning.despawn(home, os.environ, who_am_i(home), words[0], values.get("--endpoint", "")))
