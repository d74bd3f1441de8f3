"""Removes environment variables that belong to another project: direnv, virtualenv, conda, npm, git and exports.

Users start agents for many projects from one terminal, so an agent could inherit the wrong project's variables. They
are kept if the agent starts in the project that they belong to.
"""

import base64
import json
import os
import re
import zlib
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.git import repos
from sot_tui.git.runner import REPOSITORY_VARIABLES
from sot_tui.git.shell.running import COMMANDS_VARIABLE, EXPORTS_VARIABLE, NEW_VARIABLE

_PYTHON_ENV_VARIABLES = {
    "VIRTUAL_ENV": ("VIRTUAL_ENV_PROMPT", "_OLD_VIRTUAL_", "POETRY_ACTIVE", "PIPENV_ACTIVE", "PYENV_VERSION", "PS1"),
    "CONDA_PREFIX": ("CONDA_PREFIX_", "CONDA_DEFAULT_ENV", "CONDA_PROMPT_MODIFIER", "CONDA_SHLVL", "PIXI_PROJECT_"),
}
"""For each variable that marks an active Python environment, the prefixes of its related variables."""
_DIRENV = ("DIRENV_DIR", "DIRENV_FILE", "DIRENV_DIFF", "DIRENV_WATCHES")
_PER_COMMAND_PREFIXES = (
    "npm_package_",
    "npm_lifecycle_",
    "npm_config_local_prefix",
    "INIT_CWD",
    "OLDPWD",
    "CLAUDE_PROJECT_DIR",
)


def strip_other_project_variables(environ: Mapping[str, str], root: str) -> dict[str, str]:
    """Return a copy of the environment without the variables of projects other than the one at `root`."""
    cleaned = {
        name: value
        for name, value in environ.items()
        if name not in REPOSITORY_VARIABLES and not name.startswith(_PER_COMMAND_PREFIXES)
    }
    loaded = cleaned.get("DIRENV_DIR", "").removeprefix("-")
    if loaded and not _is_inside_folder(root, loaded) and not _is_inside_folder(loaded, root):
        before = _revert_direnv(cleaned)
        cleaned = _remove_env_vars_and_folder_paths(cleaned, loaded, _DIRENV) if before is None else before
    for variable, companions in _PYTHON_ENV_VARIABLES.items():
        folder = cleaned.get(variable, "")
        is_base = variable == "CONDA_PREFIX" and cleaned.get("CONDA_DEFAULT_ENV") == "base"
        if folder and not is_base and not _is_project_python_env(folder, root, cleaned.get("PWD", "")):
            cleaned = _remove_env_vars_and_folder_paths(cleaned, folder, companions)
            cleaned.pop(variable, None)
    exports = list_exports_of_other_project(environ, root)
    if exports:  # a shell in this project sets those of its start-up files again
        cleaned = {name: cleaned[name] for name in cleaned.keys() - exports} | {EXPORTS_VARIABLE: "", NEW_VARIABLE: "1"}
    # Once the shell has been asked, a `node_modules/.bin` on PATH is from its start-up files.
    if COMMANDS_VARIABLE in cleaned:
        return cleaned
    for folder in cleaned.get("PATH", "").split(":"):
        if folder.endswith("/node_modules/.bin") and "/global/" not in folder:
            project = folder.removesuffix("node_modules/.bin")
            if not _is_inside_folder(root, project) and not _is_inside_folder(project, root):
                cleaned = _remove_env_vars_and_folder_paths(cleaned, folder, ())
    return cleaned


def list_exports_of_other_project(environ: Mapping[str, str], root: str) -> list[str]:
    """Return what the user's shell has exported, if that shell is in another project than the one at `root`."""
    names = environ.get(EXPORTS_VARIABLE, "").split()
    cwd = environ.get("PWD", "/")
    if not names or not find_checkout_above(cwd) or is_same_project(cwd, root):
        return []
    return [name for name in names if name in environ]


