"""Finds the `sot-tui` executable, and the command that runs it in the user's shell.

Every command that we suggest must work exactly as shown. This module changes nothing: putting the executable on PATH is
up to the user.
"""

import os
import sys
from collections.abc import Mapping
lazy import sysconfig
lazy from shlex import quote

from sot_tui.base.errors import RefusedError

NAME = "sot-tui"
BIN_VARIABLE = "SOT_TUI_BIN"
"""The environment variable that overrides which executable the scripts in the comm home's `bin/` run."""
NO_PROGRAMS_VARIABLE = "SOT_TUI_NO_PROGRAMS"
"""The environment variable that forbids a verb to start other programs."""
PYTHON_VARIABLES = ("PYTHONPATH", "PYTHONHOME", "PYTHONPYCACHEPREFIX")
"""They name folders from which Python loads code, some of it before our first line runs."""
CLEAR_PYTHON_VARIABLES = "export " + " ".join(f"{name}=" for name in PYTHON_VARIABLES)
"""The shell command that precedes sot-tui wherever it runs unasked, and so outside an agent's sandbox.

The installer writes the executable's first line, so we cannot give Python the option `-E` there.
"""
USER_BIN_FOLDER = ".local/bin"
"""The folder for the user's own commands, relative to HOME."""
INSTALL_ADVICE = "install sot-tui in an environment of its own with `pipx install` or `uv tool install`"
"""The advice to show if the Python environment is shared or temporary."""


def install_folder() -> str:
    """Return the folder into which the installer put `sot-tui` and `sotd`."""
    python_folder = os.path.dirname(os.path.abspath(sys.executable))
    candidates = [python_folder]
    if sys.prefix == sys.base_prefix:  # outside a virtual environment, scripts may be installed elsewhere
        user_scripts = sysconfig.get_path("scripts", sysconfig.get_preferred_scheme("user"))
        candidates = [sysconfig.get_path("scripts"), python_folder]
        if __file__.startswith(f"{sys.prefix}/"):
            candidates.append(user_scripts)
        else:  # this package is not in Python's own folders, as after `pip install --user`
            candidates.insert(0, user_scripts)
    if os.path.basename(sys.argv[0]) in {NAME, "sotd"}:
        invoked_folder = os.path.dirname(os.path.realpath(sys.argv[0]))
        candidates.insert(0, python_folder if os.path.realpath(python_folder) == invoked_folder else invoked_folder)
    return next((candidate for candidate in candidates if os.path.isfile(f"{candidate}/sotd")), python_folder)


def executable_path() -> str:
    """Return the path of the running `sot-tui`. In the daemon or under `python -m`, return the installed one."""
    return os.path.abspath(sys.argv[0]) if os.path.basename(sys.argv[0]) == NAME else f"{install_folder()}/{NAME}"


def get_own_command_name_or_path(environ: Mapping[str, str]) -> str:
    """Return `sot-tui` if PATH resolves that name to this executable, otherwise the shell-quoted path."""
    executable = executable_path()
    path = find_on_path(NAME, environ)
    return NAME if path and os.path.realpath(path) == os.path.realpath(executable) else shell_quote(executable)


def stable_executable_path(environ: Mapping[str, str]) -> str:
    """Return the executable path to write into agents' settings, preferring a symlink that survives upgrades.

    The link in `~/.local/bin` comes first, so that the result does not depend on the active virtual environment.
    """
    executable = executable_path()
    real = os.path.realpath(executable)
    for path in (f"{environ.get('HOME', '')}/{USER_BIN_FOLDER}/{NAME}", find_on_path(NAME, environ), executable):
        if (
            path.startswith("/")
            and os.path.realpath(path) == real
            and not _find_cache_folder_containing_path(path, environ)
        ):
            return path
    return real


def format_temporary_install_warning(environ: Mapping[str, str]) -> str:
    """Return a warning if this executable runs from a cache, as with `uvx` and `pipx run`; otherwise empty."""
    cache = _find_cache_folder_containing_path(os.path.realpath(executable_path()), environ)
    return f"this copy runs from the cache {cache}, which can be emptied at any time" if cache else ""


def require_permanent_install(environ: Mapping[str, str]) -> None:
    """Raise RefusedError if sot-tui runs from a temporary cache, as it does under `uvx` or `pipx run`.

    Such a path may disappear, so it must not be written to settings files.
    """
    if reason := format_temporary_install_warning(environ):
        raise RefusedError(f"{reason}, so nothing was written; first {INSTALL_ADVICE}")


def _find_cache_folder_containing_path(path: str, environ: Mapping[str, str]) -> str:
    home = environ.get("HOME", "")
    candidates = (
        environ.get("XDG_CACHE_HOME"),
        environ.get("UV_CACHE_DIR"),
        f"{home}/.cache",
        f"{home}/Library/Caches",
    )
    caches = {os.path.realpath(candidate) for candidate in candidates if candidate}
    parent = os.path.realpath(os.path.dirname(path))
    while parent != "/":
        # uv and virtualenv also tag every environment, only to keep it out of backups.
        if parent in caches or (
            os.path.exists(f"{parent}/CACHEDIR.TAG") and not os.path.exists(f"{parent}/pyvenv.cfg")
        ):
            return parent
        parent = os.path.dirname(parent)
    return ""


def qualify_program_path_in_command(command: str, environ: Mapping[str, str]) -> str:
    """Return a `sot-tui` or `sotd` command line, with the program's full path if its bare name would not work."""
    name, space, arguments = command.partition(" ")
    if name == "sotd" and not find_on_path(name, environ):
        return f"{shell_quote(f'{install_folder()}/{name}')}{space}{arguments}"
    return f"{get_own_command_name_or_path(environ)}{space}{arguments}" if name == NAME else command


def find_on_path(name: str, environ: Mapping[str, str]) -> str:
    """Find an executable on PATH, like `which`; empty if not found. A name with a slash is used as a path."""
    if "/" in name:
        candidates = [name]
    else:
        folders = environ.get("PATH", os.defpath).split(os.pathsep)
        candidates = [os.path.join(folder, name) for folder in folders if folder]
    for path in candidates:
        if os.path.isfile(path) and os.access(path, os.X_OK):
            return path
    return ""


def find_executable_for_scripts(environ: Mapping[str, str]) -> tuple[str, str]:
    """Return how the messaging shell scripts would run sot-tui, as (command name, path of its executable).

    The path is "" if the command is not found.
    """
    name = environ.get(BIN_VARIABLE, "") or NAME
    return name, find_on_path(name, environ)


def build_add_to_path_command(environ: Mapping[str, str]) -> str:
    """Return a shell command that puts this executable on PATH."""
    links = os.path.join(environ.get("HOME", ""), USER_BIN_FOLDER)
    export = f'export PATH="$HOME/{USER_BIN_FOLDER}:$PATH"'
    if os.path.realpath(f"{links}/{NAME}") == os.path.realpath(executable_path()):
        return export
    line = f"mkdir -p ~/{USER_BIN_FOLDER} && ln -s {shell_quote(executable_path())} ~/{USER_BIN_FOLDER}/"
    is_on_path = links in environ.get("PATH", os.defpath).split(os.pathsep)
    return line if is_on_path else f"{line} && {export}"


def shell_quote(text: str) -> str:
    return quote(text)
