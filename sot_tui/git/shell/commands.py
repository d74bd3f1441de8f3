"""Decides how a project's command runs: in `sh`, or in the user's shell if it needs a function such as `nvm`."""

import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
lazy import shutil

from sot_tui.base import runner
from sot_tui.git.shell.running import COMMANDS_VARIABLE, TIME_LIMIT_SECS, UserShell
from sot_tui.git.shell.variables import NOTES_VARIABLE

_COMMAND_WORD = r"(?:^|[;&|({\n]|\b(?:if|then|else|do|and|or)\s)\s*(?:\w+=\S*\s+)*([\w.-]+)(?![^\s;&|)])"
_VERSION_MANAGERS = r"mise|asdf|conda|(?:micro)?mamba|(?:py|rb|nod|go|j)env|rvm|fnm|node|npm|npx|pnpm|yarn"
"""Programs that work only through their function. Node's have one that loads nvm at their first use."""
_BUILT_INS = frozenset({"cd", "export", "alias", "umask", "trap", "time", "source", "."})


def prepare_command(command: str, environ: Mapping[str, str], folder: str) -> tuple[tuple[str, ...], dict[str, str]]:
    """Return the command line and variables with which a set-up, check or teardown runs in `folder`.

    `environ` comes from `WorkingCopy.build_environment`. An alias such as `rm -i` never changes an approved command.
    """
    environ = dict(environ)
    defined = environ.pop(COMMANDS_VARIABLE, "").split()
    notes = environ.pop(NOTES_VARIABLE, "")
    words = set(re.findall(_COMMAND_WORD, command)).intersection(defined) - _BUILT_INS
    programs = {word for word in words if shutil.which(word, path=environ.get("PATH"))}
    programs -= {word for word in words if re.fullmatch(_VERSION_MANAGERS, word)}
    argv: tuple[str, ...] = ("/bin/sh", "-c", command)
    shell = UserShell(environ) if words - programs else None
    if shell and _understands(shell, command):
        removals = "".join(f"{shell.dialect.remove_alias} {word} 2>/dev/null; " for word in sorted(programs))
        argv, environ = shell.prepare_command(f"{removals}eval {shell.quote(command)}", folder)
    if notes:
        argv = ("/bin/sh", "-c", f'printf "%s\\n" {shlex.quote(notes)}; exec "$@"', "sh", *argv)
    return argv, environ


def _understands(shell: UserShell, command: str) -> bool:
    """Return whether a shell can parse a command. Commands are written for `sh`, and fish knows only part of that."""
    with suppress(OSError):
        return shell.name != "fish" or not runner.run_program((shell.program, "-Nnc", command), TIME_LIMIT_SECS).code
    return False
