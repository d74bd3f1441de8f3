"""Runs scripts in the user's interactive shell, which may be bash, zsh or fish.

Start-up files get no terminal, and their output is discarded. A script is passed in a variable, since it may hold
secrets. `python -m` runs its arguments as a command of that shell.
"""

import os
import re
import shlex
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
lazy import select
lazy import signal
lazy import subprocess

from sot_tui.base import paths, runner
from sot_tui.base.records import Record

TIME_LIMIT_SECS = 8.0
SHELL_VARIABLE = "_SOT_SHELL"
"""Names the shell whose start-up files an environment has already been through. A login shell has a leading `-`."""
COMMANDS_VARIABLE = "_SOT_SHELL_COMMANDS"
"""The names of the shell's functions and aliases, once it was asked about a project. No agent inherits them."""
NEW_VARIABLE = "_SOT_SHELL_IS_NEW"
"""Says that an environment only names its shell, and lacks what the start-up files set."""
EXPORTS_VARIABLE = "_SOT_SHELL_EXPORTS"
"""The names of the variables that the user's shell has set since it started, by hand or in a start-up file."""
PART = "--sot-tui-part--"
END = "--sot-tui-end--"
PRINT_ENVIRONMENT = f"echo {PART}; /usr/bin/env -0"
NO_TMUX_SERVER = "/dev/null/none,0,0"
"""A value for `$TMUX`. Many start-up files would attach to tmux; with it they neither do so, nor reach the server."""
OWN_VARIABLES = frozenset({"_", "SHLVL", "PWD", "OLDPWD", "PPID", "TMUX", "HISTFILE"})
"""Variables that are not passed on, because they describe the shell's process or this module sets them."""
_OUTPUT_LIMIT = 1 << 22
# Moves the real streams to descriptors 7 to 9, out of the start-up files' way. `prepare_script` restores them.
_HIDE_STREAMS = 'exec "$@" 7<&0 8>&1 9>&2 </dev/null >/dev/null 2>&1'


class _Dialect(Record):
    """The snippets of shell code that differ between bash, zsh and fish. `{0}` stands for a command's name."""

    files: tuple[str, ...]
    """Start-up files, relative to the home folder."""
    begin: str
    """Keeps jobs in our process group, and prompt hooks away from the user's history."""
    run_prompt_hooks: str
    list_commands: str
    print_definition: str
    unexport_all: str
    remove_alias: str = "unalias"


_NO_JOBS_OR_HISTORY = "set +meu; HISTFILE=/dev/null/none"
_DIALECTS = {
    "bash": _Dialect(
        (".bashrc", ".bash_aliases", ".bash_profile"),
        _NO_JOBS_OR_HISTORY,
        'for _sot in "${PROMPT_COMMAND[@]}"; do eval "$_sot"; done',
        "compgen -A function -a",
        "alias {0}; typeset -f {0}",
        "export -n $(compgen -e)",
    ),
    "zsh": _Dialect(
        (".zshrc", ".zshenv"),
        _NO_JOBS_OR_HISTORY,
        "for _sot in precmd $precmd_functions; do (( $+functions[$_sot] )) && $_sot; done",
        "print -l ${(k)functions} ${(k)aliases}",
        "alias -L {0}; typeset -f {0}",
        "typeset +x ${(k)parameters[(R)*export*]}",
    ),
    "fish": _Dialect(
        (".config/fish/config.fish",),
        "status job-control none",
        "emit fish_prompt",
        "functions --names",
        "functions --no-details {0}",
        "for _sot in (set --names --export); set --global --unexport $_sot $$_sot; end",
        "functions --erase",
    ),
}


