"""`sot-tui worktree-new`: create a git worktree for another agent (NAM-08).

Its branch is `wt/<name>`, and its folder is `worktrees/<repo>-wt-<name>` beside the repository. If the caller fails the
session identity check, the command stops before git changes anything. Existing folders and branches are never
overwritten or reused.
"""

import os
from collections.abc import Sequence
lazy import shlex

from sot_tui.agents import catalog
from sot_tui.base import options
from sot_tui.base.errors import ExitCode, SotError, describe_error
from sot_tui.cli.commands.spawn import print_undelivered_task, report_spawn_outcome, split_agent_arguments
from sot_tui.cli.shared import attaching
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.command_output import CommandOutputForwarder, print_missing_settings
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.client import endpoints, terminal_requests
from sot_tui.comm import names, registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.fleet.reading.current import update_engine
from sot_tui.git import new_worktree, project as projects, worktrees
from sot_tui.git.working_copy import setup_command
from sot_tui.identity import session_identity, user_check
from sot_tui.identity.handle_owners import AddressOwnerLookup
from sot_tui.identity.session_identity import SessionIdentity
from sot_tui.spawn import spawning
lazy from sot_tui.git import discard_worktree
lazy from sot_tui.git.outcomes import way_back

USAGE = """\
Examples:
  sot-tui worktree-new rotation                          branch off the main checkout's branch
  sot-tui worktree-new rotation --base origin/v2         branch off another local or remote branch
  sot-tui worktree-new rotation --task 'turn the axes'   give the new agent its first prompt
  sot-tui worktree-new rotation -- --model opus          pass arguments to the agent
  sot-tui worktree-new rotation --restore                bring back a worktree that was deleted or discarded

Usage: sot-tui worktree-new SHORTNAME [--base BRANCH] [--agent AGENT] [--task TEXT] [--attach PATH]
                            [--no-row] [-- ARGS...]
       sot-tui worktree-new SHORTNAME --restore [--base BRANCH]

Creates the folder <repo>-wt-SHORTNAME on a new branch, wt/SHORTNAME. Its agent is @<repo>-wt-SHORTNAME-<host>.
The base is fetched first; if the local branch is merely behind, the worktree starts from the remote one.
If you give --task or ARGS, or ran `sot-tui join`, the agent is started too; --no-row skips that.
The task and ARGS work as in `sot-tui spawn`.
The ignored files in `git config sot-tui.copy` and .worktreeinclude are copied, and `sot-tui.setup` runs first.
A new or changed set-up command runs only once the user has approved it.
Once the work is merged, `sot-tui worktree-clean` removes the worktree.
"""
_PREFIX = "sot-tui worktree-new:"
_NO_ROW = "--no-row"


def main(argv: list[str]) -> int:
    """Create the worktree and print its path. Exit codes: 0, 1 (failed), 2 (usage).

    If an agent may be started and a daemon runs, the agent starts in the new worktree. Otherwise the project's set-up
    command runs here, and the address that an agent would get there is printed.
    """
    args = options.parse_args(argv, USAGE)
    values = args.values_by_option_name
    operands, agent_args = split_agent_arguments(argv, args)
    agent = values.get("--agent", catalog.DEFAULT.key)
    usage_error = _find_usage_error(args, operands, agent_args)
    if usage_error:
        raise options.CommandLineError(usage_error)
    home = get_current_comm_home()
    task = attaching.read_task(args)
    if (task.strip() or agent_args) and not args.has_option(_NO_ROW):
        start_service_for_person(home)
    caller = identify_caller(home, needs_address=False)
    if caller.refusal:
        return report_failure(f"{_PREFIX} {caller.refusal}")
    if args.has_option("--restore"):
        return _restore_worktree(operands[0], values.get("--base", ""))
    try:
        path, base, warnings = new_worktree.create_worktree(
            session_identity.get_working_folder(), operands[0], values.get("--base", "")
        )
    except SotError as error:
        if isinstance(error, new_worktree.NameTakenError):
            return report_failure(f"{_PREFIX} {error.message}{_describe_lost_namesake(operands[0])}")
        return report_failure(f"{_PREFIX} {error.message}")
    print_stderr(*(f"{_PREFIX} {warning}" for warning in warnings))
    print_result(f"made {path} on {worktrees.branch_name_for_worktree(operands[0])}, from {base}")
    print_missing_settings(_PREFIX, path)
    request = spawning.SpawnRequest(path, agent=agent, task=task, arguments=agent_args)
    # A plain shell that gives no task or arguments gets only the worktree.
    may_start = caller.name or caller.row.endswith(terminal_requests.SIDE_SHELL_SUFFIX) or task.strip() or agent_args
    if not args.has_option(_NO_ROW) and may_start and endpoints.find_local_daemon(home, os.environ).endpoint:
        return _spawn_agent_in_worktree(home, caller, request, operands[0])
    reason = _run_setup_command(path)
    if reason:
        return report_failure(f"{_PREFIX} {reason}")
    snapshot = registry.read_registry(home)
    project = session_identity.build_project_for_folder(os.path.realpath(path))
    free = ""
    if not isinstance(snapshot, registry.RegistryReadFailed):
        free = AddressOwnerLookup(home, os.environ, project).first_free_handle(snapshot, caller.handle_host)
    handle = free or names.derive_handle(project.folder, caller.handle_host, 1)
    print_result(f"  its session is @{handle}: start an agent there, and it joins by itself")
    if task.strip() or agent_args:
        reason = "--no-row was given" if args.has_option(_NO_ROW) else terminal_requests.NO_DAEMON
        print_stderr(f"{_PREFIX} no agent was started: {reason}")
        print_undelivered_task(task)
        if not args.has_option(_NO_ROW):
            _print_how_to_go_on(request, operands[0])
            return ExitCode.FAILED
    return ExitCode.OK


