"""The one rule for the environment in a worktree, shared by its agent, shell, set-up, check and teardown.

It is what the user's shell has in the main checkout. Whatever leads to another checkout of the repository leads to this
worktree instead, and nothing names an environment of the user's that an installer would write to.

The user's active Python environment is "borrowed" through an "overlay": a venv in the worktree's git folder that reads
the borrowed packages and takes any new installs.
"""

import os
import re
from collections.abc import Mapping
from itertools import takewhile

from sot_tui.agents import catalog
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
from sot_tui.git import project_environment, repos, runner, worktrees
from sot_tui.git.confinement import marks
from sot_tui.git.project_environment import find_checkout_above, holds_home
from sot_tui.git.shell import variables
from sot_tui.git.working_copy import build_folders, ports, python_environments
from sot_tui.git.working_copy.python_startup import sitecustomize
from sot_tui.git.worktrees import Repository

VENV_FOLDERS = (".venv", "venv")
_BORROWED_VARIABLE = "SOT_BORROWED_PYTHON"
"""Names the user's environment, so that a command in one worktree can lend it to another."""
WORKTREE_VARIABLES = (ports.VARIABLE, sitecustomize.CHECKOUTS_VARIABLE, _BORROWED_VARIABLE, "PYTHONPATH")
_OVERLAY_PREFIX = "sot-tui-python-"
_SOURCE_VARIABLES = frozenset({"GOWORK", "UV_PROJECT", "PERL5LIB", "RUBYLIB", "BUNDLE_GEMFILE"})
"""Variables that locate source code, besides those whose names end in PATH."""
_UV_ENVIRONMENT = "UV_PROJECT_ENVIRONMENT"
"""With an absolute path in it, checkouts overwrite and run each other's installs."""


class WorkingCopy(Record):
    """A linked or scratch worktree, and the checkouts whose code it must not run."""

    top: str
    git_folder: str
    others: tuple[str, ...]
    main: str = ""
    """The main checkout; empty if the repository is bare."""
    is_sandboxed: bool = False
    """It holds a sandboxed task's work, so nothing in it may run unconfined."""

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
        """Return a caller's environment for the project's commands. It runs the user's shell, so keep the result.

        Pass it to `shell.commands.prepare_command`. Raises OSError or RefusedError.
        """
        shell = self.read_shell(environ, self.top)
        notes = (*shell.notes, *variables.list_unmet_wishes(shell.environ, self.top, self.top))
        return self.adapt_environment(shell.environ) | ({variables.NOTES_VARIABLE: "\n".join(notes)} if notes else {})

    def read_shell(self, environ: Mapping[str, str], folder: str, program: str = "") -> variables.ShellVariables:
        """Return the variables that the user's shell would have in `folder` of this worktree.

        The shell is asked in the same folder of the main checkout, since direnv and mise trust folders by their path.
        The worktree itself is used if the user has allowed its `.envrc`. If it asks for other tool versions than the
        main checkout, their folders are put first on PATH.
        """
        root = self.main or self.top
        source = (self.main or self.top) + folder.removeprefix(self.top)
        has_envrc = any(os.path.exists(f"{place}/.envrc") for place in (folder, self.top))
        if has_envrc and variables.is_envrc_allowed(environ, folder):
            root = self.top
            source = folder
        is_related = sitecustomize.is_inside(environ.get("PWD", ""), self.top) or self._find_environment_to_borrow(
            environ
        )
        source = source if os.path.isdir(source) else root
        shell = variables.read_shell_variables(environ, source, "" if is_related else root, program)
        # A version manager such as mise can run what a folder's files tell it to.
        if not (shell.notes or self.is_sandboxed) and variables.ask_for_other_versions(folder, source):
            known = shell.environ["PATH"].split(":")
            own = variables.read_shell_variables(shell.environ, folder, "")
            _prepend(shell.environ, "PATH", *(entry for entry in own.environ["PATH"].split(":") if entry not in known))
        return shell

    def adapt_environment(self, environ: Mapping[str, str]) -> dict[str, str]:
        """Make an environment from `read_shell` run this worktree's code. Raises OSError or RefusedError."""
        redirected = {
            name: self._redirect_variable(environ, name)
            for name, value in environ.items()
            if not (name == _UV_ENVIRONMENT and value.startswith("/"))
        }
        result = project_environment.strip_other_project_variables(redirected | {"PWD": "/"}, self.top)
        result |= {"PWD": self.top, ports.VARIABLE: str(ports.reserve_ports(self.top))}
        borrowed = self._find_environment_to_borrow(environ)
        if borrowed:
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
        if runner.read_git(self.top, "ls-files", "--", "*.py", "*pyproject.toml", "*requirements.txt"):
            result[sitecustomize.CHECKOUTS_VARIABLE] = "\n".join((self.top, *self.others))
            _prepend(result, "PYTHONPATH", python_environments.STARTUP_FOLDER)
            _prepend(result, "PATH", *(f"{self.top}/{name}/bin" for name in VENV_FOLDERS))
        return build_folders.isolate_builds(self.top, result)

    def _redirect_variable(self, environ: Mapping[str, str], name: str) -> str:
        """Return a variable's value, with other checkouts' paths replaced if it locates code or direnv set it."""
        value = environ[name]
        if name.endswith("PATH") or name in _SOURCE_VARIABLES:
            return self._redirect_search_path(value)
        if name == "DIRENV_DIR":  # or its variables would count as another project's
            return f"-{self._redirect_search_path(value.removeprefix('-'))}"
        own = self._replace_other_checkouts(value)
        if own == value or not project_environment.is_set_by(environ, name):
            return value
        # direnv ran in the main checkout, so each `$PWD` in its file named that folder. Left so, `$PWD/dev.db` would
        # let the agent write to the user's data. Only an account and an installed environment are shared on purpose.
        is_account = any(name == table.folder_variable for table in catalog.BUILT_IN.values())
        borrowed = self._find_environment_to_borrow(environ)
        is_installed = bool(borrowed) and f"{borrowed}/" in f"{value}/" and not os.path.exists(own)
        return value if is_account or is_installed else own

    def _replace_other_checkouts(self, text: str) -> str:
        """Put this worktree's path in place of any other checkout's, also inside a URL or a list."""
        # One checkout can lie inside another, so the longest path is tried first.
        folders = sorted({self.top, *self.others}, key=len, reverse=True)
        pattern = rf"(?<![\w.-])(?:{'|'.join(map(re.escape, folders))})(?![\w.-])"
        return re.sub(pattern, lambda _: self.top, text)

    def _redirect_search_path(self, value: str) -> str:
        """Point a search path's entries at this worktree instead of other checkouts, and drop any earlier overlay."""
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


def describe_working_copy(repo: Repository, top: str, git_folder: str) -> WorkingCopy:
    checkouts = (os.path.realpath(tree.path) for tree in (repo.main, *repo.linked) if not tree.bare)
    others = tuple(path for path in checkouts if path != top and not holds_home(path))
    return WorkingCopy(top, git_folder, others, "" if repo.main.bare else os.path.realpath(repo.main.path))


def find_working_copy(folder: str) -> WorkingCopy | None:
    """Return the linked worktree that contains a folder, or None. Raises RefusedError if git fails there."""
    top = find_checkout_above(folder)
    git_folder = worktrees.read_gitdir_from_dot_git_file(top) if top else ""
    if not git_folder or not os.path.exists(f"{git_folder}/commondir"):
        return None
    return describe_working_copy(repos.find_repository(top), top, git_folder).replace(is_sandboxed=marks.is_marked(top))
