"""Builds and starts the ssh commands that run sot-tui on another machine, and explains their failures.

The user's own ssh and its config decide how a machine is reached, and our time-outs apply only where it sets none. All
forwarding is turned off regardless of that config, so the remote machine cannot connect back to this one. All commands
for one machine share one ssh connection.
"""

import os
import re
from collections.abc import Mapping, Sequence
from typing import IO
lazy import hashlib
lazy import subprocess
lazy from subprocess import Popen

from sot_tui.base import paths
from sot_tui.base.program import NO_PROGRAMS_VARIABLE
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import endpoints
from sot_tui.client.machines.status import LoginFailed, MachineUnreachable, NotInstalledOnMachine
lazy from sot_tui.base import runner
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome

_CONNECT_SECS = 10
_READ_CONFIG_SECS = 2.0
_READ_VERSION_SECS = 60.0
_PIPE_BYTES = 1 << 16
_SSH_DEFAULT_COUNT = 3
_DEBIAN_BATCH_INTERVAL = 300
SERVE = ("machine", "serve")
"""The subcommand that connects its standard input and output to the daemon."""
SERVE_IF_RUNNING = (*SERVE, "--no-start")
"""The same, but it fails instead of starting a daemon."""
RESTRICTED_KEY = "this key only serves the dashboard"
"""How a key's forced command begins its refusal of any other command."""
SERVING_BANNER = "sot-tui serves from "
"""`machine serve` prints this and its own path before the first frame."""
STDERR_BYTES = 4096
"""How much of the end of ssh's error output is kept."""
SSH_FAILED = 255
"""The exit code of ssh itself, as opposed to that of the remote command."""
NOT_FOUND = 127
"""The exit code of the remote command if sot-tui is not installed."""
TERMINAL_VARIABLE = "SOT_TUI_FROM_TERMINAL"
"""Tells a remote command that its input comes from the user's terminal, so that it can ask before it acts."""
_MAX_REASON_CHARS = 200

_OPTIONS = (
    "ForwardAgent=no",
    "ForwardX11=no",
    "ClearAllForwardings=yes",
    "Tunnel=no",
    "RemoteCommand=none",
)
_SHARING_SECS = 600
_CONTROL_PATH_SUFFIX = 17
"""ssh first binds its control socket under a name that is this much longer."""

_SAFE_PATH = re.compile(r"/[\w ./@+,=:~-]{1,1000}")
"""An absolute path without quotes or control characters, such as `/home/me/.local/bin/sot-tui`."""
_FIND_AND_RUN = (
    'p=$1; shift; [ -x "$p" ] || p=$(PATH="$PATH:$HOME/.local/bin:$HOME/.local/share/sot/bin:$HOME/bin:'
    '/opt/homebrew/bin:/usr/local/bin"; command -v sot-tui) || '
    'p=$("${SHELL:-sh}" -l -i -c "echo; which sot-tui || command -v sot-tui" </dev/null 2>/dev/null '
    '| grep "^/.*/sot-tui$" | tail -n 1); '
    f'[ -x "$p" ] || exit {NOT_FOUND}; exec "$p" "$@"'
)
"""Runs sot-tui from its known path, else from the usual folders, else from where the user's login shell finds it."""


class SshTimeouts(Record):
    """The time-outs for connecting and for noticing that a connection has died.

    The defaults are short: reconnecting goes through the shared connection, so a dead one must end soon.
    """

    connect: int = _CONNECT_SECS
    alive_interval: int = 5
    alive_count: int = 2

    @property
    def options(self) -> tuple[str, ...]:
        return (
            f"ConnectTimeout={self.connect}",
            f"ServerAliveInterval={self.alive_interval}",
            f"ServerAliveCountMax={self.alive_count}",
        )

    @property
    def extra_login_secs(self) -> int:
        """How much longer than usual to wait for the first answer."""
        return max(0, self.connect - _CONNECT_SECS)


