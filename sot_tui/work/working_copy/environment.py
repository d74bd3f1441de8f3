"""The one rule for the environment in a worktree, shared by its agent, shell, set-up, check and teardown.

It is the user's environment, in which whatever leads to another checkout of the repository leads to this worktree
instead, and nothing names an environment of the user's that an installer would write to.
"""

from __future__ import annotations

import os
from itertools import takewhile

from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import short_hash
from sot_tui.work import git, project_environment, worktrees
from sot_tui.work.project_environment import find_checkout_above, holds_home
from sot_tui.work.working_copy import ports, python_environments
from sot_tui.work.working_copy.python_startup import sitecustomize

if TYPE_CHECKING:
    from collections.abc import Mapping

VENV_FOLDERS = (".venv", "venv")
_BORROWED_VARIABLE = "SOT_BORROWED_PYTHON"
"""Names the user's environment, so that a command in one worktree can lend it to another."""
WORKTREE_VARIABLES = (ports.VARIABLE, sitecustomize.CHECKOUTS_VARIABLE, _BORROWED_VARIABLE, "PYTHONPATH")
_OVERLAY_PREFIX = "sot-tui-python-"
_SOURCE_VARIABLES = frozenset({"GOWORK", "UV_PROJECT", "PERL5LIB", "RUBYLIB", "BUNDLE_GEMFILE"})
"""Variables that locate source code, besides those whose names end in PATH."""
_OUTPUT_VARIABLES = frozenset({"UV_PROJECT_ENVIRONMENT", "CARGO_TARGET_DIR", "CARGO_BUILD_TARGET_DIR"})
"""With an absolute path in one of these, checkouts overwrite and run each other's builds."""


class WorkingCopy(NamedTuple):
    """A linked or scratch worktree, and the checkouts whose code it must not run."""

    top: str
    git_folder: str
    others: tuple[str, ...]

    def find_other_checkout(self, path: str) -> str:
        """Return the other checkout that an absolute path leads into, or ""."""
        if not path.startswith("/"):
            return ""
        return sitecustomize.find_other_checkout(os.path.realpath(path), self.top, self.others)

    def has_foreign_install(self, environment: str) -> bool:
        """Return whether a Python environment has a package that was installed from another checkout."""
        sites = python_environments.list_site_folders(environment)
        return any(sitecustomize.has_install_from(site, self.top, self.others) for site in sites)

    def build_environment(self, environ: Mapping[str, str]) -> dict[str, str]:
        """Return the environment for a command in this worktree. Raises OSError or RefusedError."""
        redirected = {
            name: self._redirect_search_path(value) if name.endswith("PATH") or name in _SOURCE_VARIABLES else value
            for name, value in environ.items()
            if not (name in _OUTPUT_VARIABLES and value.startswith("/"))
        }
        result = project_environment.strip_other_project_variables(redirected | {"PWD": "/"}, self.top)
        result |= {"PWD": self.top, ports.VARIABLE: str(ports.reserve_ports(self.top))}
        if borrowed := self._find_environment_to_borrow(environ):
            result |= {  # such as LD_LIBRARY_PATH or GDAL_DATA, which its packages need
                name: value
                for name, value in redirected.items()
                if f"{borrowed}/" in value and name != "PATH" and not name.startswith(("UV_", "PIP_", "CONDA_"))
            }
            overlay = f"{self.git_folder}/{_OVERLAY_PREFIX}{short_hash(borrowed)}"
            if python_environments.create_overlay(borrowed, overlay):
                result[_BORROWED_VARIABLE] = borrowed
                _prepend(result, "PATH", f"{overlay}/bin")
            elif not os.path.lexists(f"{borrowed}/bin/python"):  # a conda environment of other tools
                _prepend(result, "PATH", f"{borrowed}/bin")
        if git.read_output(self.top, "ls-files", "--", "*.py", "*pyproject.toml", "*requirements.txt"):
            result[sitecustomize.CHECKOUTS_VARIABLE] = "\n".join((self.top, *self.others))
            _prepend(result, "PYTHONPATH", python_environments.STARTUP_FOLDER)
            _prepend(result, "PATH", *(f"{self.top}/{name}/bin" for name in VENV_FOLDERS))
        return result

    def _redirect_search_path(self, value: str) -> str:
        entries = []
        for entry in value.split(":"):
            if f"/{_OVERLAY_PREFIX}" not in entry:
                other = self.find_other_checkout(entry)
                entries.append(self.top + os.path.realpath(entry).removeprefix(other) if other else entry)
        return ":".join(entries)

    def _find_environment_to_borrow(self, environ: Mapping[str, str]) -> str:
        """Return the user's active Python environment, unless it is another project's or this worktree's own."""
        conda = "" if environ.get("CONDA_DEFAULT_ENV") == "base" else environ.get("CONDA_PREFIX")
        active = environ.get("VIRTUAL_ENV") or conda or environ.get(_BORROWED_VARIABLE, "")
        if not python_environments.is_python_environment(active) or sitecustomize.is_inside(active, self.top):
            return ""
        owner = find_checkout_above(active) or find_checkout_above(environ.get("PWD", "/"))
        return active if owner in {"", self.top, *self.others} or self.has_foreign_install(active) else ""


def count_own_path_entries(environ: Mapping[str, str]) -> int:
    """Count the folders at the start of PATH that are a worktree's own, given the environment built for it."""
    folders = environ.get("PATH", "").split(":")
    own = takewhile(
        lambda path: f"/{_OVERLAY_PREFIX}" in path or sitecustomize.is_inside(path, environ["PWD"]), folders
    )
    return len(list(own))


def _prepend(environ: dict[str, str], name: str, *folders: str) -> None:
    current = environ.get(name, os.defpath if name == "PATH" else "")
    environ[name] = ":".join(dict.fromkeys((*folders, *(current.split(":") if current else ()))))


def describe_working_copy(repo: git.Repository, top: str, git_folder: str) -> WorkingCopy:
    checkouts = (os.path.realpath(tree.path) for tree in (repo.main, *repo.linked) if not tree.bare)
    return WorkingCopy(top, git_folder, tuple(path for path in checkouts if path != top and not holds_home(path)))


def find_working_copy(folder: str) -> WorkingCopy | None:
    """Return the linked worktree that contains a folder, or None. Raises RefusedError if git fails there."""
    top = find_checkout_above(folder)
    git_folder = top and worktrees.read_gitdir_from_dot_git_file(top)
    if not git_folder or not os.path.exists(f"{git_folder}/commondir"):
        return None
    return describe_working_copy(git.find_repository(top), top, git_folder)
