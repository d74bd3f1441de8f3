"""Recognizes the one command that an agent may run without asking: reading its own mail."""

from __future__ import annotations

import os

from sot_tui.base import paths, program
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

SCRIPT = "comm-poll.sh"
BY_NAME = (f"{program.NAME} poll", SCRIPT)


def by_path(environ: Mapping[str, str]) -> str:
    """Return the command in a form that does not depend on PATH."""
    return f"{program.shell_word(program.lasting_path(environ))} poll"


def is_poll(line: str, environ: Mapping[str, str]) -> bool:
    """Tell whether a command line is the poll and nothing else."""
    line = line.strip(" \n")
    return line in BY_NAME or (line.endswith(" poll") and line == by_path(environ))


def safe_spellings(environ: Mapping[str, str], workspace: str) -> list[str]:
    """Return the spellings that run this program even if the agent puts files into its workspace or a temp folder.

    For agents that cannot be made to run `by_path` instead.
    """
    writable = [os.path.realpath(folder) for folder in (workspace, "/tmp", environ.get("TMPDIR") or "/tmp")]  # noqa: S108
    own = program.lasting_path(environ)
    if _is_writable(own, writable):
        return []
    spellings = [by_path(environ)]
    found = _find(program.NAME, environ, writable)
    if found and os.path.realpath(found) == os.path.realpath(own):
        spellings.append(BY_NAME[0])
        ours = f"{paths.own_state(environ)}/bin/{SCRIPT}"
        if not environ.get(program.NAMED_BY) and _find(SCRIPT, environ, writable) == ours:
            spellings.append(SCRIPT)
    return spellings


def _find(name: str, environ: Mapping[str, str], writable: list[str]) -> str:
    """Search PATH, and give up at the first folder that the agent can write to."""
    for folder in environ.get("PATH", "").split(os.pathsep):
        if _is_writable(f"{folder or '.'}/{name}", writable):
            break
        if found := program.on_path(name, {"PATH": folder}):
            return found
    return ""


def _is_writable(path: str, writable: list[str]) -> bool:
    forms = (os.path.normpath(path), os.path.realpath(os.path.dirname(path)), os.path.realpath(path))
    return not path.startswith("/") or any(
        f"{form}/".startswith(folder.rstrip("/") + "/") for form in forms for folder in writable
    )
