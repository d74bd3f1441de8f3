"""Runs git on another machine over our ssh connection, and says why that cannot work.

The shell that ssh starts there may print a greeting, which git would take for its protocol, so it is dropped.
"""

import re
import shlex
from collections.abc import Mapping

from sot_tui.base import runner
from sot_tui.base.errors import RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.client.machines import ssh
from sot_tui.client.machines.greetings import MARK_LINE, PRINT_MARK, SKIP_GREETING
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome

HOST = "sot-tui-server"
"""Stands for the machine in git's address. Our own ssh command knows the real one."""
_OLDEST_VERSION = (2, 29)
"""The first git that can create a repository in either hash format."""
_PROBE_SECS = 30.0
_MAX_QUOTED_CHARS = 60


class RestrictedKeyError(RefusedError):
    """The user has chosen an ssh key that cannot run git."""


def require_git(home: CommHome, environ: Mapping[str, str], machine: RemoteMachine) -> str:
    """Raise RefusedError with the cause unless projects can be sent to the machine's git.

    Return the first line that its shell prints, or "".
    """
    name = machine.name
    command = f"{PRINT_MARK}; exec sh -c 'git --version'"
    try:
        probe = runner.run_program(ssh.build_ssh_command(home, environ, machine, command), _PROBE_SECS)
    except OSError as error:
        raise RefusedError(f"{name} cannot be reached: {error.strerror or error}") from error
    if ssh.RESTRICTED_KEY.encode() in probe.stderr:
        raise RestrictedKeyError(
            f"your ssh key for {name} may run only `sot-tui machine serve`, "
            "and sending a project needs a key that may also run git"
        )
    if probe.code == ssh.NOT_FOUND:
        raise RefusedError(f"{name} has no git on the PATH that ssh gives it")
    if probe.code:
        problem = f"{name} cannot be reached" if probe.code == ssh.SSH_FAILED else f"git does not run on {name}"
        raise RefusedError(f"{problem}: {ssh.build_ssh_exit_error(machine, probe.code, probe.stderr).message}")
    greeting, _, output = probe.stdout.decode("utf-8", "replace").partition(MARK_LINE.decode())
    _require_version(name, output)
    return _quote_first_line(greeting)


def _require_version(name: str, output: str) -> None:
    match = re.match(r"git version (\d{1,4})\.(\d{1,4})", output)
    if match is None:
        raise RefusedError(
            f"{name} answers `git --version` with “{_quote_first_line(output)}”; "
            "its shell's start-up files, or a wrapper around git, must not print that"
        )
    if (int(match[1]), int(match[2])) < _OLDEST_VERSION:
        needed = ".".join(map(str, _OLDEST_VERSION))
        raise RefusedError(f"{name} has git {match[1]}.{match[2]}, and sending a project needs git {needed} or newer")


def _quote_first_line(output: str) -> str:
    return sanitize_line(output.strip().partition("\n")[0], _MAX_QUOTED_CHARS)


def build_transfer_environment(home: CommHome, environ: Mapping[str, str], machine: RemoteMachine) -> dict[str, str]:
    """Return the variables with which git reaches the machine as `HOST`, and no other host over ssh."""
    *argv, _ = ssh.build_ssh_command(home, environ, machine, "")
    # Git appends the host and the command to run there. A partial clone would also ask its own remote this way.
    connect = f'{shlex.join(argv)} "{PRINT_MARK}; exec $2"'
    script = f'run() {{ [ "$1" = {HOST} ] && {connect} | {{ {SKIP_GREETING}; }}; }}; run'
    return {"GIT_SSH_COMMAND": script, "GIT_SSH_VARIANT": "simple", "GIT_NO_LAZY_FETCH": "1"}
