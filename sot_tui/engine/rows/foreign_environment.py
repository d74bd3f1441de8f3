"""Removes from an environment what was activated for another project: direnv, a venv, conda, npm's and git's variables.

People start agents for many projects from one terminal. Whatever belongs to the row's own project stays.
"""

from __future__ import annotations

import base64
import json
import os
import zlib
from typing import TYPE_CHECKING

from sot_tui.work import git

if TYPE_CHECKING:
    from collections.abc import Mapping

_PYTHONS = {
    "VIRTUAL_ENV": ("VIRTUAL_ENV_PROMPT", "_OLD_VIRTUAL_", "POETRY_ACTIVE", "PIPENV_ACTIVE", "PYENV_VERSION", "PS1"),
    "CONDA_PREFIX": ("CONDA_PREFIX_", "CONDA_DEFAULT_ENV", "CONDA_PROMPT_MODIFIER", "CONDA_SHLVL", "PIXI_PROJECT_"),
}
"""The variable that names an active environment, and the prefixes of those that come with it."""
_DIRENV = ("DIRENV_DIR", "DIRENV_FILE", "DIRENV_DIFF", "DIRENV_WATCHES")
_OF_ONE_COMMAND = (
    "npm_package_",
    "npm_lifecycle_",
    "npm_config_local_prefix",
    "INIT_CWD",
    "OLDPWD",
    "CLAUDE_PROJECT_DIR",
)


def removed(environ: Mapping[str, str], root: str) -> dict[str, str]:
    """Return the environment for the project at `root`."""
    kept = {
        name: value
        for name, value in environ.items()
        if name not in git.REPOSITORY_VARIABLES and not name.startswith(_OF_ONE_COMMAND)
    }
    loaded = kept.get("DIRENV_DIR", "").removeprefix("-")
    if loaded and not _inside(root, loaded) and not _inside(loaded, root):
        before = _before_direnv(kept)
        kept = _without(kept, loaded, _DIRENV) if before is None else before
    for variable, companions in _PYTHONS.items():
        folder = kept.get(variable, "")
        is_base = variable == "CONDA_PREFIX" and kept.get("CONDA_DEFAULT_ENV") == "base"
        if folder and not is_base and not _belongs(folder, root, kept.get("PWD", "")):
            kept = _without(kept, folder, companions)
            kept.pop(variable, None)
    for folder in kept.get("PATH", "").split(":"):
        if folder.endswith("/node_modules/.bin") and "/global/" not in folder:
            project = folder.removesuffix("node_modules/.bin")
            kept = kept if _inside(root, project) or _inside(project, root) else _without(kept, folder, ())
    return kept


def _belongs(python: str, root: str, cwd: str) -> bool:
    """Tell whether an environment is a project's. One in a central store goes with the folder the person is in."""
    is_central = os.path.dirname(python).endswith("envs") and "/.pixi/" not in python
    return _inside(cwd if is_central and not _inside(python, root) else python, root)


def _without(environ: Mapping[str, str], folder: str, prefixes: tuple[str, ...]) -> dict[str, str]:
    """Drop variables by prefix, and every path into a folder, unless that folder contains the whole home."""
    kept, too_wide = {}, _inside(environ.get("HOME", ""), folder)
    for name, value in environ.items():
        parts = [part for part in value.split(":") if too_wide or not f"{part}/".startswith(f"{folder.rstrip('/')}/")]
        if parts and not name.startswith(prefixes):
            kept[name] = ":".join(parts)
    return kept


def _before_direnv(environ: Mapping[str, str]) -> dict[str, str] | None:
    """Undo what direnv has recorded as its changes; None if the record cannot be read."""
    try:
        record = json.loads(zlib.decompress(base64.urlsafe_b64decode(environ["DIRENV_DIFF"])))
        previous, added = dict(record["p"] or {}), {*(record["n"] or ()), *_DIRENV}
    except (KeyError, TypeError, ValueError, zlib.error):
        return None
    kept = {name: value for name, value in environ.items() if name not in added}
    return kept | {name: value for name, value in previous.items() if isinstance(value, str) and name not in _DIRENV}


def _inside(path: str, folder: str) -> bool:
    return path.startswith("/") and f"{os.path.realpath(path)}/".startswith(f"{os.path.realpath(folder).rstrip('/')}/")
