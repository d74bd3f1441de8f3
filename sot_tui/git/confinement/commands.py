"""Runs the project's commands in one checkout of a sandboxed task's files, confined to it and to their own caches."""

import os
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from glob import escape, glob

from sot_tui.agents.denied_paths import list_denied_paths
from sot_tui.agents.sandboxes import caches
from sot_tui.base.errors import RefusedError
from sot_tui.base.paths import is_inside
from sot_tui.git import repos, side_folders
from sot_tui.git.confinement.access import CANNOT_CONFINE, START_ATTEMPTS, Access, GitFolder
from sot_tui.git.working_copy import disposable
lazy from sot_tui.git.confinement.system import SystemConfinement
lazy from sot_tui.git.working_copy.environment import WorkingCopy

type Runner = Callable[[tuple[str, ...], dict[str, str]], int]
"""Runs a command line with an environment, and returns the exit code."""

_RECORD_START = ': > "$TMPDIR/.started" && exec "$@"'
_LOADER_PREFIXES = ("LD_", "DYLD_", "GCONV_")
"""These variables can name a task's libraries, which the confining program itself must not load."""
_INSTALLERS_FILES = ("config", "hooks")
"""What the installers of git hooks write to in the shared git folder."""


class CommandRights:
    """Runs commands with the user's own rights."""

    def run(self, argv: Sequence[str], environ: Mapping[str, str], runner: Runner, *, is_setup: bool) -> int:
        """Run a command through `runner`, and return its exit code. Raises RefusedError or OSError."""
        del is_setup
        return runner(tuple(argv), dict(environ))


class Confinement(CommandRights):
    """Confines commands to the checkout `copy`. Their caches are in the side folder `side`. Run one at a time."""

    def __init__(self, copy: WorkingCopy, common: str, side: str) -> None:
        self._copy = copy
        self._common = common
        self._cache = f"{side}/tools"
        self._staging = f"{side}/confined"

    @cached_property
    def _system(self) -> SystemConfinement:
        folders = os.environ.get("PATH", os.defpath).split(":")
        trusted = (path for path in folders if os.path.isabs(path) and not self._can_write(os.path.realpath(path)))
        return SystemConfinement({**os.environ, "PATH": ":".join(trusted)})

    def run(self, argv: Sequence[str], environ: Mapping[str, str], runner: Runner, *, is_setup: bool) -> int:
        """Only a set-up has the network, and fills the caches with downloads."""
        variables = {**environ, **caches.point_tools_at(self._cache)}
        if is_setup:
            caches.prepare_for_downloads(self._cache, environ)
        else:
            variables |= caches.OFFLINE_VARIABLES
            caches.lend_downloads(self._cache, environ)
        try:
            return self._start(argv, variables, runner, has_network=is_setup)
        finally:
            side_folders.delete_path(self._staging)
            if is_setup:
                caches.lend_downloads(self._cache, environ)  # for the agent that starts next

    def _start(self, argv: Sequence[str], environ: dict[str, str], runner: Runner, *, has_network: bool) -> int:
        outer = {name: value for name, value in environ.items() if not name.startswith(_LOADER_PREFIXES)}
        loader_settings = [f"{name}={environ[name]}" for name in environ.keys() - outer.keys()]
        command = ("/bin/sh", "-c", _RECORD_START, "sh", "/usr/bin/env", *loader_settings, *argv)
        for _ in range(START_ATTEMPTS):
            side_folders.delete_path(self._staging)
            access = self._describe_access(environ).replace(has_network=has_network)
            code = runner((*self._system.build_prefix(access, environ), *command), outer)
            if code <= 0 or os.path.lexists(f"{access.temporary}/.started"):
                return code
        raise RefusedError(f"{CANNOT_CONFINE}: {self._system.program} failed")

    def _describe_access(self, environ: Mapping[str, str]) -> Access:
        copy = self._copy
        kept = self._list_writable_git_folders()
        own_names = (name for name in os.listdir(copy.git_folder) if f"{copy.git_folder}/{name}" not in kept)
        git_folders = [GitFolder(copy.git_folder, tuple(own_names))]
        if is_inside(copy.git_folder, self._common):
            git_folders.append(GitFolder(self._common, _INSTALLERS_FILES))
        return Access(
            writable=(copy.top, self._cache, *kept),
            staging=self._staging,
            read_only=(f"{copy.top}/.git", self._common),
            hidden=tuple(self._list_denied_paths(environ)),
            git_folders=tuple(git_folders),
        )

    def _list_writable_git_folders(self) -> list[str]:
        """List what a set-up installs into the git folders: Python packages, submodules and large files."""
        own = self._copy.git_folder
        if os.path.lexists(f"{self._copy.top}/.gitmodules"):
            os.makedirs(f"{own}/modules", exist_ok=True)
        folders = (*glob(f"{escape(own)}/sot-tui-python-*"), f"{own}/modules", f"{self._common}/lfs")
        # The agent could have put a link in its git folder.
        return [folder for folder in folders if os.path.isdir(folder) and not os.path.islink(folder)]

    def _list_denied_paths(self, environ: Mapping[str, str]) -> list[str]:
        """List what the user's settings keep from an agent, since a failure's output goes to the agent.

        In the checkout, that is only our copies. Rules on its tracked or generated files keep no secret.
        """
        top = self._copy.top
        copies = [f"{top}/{name}" for name in disposable.read_record(self._copy.git_folder)]
        return [
            path
            for path in list_denied_paths(environ, self._copy.main or top, top)
            if not is_inside(path, top) or any(is_inside(copy, path) for copy in copies)
        ]

    def _can_write(self, path: str) -> bool:
        return any(is_inside(path, folder) for folder in (self._copy.top, self._copy.git_folder, self._cache))


def choose_rights(copy: WorkingCopy) -> CommandRights:
    """Return the rights of the commands in a linked worktree. Raises RefusedError or OSError."""
    if not copy.is_sandboxed:
        return CommandRights()
    common = repos.find_common_git_folder(copy.top)
    return Confinement(copy, common, side_folders.create(side_folders.CACHES, copy.top))
