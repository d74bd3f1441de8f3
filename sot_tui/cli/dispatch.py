"""The `sot-tui` entry point: runs a subcommand, or opens the dashboard if none is given.

Imports are deferred, because every hook of every session starts a subcommand and pays for them. An uncaught error
becomes a one-line message and an exit code, never a traceback.
"""

import gc
import os
import sys
from contextlib import suppress
from types import ModuleType
lazy from difflib import get_close_matches

lazy from sot_tui.base import options
lazy from sot_tui.base.about import get_package_version
lazy from sot_tui.base.errors import ExitCode, SotError, StdoutWriteError, UsageError, describe_error
lazy from sot_tui.cli import startup
lazy from sot_tui.cli.commands.machines import on_machine
lazy from sot_tui.cli.dashboard import open_dashboard
lazy from sot_tui.cli.printing.agent_list import print_agent_list
lazy from sot_tui.cli.shared import agent_command
lazy from sot_tui.cli.shared.command_overview import format_full_help, format_short_help
lazy from sot_tui.cli.shared.console import print_stderr, report_usage_error, set_typed_command, write_stdout
lazy from sot_tui.cli.shared.person import is_read_by_person
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import PROTOCOL_VERSION
lazy from sot_tui.setup import raw_terminal
lazy from sot_tui.setup.libraries import describe_library_conflict
lazy from sot_tui.setup.scripts import subcommand_for_script


class Subcommand:
    """An entry of the table below. It is no `Record`, because a broken library must be reported in one line."""

    def __init__(self, module: str, summary: str) -> None:
        self.module = module
        """The name below `sot_tui` of the module with the command's `USAGE` and `main(argv)`."""
        self.summary = summary

    def load(self) -> ModuleType:
        __import__("sot_tui.base.records")  # first, because it imports msgspec at less cost
        return __import__(f"sot_tui.{self.module}", fromlist=["main"])


