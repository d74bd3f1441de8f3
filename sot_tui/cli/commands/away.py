"""`sot-tui away`: turn away mode on or off.

In away mode, every agent's permission hook waits for an answer from the dashboard. Normally some agents' hooks do not
wait, because those agents cannot show their own permission dialog while a hook is running.
"""

import os
from functools import partial

from sot_tui.base import options, user_input
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines.remote_agents import explain_why_caller_is_not_user
from sot_tui.cli.commands.machines.survey import MultiMachineQuery
from sot_tui.cli.shared.console import print_result, print_stderr
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.comm.home import get_current_comm_home
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.command_types.answers import SetAwayMode

USAGE = """\
Examples:
  sot-tui away        send every request to the dashboard
  sot-tui away off    let agents ask in their own terminals again

Usage: sot-tui away [on|off] [--local]

Copilot CLI, Codex without a server, and Claude Code's background sub-agents can ask in their terminal or in the
dashboard, but not both. They use the dashboard only while you are away. Pressing A in the dashboard does the same.
Both also set it on the machines that you have added; --local leaves those as they are.
To answer from your phone, also run sot-tui notify answers on.
"""


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Set away mode on all machines, or only on `on`. Exit codes: 0, 1 (not set here or on `on`), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    away = user_input.parse_bool(" ".join(args.positionals)) if args.positionals else True
    if away is None:
        raise options.CommandLineError("say on or off")
    home = get_current_comm_home()
    others = MultiMachineQuery(
        home,
        lambda session: {"message": session.run(SetAwayMode(away)).message},
        on,
        local_only=args.has_option("--local"),
        why_not_user=partial(explain_why_caller_is_not_user, home),
    )
    failure = None
    if not on:
        try:
            start_service_for_person(home)
            print_result(LocalEngineClient(home, os.environ).run(SetAwayMode(away)).message)
        except RefusedError as error:
            failure = error
    replies = others.collect_replies()
    for reply in replies:
        if reply.error:
            print_stderr(
                sanitize_line(f"warning: away mode is unchanged on {reply.machine.name}: {reply.error.message}")
            )
        else:
            print_result(sanitize_line(f"On {reply.machine.name}: {reply.payload['message']}"))
    if failure:
        raise RefusedError(f"away mode is unchanged here: {failure.message}") if replies else failure
    return ExitCode.OK
