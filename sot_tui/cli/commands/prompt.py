"""`sot-tui prompt`: give an agent a prompt, as if the user had typed it in its terminal."""

import os
import time
from contextlib import ExitStack

from sot_tui.agents.prompts.prompt_file import read_prompt_file
from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError, UsageError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import remote_agents
from sot_tui.cli.shared import agent_lookup, attaching, fleet_snapshot, lost_folder
from sot_tui.cli.shared.console import print_json, print_result, report_failure
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.client.local_engine import NO_ENGINE, LocalEngineClient
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.planned.conditions import StartCondition, format_condition, parse_condition
lazy from sot_tui.client.blocking import BlockingClient
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.command_types.prompts import InterruptTurn, SendPrompt, SetPromptQueuePaused

USAGE = """\
Examples:
  sot-tui prompt @shop 'add a test for expired coupons'   send it now, or queue it if the agent is busy
  sot-tui prompt @shop /compact                           slash commands work too
  sot-tui prompt @shop --file plan.md                     read the prompt from a file; - is standard input
  sot-tui prompt @shop --attach shot.png 'see @cart.py'   attach an image, and a file of its project
  sot-tui prompt @shop --when 'at 02:00' 'run all tests'  let it wait in the queue
  sot-tui prompt @shop --interrupt 'use the new API'      stop its turn first; older prompts wait for --resume
  sot-tui prompt @shop --resume                           let a paused queue go on
  sot-tui prompt @shop@atlas 'run the tests'              prompt an agent on the machine atlas

Usage: sot-tui prompt @AGENT [--json] [--attach PATH] [--when WHEN | --interrupt] TEXT...
       sot-tui prompt @AGENT [--json] [--attach PATH] [--when WHEN | --interrupt] --file PATH
       sot-tui prompt @AGENT --interrupt
       sot-tui prompt @AGENT --resume

AGENT is a name from the dashboard, an address, or a session's ID. Only you can prompt: agents use sot-tui send.
--attach copies an image or another file of up to 10 MiB, also to another machine. It can be repeated.
WHEN is one of: in turn, after @NAME, after @NAME is merged, at 02:00, when the limit resets.
The exit code is 0 if the prompt was delivered or queued, and 1 if it was neither.
"""


def text_after(_argv: list[str]) -> int:
    """Return 1, the number of arguments before the prompt text. That one argument is the agent's name.

    The dispatcher calls this function, so that a `--help` inside the prompt text is not taken for an option.
    """
    return 1


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Run `sot-tui prompt`: send a prompt to an agent, or queue it. Exit codes: 0, 1 (refused), 2 (usage)."""
    args = options.parse_args(argv, USAGE, text_after(argv))
    try:
        when = _check_arguments(args)
    except UsageError as error:
        raise options.CommandLineError(error.message) from error
    try:
        with ExitStack() as connections:
            engine, to = _find_recipient(args.positionals[0], on, connections)
            if _has_prompt(args):
                _send_prompt(engine, to, args, when)
            elif args.has_option("--resume"):
                print_result(sanitize_line(engine.run(SetPromptQueuePaused(to, paused=False)).message))
            else:
                print_result(sanitize_line(engine.run(InterruptTurn(to)).message))
    except RefusedError as refused:
        return report_failure(f"sot-tui prompt: {sanitize_line(refused.message)}")
    return ExitCode.OK


def _has_prompt(args: options.ParsedArgs) -> bool:
    return bool("".join(args.positionals[1:]).strip() or args.values_by_option_name.get("--file"))


def _check_arguments(args: options.ParsedArgs) -> StartCondition:
    """Return the prompt's start condition. Raises UsageError."""
    values = args.values_by_option_name
    interrupts = args.has_option("--interrupt")
    text = "".join(args.positionals[1:]).strip()
    only_interrupts = interrupts and not _has_prompt(args)
    actions = (text, values.get("--file"), args.has_option("--resume"), only_interrupts)
    if not args.positionals or sum(map(bool, actions)) != 1:
        raise UsageError("give an agent, and either a text or --file")
    for option in (attaching.ATTACH, "--when"):
        if args.has_option(option) and not _has_prompt(args):
            raise UsageError(f"{option} needs a text")
    if args.has_option("--when") and (interrupts or not values["--when"].strip()):
        raise UsageError("give either --when or --interrupt" if interrupts else "--when is empty")
    return parse_condition(values.get("--when", ""), time.time())


def _send_prompt(engine: BlockingClient, to: str, args: options.ParsedArgs, when: StartCondition) -> None:
    """Hand the prompt to the engine, and print the outcome.

    Attachments are uploaded before `--interrupt` takes effect, so a failed upload leaves the agent's turn running.
    """
    path = args.values_by_option_name.get("--file")
    text = attaching.append_attachments(read_prompt_file(path) if path else " ".join(args.positionals[1:]), args)
    text = text.encode("utf-8", "replace").decode()
    attach = attaching.upload_attachments(engine, text, to=to)
    if args.has_option("--interrupt"):
        stopped = engine.run(InterruptTurn(to))
        if not args.has_option("--json"):
            print_result(sanitize_line(stopped.message))
    outcome = engine.run(SendPrompt(to, text, attach=attach, when=when))
    message = outcome.message
    if when.kind:
        message += f", to be sent {format_condition(when, time.time())}"
    if args.has_option("--json"):
        print_json({"id": outcome.id, "delivered": outcome.delivered, "text": message})
    else:
        print_result(sanitize_line(message))


def _find_recipient(name: str, on: RemoteMachine | None, connections: ExitStack) -> tuple[BlockingClient, str]:
    """Return the client for the named agent's machine, and the key by which that machine knows the agent."""
    home = get_current_comm_home()
    remote = remote_agents.find_remote_agent(home, name, on)
    if remote:
        return connections.enter_context(remote.session), remote.key
    start_service_for_person(home)
    engine = LocalEngineClient(home, os.environ)
    if not engine.endpoint:
        raise RefusedError(NO_ENGINE)
    fleet = fleet_snapshot.read_all_agent_states(home)
    if fleet is None:
        raise RefusedError("nothing was sent")
    agent = agent_lookup.resolve_agent(home, fleet, name)
    if not agent.is_resting:  # the engine refuses to resume one without its folder, and says the same
        lost_folder.note_agent(agent)
    return engine, agent.id