SUBCOMMANDS = {
    "join": Subcommand("cli.commands.join", "register this session so it can send and receive messages"),
    "send": Subcommand("cli.commands.send", "send a message to one agent, or to all"),
    "prompt": Subcommand("cli.commands.prompt", "give an agent a prompt, or queue it"),
    "poll": Subcommand("cli.commands.poll", "show new messages and mark them as read"),
    "list": Subcommand("cli.commands.list", "list the agents and what they are doing"),
    "explain": Subcommand("cli.commands.explain", "show the evidence for an agent's status"),
    "changes": Subcommand("cli.commands.worktree.changes", "show an agent's branch and changed files"),
    "plan": Subcommand("cli.commands.tasks.plan", "run a list of tasks, each in a worktree of its own"),
    "show": Subcommand("cli.commands.tasks.show", "read a task's result, or an agent's last answer"),
    "accept": Subcommand("cli.commands.tasks.accept", "accept a task's work as you have seen it"),
    "reject": Subcommand("cli.commands.tasks.reject", "reject a task's work; nothing is deleted"),
    "review": Subcommand("cli.commands.worktree.review", "have another agent review an agent's changes"),
    "needs": Subcommand("cli.commands.needs", "list the requests that are waiting for you"),
    "ask": Subcommand("cli.commands.questions.ask", "ask an agent or the user a question"),
    "answer": Subcommand("cli.commands.answer", "answer a request or a question"),
    "wait": Subcommand("cli.commands.questions.wait", "wait for an answer, or until an agent is done"),
    "away": Subcommand("cli.commands.away", "turn away mode on or off"),
    "find": Subcommand("cli.commands.history.find", "search all past conversations"),
    "finished": Subcommand("cli.commands.history.finished", "list the work finished today and this week"),
    "status": Subcommand("cli.commands.status", "report what this session is doing"),
    "leave": Subcommand("cli.commands.leave", "unregister this session, or one that no longer exists"),
    "relay": Subcommand("cli.commands.relay", "send a message through the machine that links the others"),
    "spawn": Subcommand("cli.commands.spawn", "start an agent in a project"),
    "despawn": Subcommand("cli.commands.despawn", "end an agent and take it off the list (undoes spawn)"),
    "probe": Subcommand("cli.commands.probe", "start a shell in a folder of its own, for experiments"),
    "session-start": Subcommand("cli.commands.session_start", "join at the start of a session"),
    "setup": Subcommand("cli.commands.setup.setup", "set up the agents in your other terminals"),
    "hook": Subcommand("cli.commands.hook", "handle an agent's event (agents run this themselves)"),
    "prompt-channel": Subcommand("cli.commands.prompt_channel", "carry prompts to Claude Code (its plugin runs this)"),
    "hooks": Subcommand("cli.commands.hooks", "install, check or remove the agents' hooks"),
    "context": Subcommand("cli.commands.context", "show this session's name, project and files"),
    "self-audit": Subcommand("cli.commands.self_audit", "find sessions registered under the wrong project"),
    "lock-clear": Subcommand("cli.commands.lock_clear", "unlock the address book (the list of agents) after a crash"),
    "merge": Subcommand("cli.commands.worktree.merge", "merge an agent's branch, and clean up"),
    "worktree-new": Subcommand("cli.commands.worktree.new", "create a git worktree and start an agent in it"),
    "worktree-clean": Subcommand("cli.commands.worktree.clean", "remove worktrees that have been merged"),
    "worktree-status": Subcommand("cli.commands.worktree.status", "show each worktree's changes and agent"),
    "worktree-sync": Subcommand("cli.commands.worktree.sync", "remind agents whose worktree is behind, or merge"),
    "install": Subcommand("cli.commands.setup.install", "install the shell scripts for messages"),
    "machine": Subcommand("cli.commands.machines.machine", "add, list or remove the other machines in the list"),
    "service": Subcommand("cli.commands.service", "start the background service at login"),
    "notify": Subcommand("cli.commands.notify", "send a push notification for an agent's event"),
    "notifyd": Subcommand("cli.commands.notifyd", "run the push notifier on its own"),
    "session-metadata": Subcommand("cli.commands.session_metadata", "print the title of a session's notifications"),
    "doctor": Subcommand("cli.commands.doctor", "check your setup and suggest fixes"),
    "info": Subcommand("cli.commands.info", "show all paths and settings"),
    "web": Subcommand("web.server", "serve the dashboard to a browser on this machine"),
    "screen": Subcommand("cli.commands.recordings.screen", "replay a recording and show the status detected in it"),
    "record": Subcommand("cli.commands.recordings.record", "record the terminal of an agent or a program"),
    "completion": Subcommand("cli.manual.completion", "print the Tab completion script for bash, zsh or fish"),
    "man": Subcommand("cli.manual.man", "show the manual"),
}
_GUESSES = {
    ("start", "new", "run", "create", "add", "launch"): "'spawn' for one agent, or 'plan' for a list",
    ("stop", "kill", "end", "rm", "remove", "delete", "cancel", "close"): (
        "'despawn' for an agent, or 'sotd stop' for the background service"
    ),
    ("restart",): "'sotd restart' for the background service",
    ("ls", "ps", "agents", "tasks"): "'list'",
    ("view", "read", "cat", "log", "logs", "diff", "result", "output"): "'show'",
    ("approve",): "'accept' for a task's work, or 'answer' for a request",
    ("deny", "decline", "discard"): "'reject' for a task's work, or 'answer' for a request",
    ("land", "commit", "push", "pr"): "'merge'",
    ("reply", "tell", "say", "continue", "resume", "interrupt"): "'prompt'",
    ("attach", "open", "dashboard", "ui", "tui"): "sot-tui alone, which opens the dashboard",
    ("undo", "revert"): "--undo after 'accept', 'reject' or 'merge'",
    ("search", "history"): "'find'",
    ("init", "config"): "'setup'",
}
"""What other programs call our commands, with what to suggest."""
_AGENT_VARIABLES = ("CODEX_THREAD_ID", "CLAUDECODE", "SOT_TUI_SANDBOX")
"""One of these is set if an agent that may have a sandbox runs the command."""
_SCRIPT_VARIABLE = "SOT_TUI_SCRIPT"
"""Set by the `comm-*.sh` scripts."""
_WAITING_HOOKS = frozenset({"ask", "form"})
"""They wait for the user, perhaps during an upgrade, so they must load their code first."""

NEVER_UPGRADE = {"hook", "notify", "notifyd", "prompt-channel", "session-start", "session-metadata", "status"}
NEVER_UPGRADE |= {"completion", "man", "doctor", "info", "service", "screen"}
"""Subcommands that neither upgrade nor wait for a daemon: those that hooks and shells run, or that only inspect."""

