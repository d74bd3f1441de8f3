"""`sot-tui away`: turn away mode on or off.

In away mode, every agent's permission hook waits for an answer from the dashboard. Normally some agents' hooks do not
wait, because those agents cannot show their own permission dialog while a hook is running.
"""

from __future__ import annotations

import os

from sot_tui.base import options, user_input
from sot_tui.base.errors import ExitCode
from sot_tui.comm.home import get_current_comm_home
from sot_tui.verbs.shared.console import print_result, report_usage_error
from sot_tui.wire.local_engine import LocalEngineClient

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
    args = options.parse_args(argv, USAGE)
    away = user_input.parse_bool(" ".join(args.positionals)) if args.positionals else True
    if args.error or away is None:
        return report_usage_error(USAGE, f"sot-tui away: {args.error or 'say on or off'}")
    print_result(LocalEngineClient(get_current_comm_home(), os.environ).run_command("set_away", away=away)["sentence"])
    return ExitCode.OK
