"""`sot-tui --on HOST COMMAND`: runs one subcommand against another machine.

Most subcommands run on HOST, without a terminal, and this process sanitizes their output.

The subcommands in `RUN_HERE` run locally and send requests to HOST's daemon instead. This works even if the SSH key is
limited to a forced command. Each request names the machine that sent it, and is applied at most once. `merge` runs
in part here, and in part there.
"""

import codecs
import os
import select
lazy import subprocess
lazy from subprocess import Popen

from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.text import sanitize_for_stderr
from sot_tui.cli.commands.machines import remote_agents
from sot_tui.cli.shared.console import write_stdout
from sot_tui.client.machines import greetings, releases, ssh, stored
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.fleet.machine_keys import name_machine

RUN_HERE = frozenset({"list", "needs", "answer", "prompt", "wait", "spawn", "plan", "away", "merge"})
"""The subcommands whose `main` takes the machine as its second argument."""
_NAME_NEXT_COMMAND = frozenset({"accept", "reject"})
"""The subcommands whose short output is only our own advice, in which each command must get `--on`."""
_CHUNK = 1 << 16


def resolve_machine(host: str) -> stored.RemoteMachine:
    """Return the machine that `--on` names, by its name or SSH destination.

    If the user has not added it with `sot-tui machine`, `host` is parsed as a new destination. Raises UsageError.
    """
    if not host:
        raise UsageError("--on needs a machine, as in: sot-tui --on atlas")
    added = stored.list_machines(get_current_comm_home(), os.environ)
    return stored.find_machine(added, host) or stored.parse_machine(host)


def run_on_remote_machine(machine: stored.RemoteMachine, args: list[str], folder: str = "") -> int:
    """Run sot-tui with these arguments on a machine, by default in its home folder, and return its exit code."""
    home = get_current_comm_home()
    # This must be checked here, because on the other machine the command counts as the user's.
    reason = remote_agents.explain_why_caller_is_not_user(home)
    if reason:
        raise RefusedError(f"only you can run a command on another machine, and not this process: {reason}")
    _require_same_release(home, machine)
    is_merge = args[0] == "merge"
    if is_merge:  # its plan names only branches and folders, which this machine may have too
        write_stdout(f"On {machine.name}:\n")
    command = ssh.build_remote_command(machine, args, from_terminal=is_merge and os.isatty(0), folder=folder)
    marked = f"{greetings.PRINT_MARK}; {command}"
    argv = ssh.build_ssh_command(home, os.environ, machine, marked, may_prompt=os.isatty(0))
    pipe = subprocess.PIPE
    with subprocess.Popen(argv, stdout=pipe, stderr=pipe, bufsize=0) as process:
        try:
            stderr = _relay_sanitized_output(process, machine.name if args[0] in _NAME_NEXT_COMMAND else "")
        except BaseException:
            process.kill()
            raise
    if process.returncode == ssh.SSH_FAILED:
        raise RefusedError(f"the connection to {machine.name} failed. `sot-tui doctor` says why")
    if process.returncode == ssh.NOT_FOUND:
        raise RefusedError(f"{machine.name}: {ssh.build_ssh_exit_error(machine, process.returncode, stderr).message}")
    return process.returncode


def _require_same_release(home: CommHome, machine: stored.RemoteMachine) -> None:
    try:
        # Without a version, sot-tui does not run there, and the command itself says why.
        if version := ssh.read_installed_version(home, os.environ, machine, may_prompt=os.isatty(0)):
            releases.require_same_release(machine, version)
    except MachineUnreachable as error:
        raise RefusedError(f"{machine.name}: {error.message}") from error


def _relay_sanitized_output(process: Popen[bytes], machine: str) -> bytes:
    """Copy a process's output to this process's output, sanitized for a terminal. Return the end of its stderr.

    With a `machine`, the commands that the output names are changed to run there.
    """
    decoders = {
        pipe: codecs.getincrementaldecoder("utf-8")("replace") for pipe in (process.stdout, process.stderr) if pipe
    }
    greeting_filter = greetings.GreetingFilter()
    last_error = b""
    while decoders:
        readable = select.select(list(decoders), [], [], 0.2)[0]
        if not readable and process.poll() is not None:
            break  # the shared connection of an old ssh keeps stderr open
        for pipe in readable:
            chunk = os.read(pipe.fileno(), _CHUNK)
            output = greeting_filter.feed(chunk) if pipe is process.stdout else chunk
            text = name_machine(decoders[pipe].decode(output, not chunk), machine)
            if not chunk:
                del decoders[pipe]
            if pipe is process.stdout:
                write_stdout(text)
            elif chunk:
                last_error = chunk
                os.write(2, sanitize_for_stderr(text).encode())
    return last_error
