"""Finds the environment that a command of Codex would have, by starting its shell in the way that Codex does.

A request always names a login shell (`-lc`), unless the model has declined one. In the thread's own folder, Codex then
takes the variables from a snapshot of that shell, applies its settings on top, and runs the command with `-c`. In any
other folder it really starts a login shell, whose start-up files have the last word on PATH. It does so everywhere once
the snapshot is gone: any Codex that starts deletes those of the threads that have had no turn yet.
"""

from __future__ import annotations

import os
import shlex
from glob import escape, glob

from sot_tui.agents import codex
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.runner import run_program

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.sessions.codex_settings import ThreadSettings

POSIX_SHELLS = ("sh", "bash", "zsh")
_MARK = "sot-tui-environment"
_PRINT_ENVIRONMENT = f"echo {_MARK}; /usr/bin/env -0"
"""Start-up files may print too, so a mark shows where the variables begin."""
_TIMEOUT_SECS = 10.0


class ShellCall(NamedTuple):
    shell: str
    option: str
    """`-c`, or `-lc` for a login shell."""
    line: str
    folder: str

    @property
    def is_posix(self) -> bool:
        return os.path.basename(self.shell) in POSIX_SHELLS


def find_snapshot(call: ShellCall, thread: ThreadSettings, environ: Mapping[str, str]) -> str:
    """Return the file that stands in for this call's login shell, or "" if there is none."""
    if call.option != "-lc" or call.folder != thread.folder or not call.is_posix:
        return ""
    prefix = f"{codex.TABLE.config_folder(environ)}/shell_snapshots/{thread.id}"
    return max(glob(f"{escape(prefix)}.*sh"), default="")


def read_command_environment(
    call: ShellCall, snapshot: str, variables: Mapping[str, str], environ: Mapping[str, str]
) -> dict[str, str]:
    """Return the variables with which the call's line would run. Raises RefusedError.

    `environ` is the server's, and `variables` are those that Codex's settings add.
    """
    argv = [call.shell, call.option, _PRINT_ENVIRONMENT]
    if snapshot:
        assignments = (f"{name}={value}" for name, value in variables.items())
        start = shlex.join(("/usr/bin/env", *assignments, call.shell, "-c", _PRINT_ENVIRONMENT))
        argv = [call.shell, "-c", f". {shlex.quote(snapshot)}; exec {start}"]
    try:
        result = run_program(argv, _TIMEOUT_SECS, env={**environ, **variables}, cwd=call.folder)
    except OSError as error:
        raise RefusedError(f"its shell could not be tried: {error.strerror or error}") from error
    _, mark, output = os.fsdecode(result.stdout).partition(f"{_MARK}\n")
    if result.code or not mark:
        raise RefusedError("its shell did not show its variables")
    entries = (entry.partition("=") for entry in output.split("\0") if entry)
    return {name: value for name, _, value in entries}
