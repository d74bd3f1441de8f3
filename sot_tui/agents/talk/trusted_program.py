"""Decides which names of `sot-tui` are sure to run this program, whatever an agent writes to its folders.

A command that is approved without a question may run outside the agent's sandbox. The agent could replace it through a
folder on PATH, or load its own code into it through a variable such as PYTHONPATH. The *launcher* is proof against
both: it is a script in our state folder that starts this installation with Python's variables switched off.
"""

import os
import sys
from collections.abc import Iterable, Mapping, Sequence

from sot_tui.base import paths, program
from sot_tui.base.records import Record

ISOLATED_PYTHON = (sys.executable, "-E", "-P")
"""Starts our Python so that neither its variables nor the current folder can add code.

`-I` would also hide an installation that was made with `pip install --user`.
"""

_PYTHON_VARIABLES = (*program.PYTHON_VARIABLES, "PYTHONPLATLIBDIR", "PYTHONEXECUTABLE")
"""They name folders from which Python loads code. The launcher ignores them."""
_LOADER_VARIABLES = (
    *("LD_PRELOAD", "LD_LIBRARY_PATH", "LD_AUDIT", "DYLD_INSERT_LIBRARIES", "DYLD_LIBRARY_PATH"),
    *("BASH_ENV", "ZDOTDIR", "PYTHONUSERBASE"),
)
"""They load code into the shell, or into Python even behind the launcher."""
_PACKAGE_FOLDER = os.path.dirname(os.path.dirname(os.path.abspath(program.__file__)))


class WritableFolders(Record):
    """The folders in which an agent can write without asking, with their links resolved."""

    own: tuple[str, ...]
    temporary: tuple[str, ...] = ()

    def holds(self, path: str) -> bool:
        """Return whether the agent could replace what is at a path. A relative path may lead anywhere."""
        if not path.startswith("/"):
            return True
        forms = (os.path.normpath(path), os.path.realpath(os.path.dirname(path)), os.path.realpath(path))
        prefixes = tuple(folder.rstrip("/") + "/" for folder in (*self.own, *self.temporary))
        return any(f"{form}/".startswith(prefixes) for form in forms)

    def without_temporary(self) -> WritableFolders:
        return WritableFolders(self.own)


def find_writable_folders(environ: Mapping[str, str], *own: str) -> WritableFolders:
    temporary = ("/tmp", environ.get("TMPDIR") or "/tmp")  # noqa: S108
    return WritableFolders(tuple(map(os.path.realpath, own)), tuple(map(os.path.realpath, temporary)))


def get_launcher_folder(environ: Mapping[str, str]) -> str:
    """Return the folder of the launcher. It goes first on an agent's PATH, so that no project's tool can hide it."""
    return f"{paths.tui_state_folder(environ)}/agent-setup/bin"


def get_launcher_path(environ: Mapping[str, str]) -> str:
    return f"{get_launcher_folder(environ)}/{program.NAME}"


def build_launcher_script(*arguments: str) -> bytes:
    """Return a script that runs this installation with `arguments`, followed by the script's own."""
    command = " ".join(map(program.shell_quote, (*ISOLATED_PYTHON, "-m", "sot_tui", *arguments)))
    return os.fsencode(f'#!/bin/sh\nexec {command} "$@"\n')


def list_own_programs(environ: Mapping[str, str]) -> list[str]:
    """Return every name under which an agent may mean this program, trusted or not."""
    return [program.NAME, program.stable_executable_path(environ), get_launcher_path(environ)]


def list_trusted_programs(environ: Mapping[str, str], writable: WritableFolders) -> list[str]:
    """Return those of `list_own_programs` that are sure to run only our code. `environ` is the command's."""
    if explain_why_nothing_is_trusted(environ, writable):
        return []
    trusted = []
    own_path = program.stable_executable_path(environ)
    if not find_variable_that_loads_code(environ, writable, _PYTHON_VARIABLES):
        trusted.append(own_path)
    launcher = get_launcher_path(environ)
    if not writable.holds(launcher):
        trusted.append(launcher)
    by_name = find_on_trusted_path(program.NAME, environ, writable)
    if by_name and os.path.realpath(by_name) in map(os.path.realpath, trusted):
        trusted.insert(0, program.NAME)
    return trusted


def explain_why_nothing_is_trusted(environ: Mapping[str, str], writable: WritableFolders) -> str:
    """Return how the agent could get its own code into any command of ours, or "" if it cannot."""
    installation = (program.stable_executable_path(environ), sys.executable, _PACKAGE_FOLDER)
    if any(map(writable.holds, installation)):
        return "sot-tui is installed in a folder to which you can write"
    # The shell's start-up files are there. A whole home below /tmp is a trial, and not somebody's account.
    if writable.without_temporary().holds(paths.home_folder(environ)):
        return "you can write to your user's home folder"
    variable = find_variable_that_loads_code(environ, writable, _LOADER_VARIABLES)
    return f"{variable} names a folder to which you can write" if variable else ""


def find_variable_that_loads_code(
    environ: Mapping[str, str], writable: WritableFolders, names: Sequence[str] = _PYTHON_VARIABLES
) -> str:
    """Return the first of these variables that names a writable path. An empty entry means the current folder."""
    for name in names:
        value = environ.get(name)
        if value == "" and name in program.PYTHON_VARIABLES:  # this is a hook, and the agent's own value is unknown
            return name
        if value and any(map(writable.holds, value.split(os.pathsep))):
            return name
    return ""


def find_on_trusted_path(name: str, environ: Mapping[str, str], writable: WritableFolders) -> str:
    """Search PATH for a program. Return "" if a folder in which the agent could put another one comes first."""
    launcher_folder = get_launcher_folder(environ)
    for folder in _split_path(environ):
        if writable.holds(f"{folder or '.'}/{name}"):
            break
        # An agent's command line is planned before the launcher is written.
        if folder == launcher_folder:
            return f"{folder}/{name}"
        if executable := program.find_on_path(name, {"PATH": folder}):
            return executable
    return ""


def build_trusted_path(environ: Mapping[str, str], writable: WritableFolders) -> str:
    """Return PATH without the folders that the agent can write to."""
    return os.pathsep.join(folder for folder in _split_path(environ) if not writable.holds(folder)) or os.defpath


def _split_path(environ: Mapping[str, str]) -> Iterable[str]:
    return environ.get("PATH", "").split(os.pathsep)