READ_ONLY = "--readonly"
"""The option that opens a read-only dashboard."""
ON_MACHINE = "--on"
"""The option that runs the dashboard or a subcommand against one other machine."""
PIPE_CLOSED = 141
"""The conventional shell exit code for a broken pipe."""

_NO_WINDOWS = "sot-tui: Windows is not supported; it runs on Linux and macOS, and in WSL on this machine"
"""Windows lacks what sot-tui relies on: flock, POSIX hard link semantics and a readable process tree."""


def main(argv: list[str] | None = None) -> int:
    """Run the command line `argv` and return its exit code.

    If `argv` is None, `sys.argv` is used, and a subcommand never returns: it flushes its output and calls `os._exit`.
    That skips the interpreter's shutdown, which would take a fifth of the run time. Garbage collection is also disabled
    then, to save time.
    """
    if argv is not None:
        return _run_command_and_report_errors(argv)
    implied = _subcommand_from_program_name(sys.argv[0])
    args = [*implied, *sys.argv[1:]]
    _, command = _split_machine_option(args)
    if command in ([], [READ_ONLY]):
        sys.set_lazy_imports("all")  # the libraries' imports too, until the first frame
        return _run_dashboard_and_report_errors(args)  # it is long-running, and stops its own threads
    gc.disable()
    if command[0] == "hook" and _WAITING_HOOKS.isdisjoint(command):
        sys.set_lazy_imports("all")
    is_script = bool(os.environ.pop(_SCRIPT_VARIABLE, "") or implied)
    if command[0] in SUBCOMMANDS and not is_script:
        set_typed_command(command[0])
    code = _run_command_and_report_errors(args)
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):  # closed or missing
            stream.flush()
    os._exit(code)


def _run_dashboard_and_report_errors(args: list[str]) -> int:
    try:
        return _run_command_and_report_errors(args)
    finally:
        if os.name != "nt":
            raw_terminal.restore()  # after a restart with a new build that has failed


def _subcommand_from_program_name(program: str) -> list[str]:
    """Return the subcommand implied by the executable's name, such as `["poll"]` for `comm-poll.sh`."""
    if not os.path.basename(program).startswith("comm-"):
        return []
    name = subcommand_for_script(program)
    return [name] if name else []


def _run_command_and_report_errors(argv: list[str]) -> int:
    """Run the command, and turn any exception into an error message and an exit code."""
    if os.name == "nt":
        print(_NO_WINDOWS, file=sys.stderr)
        return 1
    _fill_closed_stdio_with_devnull()
    try:
        return _dispatch_command(argv)
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    except Exception as error:  # noqa: BLE001  (top level: print one line, never a traceback)
        return _report_exception(error)


def _split_machine_option(args: list[str]) -> tuple[str | None, list[str]]:
    """Split a leading `--on MACHINE` off the arguments. Return the machine (None if absent) and the rest."""
    before = [READ_ONLY] if args[:1] == [READ_ONLY] else []
    rest = args[len(before) :]
    if not rest:
        return None, args
    option, equals, value = rest[0].partition("=")
    if option != ON_MACHINE:
        return None, args
    if equals:
        return value, before + rest[1:]
    machine = rest[1] if len(rest) > 1 else ""
    return machine, before + rest[2:]


def _run_command_on_other_machine(host: str, args: list[str]) -> int:
    """Open the dashboard for one other machine, or run a subcommand against it."""
    machine = on_machine.resolve_machine(host)
    if args in ([], [READ_ONLY]):
        return open_dashboard(readonly=bool(args), on=host, is_run_by_agent=_is_run_by_agent())
    if args[0] not in on_machine.RUN_HERE:
        return on_machine.run_on_remote_machine(machine, args)
    module = SUBCOMMANDS[args[0]].load()
    if _print_help_if_requested(module, args[1:]):
        return 0
    return _run_subcommand(module, args, machine)


def _wants_dashboard_lines(args: list[str]) -> bool:
    """Return whether a person runs `list`. Agents and scripts get the protocol's listing, with its addresses."""
    if args not in (["list"], ["list", "--local"]):
        return False
    return is_read_by_person()