class UserShell:
    """The user's interactive shell, as one environment names it. It builds command lines, and runs nothing itself.

    It counts as a login shell on macOS, and where bash has no `.bashrc`.
    """

    def __init__(self, environ: Mapping[str, str]) -> None:
        self.environ = environ
        default = environ.get("SHELL") or "/bin/sh"
        lacks_bashrc = default.endswith("/bash") and not os.path.exists(f"{paths.home_folder(environ)}/.bashrc")
        is_login = sys.platform == "darwin" or lacks_bashrc
        self.spelling = environ.get(SHELL_VARIABLE) or (f"-{default}" if is_login else default)
        """The shell's path, with a leading `-` for a login shell."""
        self.program = self.spelling.removeprefix("-")
        self.name = os.path.basename(self.program)
        self.is_supported = self.name in _DIALECTS

    @property
    def dialect(self) -> _Dialect:
        return _DIALECTS[self.name]

    def has_changed_since(self, since: float) -> bool:
        for name in self.dialect.files:
            with suppress(OSError):
                if os.stat(f"{paths.home_folder(self.environ)}/{name}").st_mtime > since:
                    return True
        return False

    def quote(self, text: str) -> str:
        return "'{}'".format(re.sub(r"['\\]", r"\\\g<0>", text)) if self.name == "fish" else shlex.quote(text)

    def prepare_script(self, script: str) -> tuple[tuple[str, ...], dict[str, str]]:
        """Return the command line and environment that run a script once the start-up files have been read."""
        login = ["-l"] if self.spelling.startswith("-") else []
        start = f'{self.dialect.begin}; eval "$_SOT_SCRIPT" <&7 >&8 2>&9'
        argv = ("/bin/sh", "-c", _HIDE_STREAMS, "sh", self.program, *login, "-i", "-c", start)
        return argv, {**self.environ, "TMUX": NO_TMUX_SERVER, "_SOT_SCRIPT": script}

    def prepare_command(self, command: str, folder: str) -> tuple[tuple[str, ...], dict[str, str]]:
        """Like `prepare_script`, but the command gets exactly our environment, whatever the start-up files set."""
        export = "set -gx {} {}" if self.name == "fish" else "export {}={}"
        exports = (
            export.format(name, self.quote(self.environ[name])) for name in filter(is_variable_name, self.environ)
        )
        lines = (self.dialect.unexport_all, *exports)
        # The folder comes first, since a hook may react to it.
        prepare = "\n".join((f"builtin cd {self.quote(folder)}", *lines, "export PWD"))
        return self.prepare_script(f"eval {self.quote(prepare)} >/dev/null 2>&1\neval {self.quote(command)}")


def is_variable_name(name: str) -> bool:
    return name.isascii() and name.isidentifier() and name not in OWN_VARIABLES and name != "_SOT_SCRIPT"


def read_parts(argv: Sequence[str], environ: Mapping[str, str], folder: str) -> list[bytes]:
    """Run a shell, and return what it prints after each `PART`, up to `END`. Raises OSError with the cause."""
    output = b""
    null = subprocess.DEVNULL
    deadline = time.monotonic() + TIME_LIMIT_SECS
    with subprocess.Popen(
        argv, env=environ, cwd=folder, start_new_session=True, stdin=null, stdout=subprocess.PIPE, stderr=null
    ) as process:
        # Not until EOF: a process started by a start-up file may keep the pipe open.
        while process.stdout and len(output) < _OUTPUT_LIMIT:
            remaining = deadline - time.monotonic()
            if remaining <= 0 or not select.select([process.stdout], [], [], remaining)[0]:
                break
            chunk = os.read(process.stdout.fileno(), 1 << 16)
            if not chunk:
                break
            output += chunk
            if f"{END}\n".encode() in output:
                process.kill()
                return output.partition(f"{END}\n".encode())[0].split(f"{PART}\n".encode())[1:]
        runner.signal_process_group(process.pid, signal.SIGKILL)
    raise OSError(
        0, "exited during its start-up" if time.monotonic() < deadline else f"took over {TIME_LIMIT_SECS:g} s"
    )


def parse_environment(data: bytes) -> dict[str, str]:
    pairs = (os.fsdecode(pair).partition("=") for pair in data.split(b"\0"))
    return {name: value for name, equals, value in pairs if name and equals}


if __name__ == "__main__":
    _shell = UserShell(os.environ)
    _argv, _environ = _shell.prepare_command(" ".join(map(_shell.quote, sys.argv[1:])), os.getcwd())
    for _ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(_ignored_by_python, signal.SIG_DFL)
    os.execve(_argv[0], _argv, _environ)  # noqa: S606  (the user's own shell)