def is_same_project(cwd: str, root: str) -> bool:
    """Return whether a shell in `cwd` is in the project at `root`, or in another checkout of its repository."""
    if not cwd.startswith("/"):
        return False
    own = find_checkout_above(cwd)
    other = find_checkout_above(root)
    if not (own and other):
        return not own and _is_inside_folder(cwd, root)
    try:
        return own == other or repos.find_common_git_folder(own) == repos.find_common_git_folder(other)
    except SotError:
        return False


def _is_project_python_env(python: str, root: str, cwd: str) -> bool:
    """Return whether the Python environment at the path `python` belongs to the project at `root`.

    Normally it must be inside `root`. An environment in a shared folder, such as conda's `envs`, or outside
    every checkout, counts as the project's if `cwd` is inside `root`.
    """
    is_central = os.path.dirname(python).endswith("envs") and "/.pixi/" not in python
    if os.path.isdir(python) and not find_checkout_above(python):
        is_central = True
    return _is_inside_folder(cwd if is_central and not _is_inside_folder(python, root) else python, root)


def _remove_env_vars_and_folder_paths(
    environ: Mapping[str, str], folder: str, prefixes: tuple[str, ...]
) -> dict[str, str]:
    """Return a copy of `environ` without the variables whose names start with one of `prefixes`.

    Paths inside `folder` are also removed from the remaining values, such as PATH, unless `folder` contains the home
    directory.
    """
    cleaned = {}
    too_wide = _is_inside_folder(environ.get("HOME", ""), folder)
    for name, value in environ.items():
        parts = [part for part in value.split(":") if too_wide or not f"{part}/".startswith(f"{folder.rstrip('/')}/")]
        if parts and not name.startswith(prefixes):
            cleaned[name] = ":".join(parts)
    return cleaned


def _revert_direnv(environ: Mapping[str, str]) -> dict[str, str] | None:
    """Revert the changes recorded in DIRENV_DIFF. Return None if it cannot be decoded."""
    try:
        record = json.loads(zlib.decompress(base64.urlsafe_b64decode(environ["DIRENV_DIFF"])))
        previous = dict(record["p"] or {})
        added = {*(record["n"] or ()), *_DIRENV}
    except KeyError, TypeError, ValueError, zlib.error:
        return None
    cleaned = {name: value for name, value in environ.items() if name not in added}
    return cleaned | {name: value for name, value in previous.items() if isinstance(value, str) and name not in _DIRENV}


def is_set_by(environ: Mapping[str, str], name: str, *records: str) -> bool:
    """Return whether direnv or mise gave a variable its value, according to the records that they keep."""
    for record in records or ("DIRENV_DIFF", "__MISE_DIFF"):
        with suppress(KeyError, ValueError, zlib.error):
            # One is JSON and the other MessagePack. In both, a value follows its name within three bytes.
            pattern = b"%s.{1,3}%s" % (re.escape(os.fsencode(name)), re.escape(os.fsencode(environ[name])))
            if re.search(pattern, zlib.decompress(base64.urlsafe_b64decode(f"{environ[record]}==")), re.DOTALL):
                return True
    return False


def _is_inside_folder(path: str, folder: str) -> bool:
    return path.startswith("/") and paths.is_inside(os.path.realpath(path), os.path.realpath(folder))


def holds_home(folder: str) -> bool:
    """Return whether a folder contains the home folder.

    A repository there holds dotfiles and all the user's tools, which are not a project's source code.
    """
    return folder == "/" or _is_inside_folder(paths.home_folder(os.environ), folder)


def find_checkout_above(path: str) -> str:
    """Return the top of the checkout that contains a path, or "". A repository that holds the home does not count."""
    path = os.path.realpath(path)
    while not holds_home(path):
        if os.path.lexists(f"{path}/.git"):
            # pyenv is installed as a git clone, but is no project.
            return "" if os.path.basename(path) == ".pyenv" else path
        path = os.path.dirname(path)
    return ""
