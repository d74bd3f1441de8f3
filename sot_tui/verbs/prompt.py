"""`sot-tui prompt`: give an agent a prompt, as if the user had typed it in its terminal."""

from __future__ import annotations

import os
from contextlib import ExitStack

from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line
from sot_tui.comm.home import get_current_comm_home
from sot_tui.verbs.machines import remote_agents
from sot_tui.verbs.shared import agent_lookup, attaching, fleet_snapshot
from sot_tui.verbs.shared.console import print_json, print_result, report_failure, report_usage_error
from sot_tui.verbs.shared.prompt_file import read_prompt_file
from sot_tui.wire.local_engine import NO_ENGINE, LocalEngineClient

if TYPE_CHECKING:
    from sot_tui.wire.machines.daemon_session import RemoteDaemonSession
    from sot_tui.wire.machines.stored import RemoteMachine

USAGE = """\
Examples:
  sot-tui prompt @shop 'add a test for expired coupons'   send it now, or queue it if the agent is busy
  sot-tui prompt @shop /compact                           slash commands work too
  sot-tui prompt @shop --file plan.md                     read the prompt from a file; - is standard input
  sot-tui prompt @shop --attach shot.png 'see @cart.py'   attach an image, and a file of its project
  sot-tui prompt @shop --resume                           let a paused queue go on
  sot-tui prompt @shop@atlas 'run the tests'              prompt an agent on the machine atlas

Usage: sot-tui prompt @AGENT [--json] [--attach PATH] TEXT...
       sot-tui prompt @AGENT [--json] [--attach PATH] --file PATH
       sot-tui prompt @AGENT --resume

AGENT is a name from the dashboard, an address, or a session's ID. Only you can prompt: agents use sot-tui send.
--attach copies an image or another file of up to 10 MiB, also to another machine. It can be repeated.
The exit code is 0 if the prompt was delivered or queued, and 1 if it was neither.
"""


def text_after(_argv: list[str]) -> int:
    """Return 1, the number of arguments before the prompt text. That one argument is the agent's name.

    `cli` calls this function, so that a `--help` inside the prompt text is not taken for an option.
    """
    return 1


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Run `sot-tui prompt`: send a prompt to an agent, or queue it. Exit codes: 0, 1 (refused), 2 (usage)."""
    args = options.parse_args(argv, USAGE, text_after(argv))
    text, path, resumes = (
        " ".join(args.positionals[1:]),
        args.values_by_option_name.get("--file", ""),
        args.has_option("--resume"),
    )
    if args.error or not args.positionals or [bool(text.strip()), bool(path), resumes].count(True) != 1:
        return report_usage_error(
            USAGE, f"sot-tui prompt: {args.error or 'give an agent, and either a text or --file'}"
        )
    if resumes and args.has_option(attaching.ATTACH):
        return report_usage_error(USAGE, "sot-tui prompt: --attach needs a text")
    try:
        with ExitStack() as connections:
            engine, to = _find_recipient(args.positionals[0], on, connections)
            if resumes:
                outcome = engine.run_command("pause_queue", to=to, paused=False)
            else:
                text = attaching.append_attachments(read_prompt_file(path) if path else text, args)
                text = text.encode("utf-8", "replace").decode()
                fields = {"attach": True} if attaching.upload_attachments(engine, text, to=to) else {}
                outcome = engine.run_command("send_prompt", to=to, text=text, **fields)
    except RefusedError as refused:
        return report_failure(f"sot-tui prompt: {sanitize_line(refused.message)}")
    if args.has_option("--json") and not resumes:
        print_json({"id": outcome.get("id"), "delivered": outcome.get("delivered"), "text": outcome["sentence"]})
    else:
        print_result(sanitize_line(outcome["sentence"]))
    return ExitCode.OK


def _find_recipient(
    name: str, on: RemoteMachine | None, connections: ExitStack
) -> tuple[LocalEngineClient | RemoteDaemonSession, str]:
    """Return the client for the named agent's machine, and the key by which that machine knows the agent."""
    home = get_current_comm_home()
    if remote := remote_agents.find_remote_agent(home, name, on):
        return connections.enter_context(remote.session), remote.key
    engine = LocalEngineClient(home, os.environ)
    if not engine.endpoint:
        raise RefusedError(NO_ENGINE)
    fleet = fleet_snapshot.read_all_agent_states(home)
    if fleet is None:
        raise RefusedError("nothing was sent")
    return engine, agent_lookup.resolve_agent(home, fleet, name).id