def read_ssh_timeouts(environ: Mapping[str, str], target: str) -> SshTimeouts:
    """Ask `ssh -G`, which makes no connection. A value that equals ssh's own default counts as not set."""
    ours = SshTimeouts()
    if environ.get(NO_PROGRAMS_VARIABLE):
        return ours
    config = runner.run_and_capture_stdout(["ssh", "-G", "--", target], _READ_CONFIG_SECS, env=environ)
    numbers = {name: int(value) for name, value in re.findall(r"(?m)^(\w+) (\d{1,6})$", config)}
    interval = numbers.get("serveraliveinterval", 0)
    count = numbers.get("serveralivecountmax", _SSH_DEFAULT_COUNT)
    # Debian's ssh sets this interval by itself in batch mode, so it is not the user's choice.
    if interval == _DEBIAN_BATCH_INTERVAL and "batchmode yes" in config:
        interval = 0
    user_set_keepalive = bool(interval) or count != _SSH_DEFAULT_COUNT
    return SshTimeouts(
        connect=numbers.get("connecttimeout", ours.connect),
        alive_interval=interval or ours.alive_interval,
        alive_count=count if user_set_keepalive else ours.alive_count,
    )


def is_safe_program_path(path: str) -> bool:
    """Return whether a path that another machine reported can be stored, and sent back to it in a command."""
    return bool(_SAFE_PATH.fullmatch(path))


def quote_for_login_shell(word: str) -> str:
    """Quote a word so that sh, fish and tcsh all read it unchanged. tcsh cannot take line breaks."""
    if re.fullmatch(r"[\w./:@+,-]+", word, re.ASCII):
        return word
    return "'" + re.sub(r"['\\!]", lambda match: f"'\\{match[0]}'", word) + "'"


def build_remote_command(
    machine: RemoteMachine, args: Sequence[str], *, from_terminal: bool = False, folder: str = ""
) -> str:
    """Return the shell command that finds sot-tui on a machine and runs it with these arguments."""
    program = machine.program if is_safe_program_path(machine.program) else "/nonexistent"
    variables = ("env", f"{TERMINAL_VARIABLE}=1") if from_terminal else ()
    entering = ("sh", "-c", 'cd "$1" && shift && exec "$@"', "sh", folder) if folder else ()
    return " ".join(
        map(quote_for_login_shell, (*entering, *variables, "sh", "-c", _FIND_AND_RUN, "sh", program, *args))
    )


def build_ssh_command(
    home: CommHome,
    environ: Mapping[str, str],
    machine: RemoteMachine,
    command: str,
    *,
    may_prompt: bool = False,
    tty: bool = False,
    timeouts: SshTimeouts | None = None,
) -> list[str]:
    """Return the arguments that run a shell command on a machine. Only with `may_prompt` can ssh ask the user."""
    timeouts = timeouts or read_ssh_timeouts(environ, machine.target)
    options = [*_OPTIONS, *timeouts.options]
    if not may_prompt:
        options.append("BatchMode=yes")
    options += _build_connection_sharing_options(home, environ, machine)
    words = [word for option in options for word in ("-o", option)]
    return ["ssh", "-t" if tty else "-T", "-k", *words, "--", machine.target, command]


def start_ssh(
    home: CommHome,
    environ: Mapping[str, str],
    machine: RemoteMachine,
    command: str,
    *,
    may_prompt: bool = False,
    timeouts: SshTimeouts | None = None,
) -> Popen[bytes]:
    """Run a shell command on a machine, with pipes for all three streams. Raises MachineUnreachable."""
    if environ.get(NO_PROGRAMS_VARIABLE):
        raise MachineUnreachable("a command that was let out of Codex' sandbox starts no ssh")
    pipe = subprocess.PIPE
    try:
        return subprocess.Popen(
            build_ssh_command(home, environ, machine, command, may_prompt=may_prompt, timeouts=timeouts),
            # The ssh for a jump host does not inherit BatchMode. Without a terminal or askpass it cannot ask either.
            env=dict(environ) if may_prompt else {**environ, "SSH_ASKPASS_REQUIRE": "never"},
            start_new_session=not may_prompt,
            stdin=pipe, stdout=pipe, stderr=pipe, bufsize=0,
        )  # fmt: skip
    except OSError as error:
        raise MachineUnreachable(f"ssh could not be started: {error.strerror}") from error


