"""`sot-tui away`: turn away mode on or off.

In away mode, hooks that hide their agent's own dialog wait for an answer from the dashboard.
"""

from __future__ import annotations

import os

from sot_tui.base import options, typed_values
from sot_tui.base.errors import Exit
from sot_tui.comm.home import home_here
from sot_tui.verbs.shared.console import answer, misused
from sot_tui.wire.own_engine import OwnEngine

USAGE = """\
Examples:
  sot-tui away        send every request to the dashboard
  sot-tui away off    let agents ask in their own terminals again

Usage: sot-tui away [on|off]

Copilot CLI, Codex without a server, and Claude Code's background sub-agents can ask in their terminal or in the
dashboard, but not both. They use the dashboard only while you are away. Pressing A in the dashboard does the same.
To answer from your phone, also run sot-tui notify answers on.
"""


def main(argv: list[str]) -> int:
    """Set away mode. Exit codes: 0, 1 (failed), 2 (usage)."""
    args = options.read(argv, USAGE)
    away = typed_values.truth(" ".join(args.words)) if args.words else True
    if args.wrong or away is None:
        return misused(USAGE, f"sot-tui away: {args.wrong or 'say on or off'}")
    answer(OwnEngine(home_here(), os.environ).do("set_away", away=away)["sentence"])
    return Exit.OK