def _dispatch_command(args: list[str]) -> int:
    host, args = _split_machine_option(args)
    return _dispatch_local_command(args) if host is None else _run_command_on_other_machine(host, args)


def _dispatch_local_command(args: list[str]) -> int:
    if not args or args == [READ_ONLY]:
        return open_dashboard(readonly=bool(args), is_run_by_agent=_is_run_by_agent())
    if args[0] == "help" and args[1:] and args[1] in SUBCOMMANDS:
        args = [args[1], "--help"]
    name = args[0]
    if name in SUBCOMMANDS:
        module = SUBCOMMANDS[name].load()
        if _print_help_if_requested(module, args[1:]):
            return 0
        if name != "hook" and _is_run_by_agent():
            agent_command.prepare(name)
            if failure := agent_command.explain_certain_failure(args):
                print_stderr(failure)
                return 1
        if name not in NEVER_UPGRADE:
            startup.prepare_for_command(name, is_run_by_agent=_is_run_by_agent())
        return _run_subcommand(module, args)
    if name in {"-h", "--help", "help", "--help-all"}:
        # Scripts read the list of commands from --help, so only a terminal gets the short one.
        format_help = format_short_help if name != "--help-all" and os.isatty(1) else format_full_help
        write_stdout(format_help({command: entry.summary for command, entry in SUBCOMMANDS.items()}))
        return 0
    if name == "--version":
        write_stdout(_format_version() + "\n")
        return 0
    if name == READ_ONLY:
        print_stderr(f"sot-tui: {READ_ONLY} opens the dashboard and takes no arguments")
    else:
        print_stderr(
            f"sot-tui: there is no command '{name}'{_suggest_similar_command(name)}; sot-tui --help-all lists them"
        )
    return 2


def _is_run_by_agent() -> bool:
    return any(map(os.environ.get, _AGENT_VARIABLES))


def _print_help_if_requested(module: ModuleType, argv: list[str]) -> bool:
    text_after = module.text_after(argv) if hasattr(module, "text_after") else None
    is_requested = options.is_help_requested(argv, module.USAGE, text_after)
    if is_requested:
        write_stdout(module.USAGE)
    return is_requested


def _run_subcommand(module: ModuleType, args: list[str], machine: RemoteMachine | None = None) -> int:
    if _wants_dashboard_lines(args):
        return print_agent_list(machine, local_only="--local" in args and not machine)
    name, *argv = args
    try:
        return int(module.main(argv, machine) if machine else module.main(argv))
    except options.CommandLineError as error:
        # The protocol's commands speak under the names of their scripts.
        prefix = getattr(module, "USAGE_ERROR_PREFIX", f"sot-tui {name}")
        return report_usage_error(module.USAGE, f"{prefix}: {error.message}")


def _report_exception(error: Exception) -> int:
    if isinstance(error, StdoutWriteError) and error.quiet:
        return PIPE_CLOSED
    if isinstance(error, SotError):
        print_stderr(f"sot-tui: {error.message}")
        return 2 if isinstance(error, UsageError) else 1
    if isinstance(error, OSError) and error.strerror:
        print_stderr(f"sot-tui: {describe_error(error)}")
        return 1
    if os.environ.get("SOT_TRACEBACK"):
        raise error
    reason = describe_library_conflict() or f"internal error: {type(error).__name__}: {error}"
    print_stderr(f"sot-tui: {reason} (SOT_TRACEBACK=1 shows where)")
    return 1


def _fill_closed_stdio_with_devnull() -> None:
    """Open /dev/null on any closed standard descriptor, so that a file opened later cannot take its number.

    It is opened read-only, so writing to a closed stdout still fails and a closed stdin is empty.
    """
    for descriptor in range(3):
        try:
            os.fstat(descriptor)
        except OSError:
            # `os.open` uses the lowest free descriptor, which is this one.
            os.open(os.devnull, os.O_RDONLY)
            os.set_inheritable(descriptor, True)


def _suggest_similar_command(arg: str) -> str:
    for guesses, suggestion in _GUESSES.items():
        if arg in guesses:
            return f", perhaps {suggestion}"
    matches = get_close_matches(arg, SUBCOMMANDS, n=1)
    return f", perhaps '{matches[0]}'" if matches else ""


def _format_version() -> str:
    return f"sot-tui {get_package_version()}, sot-comm protocol v{PROTOCOL_VERSION}"