def read_installed_version(
    home: CommHome, environ: Mapping[str, str], machine: RemoteMachine, *, may_prompt: bool
) -> str:
    """Return the version of the sot-tui that is installed on a machine, or "" if none runs. No daemon is started.

    Raises MachineUnreachable if ssh fails.
    """
    command = build_remote_command(machine, ["--version"])
    with start_ssh(home, environ, machine, command, may_prompt=may_prompt) as process:
        assert process.stdin and process.stdout and process.stderr  # noqa: S101, PT018  (for mypy)
        process.stdin.close()
        try:
            code = process.wait(None if may_prompt else _READ_VERSION_SECS)
        except subprocess.TimeoutExpired:
            raise MachineUnreachable(f"no answer within {_READ_VERSION_SECS:g} s") from None
        finally:
            process.kill()
        if code == SSH_FAILED:
            raise build_ssh_exit_error(machine, code, _read_available(process.stderr))
        # The shell's start-up files may print something first.
        versions = re.findall(rb"sot-tui (\d[\w.+]{0,60})", _read_available(process.stdout))
    return versions[-1].decode() if versions and code == 0 else ""


def _read_available(pipe: IO[bytes]) -> bytes:
    """Do not wait for the end of the output, since a shared connection may keep the pipe open."""
    os.set_blocking(pipe.fileno(), False)
    return pipe.read(_PIPE_BYTES) or b""


def close_shared_connection(home: CommHome, environ: Mapping[str, str], machine: RemoteMachine) -> None:
    """Make the shared ssh connection to a machine close when its last session ends, not ten minutes later."""
    path = _control_socket_path(home, environ, machine)
    if path and os.path.exists(path):
        runner.run_and_capture_stdout(["ssh", "-S", path, "-O", "stop", "--", machine.target], 5.0, env=environ)


def build_ssh_exit_error(machine: RemoteMachine, code: int | None, stderr: bytes) -> MachineUnreachable:
    """Return the error for an ssh command that ended before the daemon answered. `code` is None if it still runs."""
    text = stderr.decode("utf-8", "replace")
    add = f"`sot-tui machine add {machine.target}`"
    if code == NOT_FOUND:
        return NotInstalledOnMachine("sot-tui is not installed there", f"{add} installs it")
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    reason = (
        sanitize_line(lines[-1].removeprefix("ssh: ").removeprefix("sot-tui: "), _MAX_REASON_CHARS) if lines else ""
    )
    if code == SSH_FAILED and re.search("Permission denied|Host key verification failed", text):
        return LoginFailed(reason.rstrip("."), f"log in with {add}")
    return MachineUnreachable(reason or "the connection was closed")


def _build_connection_sharing_options(
    home: CommHome, environ: Mapping[str, str], machine: RemoteMachine
) -> tuple[str, ...]:
    """Return the ssh options that make all commands for a machine share one connection.

    A shared connection that the user opened is never reused, because it may forward their ssh-agent.
    """
    path = _control_socket_path(home, environ, machine)
    if not path:
        return ("ControlMaster=no", "ControlPath=none")
    return ("ControlMaster=auto", f"ControlPath={path}", f"ControlPersist={_SHARING_SECS}")


def _control_socket_path(home: CommHome, environ: Mapping[str, str], machine: RemoteMachine) -> str:
    """Return the path for ssh's control socket, next to the daemon's socket, or "" if no private folder exists."""
    folder = os.path.dirname(endpoints.socket_path_for_label(home, environ, endpoints.DEFAULT_LABEL))
    key = hashlib.sha256(os.fsencode(f"{paths.daemon_state_folder(environ)}\0{machine.target}")).hexdigest()[:12]
    path = f"{folder}/ssh-{key}"
    if len(os.fsencode(path)) + _CONTROL_PATH_SUFFIX > endpoints.PATH_LIMIT or not re.fullmatch(r"[\w./-]+", path):
        return ""
    try:
        paths.make_folder(home.disk, folder)
    except OSError:
        return ""
    return path if all(endpoints.is_private_dir(home, part) for part in (folder, os.path.dirname(folder))) else ""