def _find_usage_error(args: options.ParsedArgs, operands: Sequence[str], agent_args: Sequence[str] | None) -> str:
    values = args.values_by_option_name
    agent = values.get("--agent", catalog.DEFAULT.key)
    if len(operands) != 1:
        return "say one short name"
    if not worktrees.is_valid_worktree_name(operands[0]):
        return "a short name has letters, digits, '.', '_' and '-', 40 at most"
    if not catalog.is_known_agent(agent, os.environ):
        return f"no such agent: {agent}"
    has_agent_options = bool(agent_args) or "--task" in values or "--agent" in values
    if args.has_option("--restore") and has_agent_options:
        return "--restore starts no agent"
    if agent_args and (args.has_option(_NO_ROW) or agent == catalog.SHELL.key):
        return "no agent is started, so nothing takes the arguments after --"
    return ""


def _describe_lost_namesake(shortname: str) -> str:
    way = way_back.find_way_back_by_name(shortname)
    return f"; {way.describe()}" if way else ""


def _restore_worktree(shortname: str, base: str) -> int:
    try:
        worktree = discard_worktree.restore_worktree(session_identity.get_working_folder(), shortname, base)
    except (SotError, OSError) as error:
        return report_failure(f"{_PREFIX} {describe_error(error)}")
    print_stderr(*(f"{_PREFIX} {warning}" for warning in worktree.errors))
    print_result(f"restored {worktree.path} on {worktrees.branch_name_for_worktree(shortname)}")
    print_result("  resume its conversation from the dashboard's history, or start a new agent there")
    reason = _run_setup_command(worktree.path)
    update_engine(get_current_comm_home(), os.environ, [worktree.path])
    return report_failure(f"{_PREFIX} {reason}") if reason else ExitCode.OK


def _can_ask_user() -> bool:
    """An agent may give its commands a terminal too, and must not approve anything there."""
    if not os.isatty(0):
        return False
    return not user_check.explain_why_caller_is_not_user(get_current_comm_home(), os.environ, os.getpid())


def _run_setup_command(path: str) -> str:
    """Run the project's setup command in a worktree created without an agent. Return an error, or ""."""
    try:
        command = setup_command.ask_for_approval(path) if _can_ask_user() else setup_command.read_approved_command(path)
        if not command:
            return ""
        with CommandOutputForwarder() as relay:
            code = setup_command.run_setup(
                path,
                command,
                lambda argv, environ: projects.run_program(argv, path, environ, relay.print_complete_lines),
            )
    except (SotError, OSError) as error:
        return describe_error(error)
    return f"the set-up failed (exit {code}); the worktree stays, so you can run it there again" if code else ""


def _spawn_agent_in_worktree(
    home: CommHome, caller: SessionIdentity, request: spawning.SpawnRequest, shortname: str
) -> ExitCode:
    """Ask the daemon to start an agent in the worktree. If that fails, the worktree is kept."""
    outcome = spawning.spawn_agent(home, os.environ, caller, request)
    code = report_spawn_outcome(outcome)
    if isinstance(outcome, spawning.TerminalCommandFailure) and not outcome.started_message:
        if not outcome.undelivered_task:  # otherwise it has just been printed
            print_undelivered_task(request.task)
        _print_how_to_go_on(request, shortname)
    return code


def _print_how_to_go_on(request: spawning.SpawnRequest, shortname: str) -> None:
    """Running this command again would fail, because the worktree exists."""
    command = ["sot-tui", "spawn", request.folder]
    if request.agent != catalog.DEFAULT.key:
        command += ["--agent", request.agent]
    if request.task.strip():
        command += ["--task", "TEXT"]
    if request.arguments:
        command += ["--", *request.arguments]
    print_stderr(
        f"{_PREFIX} the worktree was kept",
        f"  to remove it: sot-tui worktree-clean {shortname}",
        f"  to start its agent: {shlex.join(command)}",
    )
