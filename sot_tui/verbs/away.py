"""`sot-tui away`: let the hooks that hide their agent's dialog wait for an answer from the list, or no longer."""

from __future__ import annotations

import os

from sot_tui.base.errors import Exit
from sot_tui.comm.home import home_here
from sot_tui.verbs.shared.console import answer, misused
from sot_tui.wire.own_engine import OwnEngine

USAGE = """\
Examples:
  sot-tui away        also answer from the list those that can ask in only one place
  sot-tui away off    you are back: their dialogs appear in their terminals again

Usage: sot-tui away [on|off]

Copilot CLI, Codex without a server, and Claude Code's sub-agents in the background show no dialog while their request
waits in the list, so it waits there only while you are away. The key A in the dashboard does the same.
"""


def main(argv: list[str]) -> int:
    """Say it; the exit code is 0, 1 (failed) or 2 (usage)."""
    if argv not in ([], ["on"], ["off"]):
        return misused(USAGE, "sot-tui away: say on or off")
    answer(OwnEngine(home_here(), os.environ).do("set_away", away=argv != ["off"])["sentence"])
    return Exit.OK
