"""`sot-tui spawn`: ask the daemon to start an agent in a project (NAM-13 to NAM-17, docs/reference/socket.md)."""

import os

from sot_tui.agents import catalog
from sot_tui.base import options, user_input
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.cli.commands.machines import remote_spawn
from sot_tui.cli.shared import attaching, lost_folder
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import is_stderr_visible, print_result, print_stderr, quote_on_stderr, report_failure
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.cli.shared.person import is_read_by_person
from sot_tui.client.local_engine import NOT_A_PERSON, EngineRefusal
from sot_tui.comm import names
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.spawn import spawning
lazy from sot_tui.cli.shared.planned import command
lazy from sot_tui.client.machines.stored import RemoteMachine

USAGE = """\
Examples:
  sot-tui spawn                            start Claude Code in the current project
  sot-tui spawn ~/src/Docs --agent codex   start Codex in another project
  sot-tui spawn --task 'fix the tests'     give it a first prompt
  sot-tui spawn -- --model opus            pass arguments to the agent
  sot-tui spawn atlas:src/api              start it in ~/src/api on the machine atlas
  sot-tui spawn --task 'add refunds' --when 'after @coupons'   start once that work has passed its check

Usage: sot-tui spawn [FOLDER] [--agent AGENT] [--task TEXT] [--label LABEL] [--name ADDRESS]
                     [--attach PATH] [--account NAME] [--endpoint ENDPOINT] [-- ARGS...]
       sot-tui spawn [FOLDER] [--task TEXT] [--tasks FILE] [--when WHEN] [--tries N] [--review] [--dry-run] [--yes]
                     [--time-limit TIME] [--run WAY] [--nested AS] [--skip LINES] [--keep LINES] [--show LINE]
                     [--commands] [--mode MODE] [--share-with AGENT]

AGENT is claude, codex, gemini, copilot, opencode, pi, qwen, none (a shell), or your own (docs/reference/agents.md).
The agent works in FOLDER, which may be a package in a monorepo, and gets this terminal's environment.
It is named after its project. To run a second agent in the same project, use `sot-tui worktree-new`.
An agent that has ended in FOLDER is replaced. The task is your first prompt; from an agent, it is sent as a message.
--attach adds an image or another file to the task, as in `sot-tui prompt`.
Your ARGS are remembered for this project and agent, and used when you give none. A bare -- clears them.
The command waits up to 90 seconds for the agent to start; set $SOT_COMM_SPAWN_CAPSULE_WAIT to change that.
The second form plans tasks, each in a new worktree (docs/guide/unattended.md). That page explains WHEN.
With --tasks, it is the same as `sot-tui plan`, whose help explains the other options.
"""
USAGE_ERROR_PREFIX = "comm-spawn.sh"
_PLANNING = (
    "--tasks",
    "--when",
    "--tries",
    "--time-limit",
    "--review",
    "--dry-run",
    "--commands",
    "--mode",
    "--share-with",
)
_READING = ("--run", "--nested", "--skip", "--keep", "--show")


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Run `sot-tui spawn`: start an agent, and print which of the daemon's terminals it runs in.

    Exit codes: 0, 1 (failed), 2 (usage).
    """
    args = options.parse_args(argv, USAGE)
    values = args.values_by_option_name
    operands, agent_args = split_agent_arguments(argv, args)
    fields = {option.removeprefix("--"): value for option, value in values.items()}
    fields = {name: value for name, value in fields.items() if name in spawning.SpawnRequest.__struct_fields__}
    if len(operands) > 1:
        raise options.CommandLineError("one folder only")
    home = get_current_comm_home()
    folder, machine = remote_spawn.split_folder_and_machine(home, operands[0] if operands else "", on)
    is_remote = bool(machine) or fields.get("endpoint", "").startswith("ssh:")  # it may define agents of its own
    if machine and "endpoint" in fields:
        raise options.CommandLineError("give either a machine or --endpoint")
    if not is_remote and not catalog.is_known_agent(fields.get("agent", catalog.DEFAULT.key), os.environ):
        raise options.CommandLineError(f"no such agent: {fields['agent']}")
    if "name" in fields and not names.is_file_safe_handle(user_input.parse_handle(fields["name"])):
        raise options.CommandLineError(names.format_invalid_handle_error(fields["name"]))
    if agent_args and fields.get("agent") == catalog.SHELL.key:
        raise options.CommandLineError("a shell takes no arguments")
    fields["name"] = user_input.parse_handle(fields.get("name", ""))
    folder = folder if is_remote or not folder else user_input.resolve_typed_path(folder, os.environ)
    fields["task"] = attaching.read_task(args, machine)
    request = spawning.SpawnRequest(folder, arguments=agent_args, **fields)
    if args.has_option(*_READING) and not args.has_option("--tasks"):
        raise options.CommandLineError(f"{', '.join(_READING)} need --tasks")
    if args.has_option(*_PLANNING):
        try:
            return command.plan_tasks(home, args, request, machine)
        except EngineRefusal as refused:
            if refused.code == NOT_A_PERSON and is_stderr_visible():
                raise RefusedError(f"{refused.message}. An agent can propose a list: sot-tui plan FILE") from refused
            raise
    if machine:
        return report_spawn_outcome(remote_spawn.spawn_on_machine(home, machine, request))
    return _spawn_here(home, request)


def _spawn_here(home: CommHome, request: spawning.SpawnRequest) -> ExitCode:
    if not request.endpoint:
        start_service_for_person(home)
    caller = identify_caller(home, needs_address=False)
    code = report_spawn_outcome(spawning.spawn_agent(home, os.environ, caller, request))
    if code is not ExitCode.OK and not request.endpoint:
        lost_folder.note_folder(request.folder)
    if code is ExitCode.OK and is_read_by_person():
        print_stderr("To work with it, open the dashboard: sot-tui. To follow it from here: sot-tui list")
    return code


def split_agent_arguments(argv: list[str], args: options.ParsedArgs) -> tuple[list[str], tuple[str, ...] | None]:
    """Split the command line into positional arguments for `spawn` and the agent's arguments after `--`.

    The agent's arguments are None if there is no `--`. For compatibility, `spawn -- WORD` takes WORD as the folder to
    start in, unless it looks like an option.
    """
    if "--" not in argv or args.values_by_option_name.get("--task") == "--":
        return args.positionals, None
    agent_args = argv[argv.index("--") + 1 :]
    own_args = args.positionals[: len(args.positionals) - len(agent_args)]
    if not own_args and len(agent_args) == 1 and (not agent_args[0].startswith("-") or os.path.isdir(agent_args[0])):
        return args.positionals, None
    return own_args, tuple(agent_args)


def report_spawn_outcome(outcome: spawning.TerminalCommandSuccess | spawning.TerminalCommandFailure) -> ExitCode:
    """Print whether starting an agent or shell succeeded, and return the exit code. Errors go to stderr."""
    print_stderr(*outcome.notes)
    if isinstance(outcome, spawning.TerminalCommandFailure):
        if outcome.started_message:
            print_result(outcome.started_message)
        code = report_failure(outcome.message)
        print_undelivered_task(outcome.undelivered_task)
        return code
    print_result(outcome.message)
    return ExitCode.OK


def print_undelivered_task(task: str) -> None:
    """Print a task that was not delivered, so that its text is not lost."""
    if task.strip():
        quote_on_stderr("The task was:", *task.split("\n"))
