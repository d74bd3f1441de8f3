"""Keeps a sandboxed task's git away from the shared stash and from other branches (docs/internals/sandboxes.md).

A sandbox cannot do that alone: a commit needs the folder that also holds the siblings' branches, and the stash can be
read. So the task's commands get a launcher named `git`, a hook, and settings that apply only to its repository.
They lie beside the task's cache, where the agent cannot write.
"""

import os
import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
lazy import shutil

from sot_tui.agents.talk import trusted_program
from sot_tui.base import runner
lazy from sot_tui.agents.sandboxes.interface import SandboxSite

_HOOKS = (
    "applypatch-msg", "pre-applypatch", "post-applypatch", "pre-commit", "pre-merge-commit", "prepare-commit-msg",
    "commit-msg", "post-commit", "pre-rebase", "post-checkout", "post-merge", "post-rewrite", "reference-transaction",
    "post-index-change",
)  # fmt: skip
"""Git has one folder of hooks, so ours must pass on each of the project's."""
_SETTINGS = """\
[core]
hooksPath = {hooks}
# The hook would refuse what these do in passing.
[gc]
auto = 0
[maintenance]
auto = false
[rebase]
updateRefs = false
# No hook sees all that the next commands do. Each stops at an invalid value of its own setting, and prints it.
[stash]
showStat = {use_launcher}
[color]
branch = {use_launcher}
[gc]
reflogExpire = not-in-a-sandbox
# The receiving end of `git push .` would not get these settings.
[url "/a sandboxed task cannot push/"]
pushInsteadOf =
"""
_GIT_SECS = 30.0
_MAX_DOT_GIT_BYTES = 8192


class GitGuard:
    """The files and variables that guard the repository of a site which has `git_folders`."""

    def __init__(self, site: SandboxSite) -> None:
        self._site = site
        self._folder = f"{site.cache}-git"
        self._hooks = f"{self._folder}/hooks"
        self.programs = f"{self._folder}/bin"
        """Has the launcher. It must be first on PATH and be GIT_EXEC_PATH, which git puts first on a hook's PATH."""
        self.parameter = "'include.path={}/includes'".format(self._folder.replace("'", r"'\''"))
        """What must be added to GIT_CONFIG_PARAMETERS."""

    def write_files(self, environ: Mapping[str, str]) -> None:
        """Raises OSError."""
        with suppress(FileNotFoundError):
            shutil.rmtree(self._folder)
        os.makedirs(self.programs)
        os.mkdir(self._hooks)
        exec_path = _find_exec_path(environ, self._site.root)
        for name in set(os.listdir(exec_path)) - {"git"}:
            os.symlink(f"{exec_path}/{name}", f"{self.programs}/{name}")
        self._write_script("git_launcher.sh", f"{self.programs}/git", exec_path)
        self._write_script("git_hook.sh", f"{self._folder}/hook", exec_path)
        for name in _HOOKS:
            os.symlink("../hook", f"{self._hooks}/{name}")
        self._write_settings()

    def _write_script(self, source: str, path: str, exec_path: str) -> None:
        site = self._site
        variables = {
            "git": f"{exec_path}/git",  # the one on PATH may be a wrapper, which would find the launcher again
            "root": site.root,
            "common": site.common_git_folder,
            "own": site.git_folders[0],
            "branch": f"refs/heads/{site.branch}",
            "hooks": self._hooks,
            "stash": f"{site.cache}/stash",
        }
        assignments = "".join(f"{name}={shlex.quote(value)}\n" for name, value in variables.items())
        with open(f"{os.path.dirname(__file__)}/{source}", encoding="utf-8") as file:
            _write_text(path, f"#!/bin/sh\n{assignments}{file.read()}")
        os.chmod(path, 0o700)

    def _write_settings(self) -> None:
        use_launcher = f"a sandboxed task can run this only in its own worktree, and only with {self.programs}/git"
        settings = _SETTINGS.format(hooks=_quote(self._hooks), use_launcher=_quote(use_launcher))
        _write_text(f"{self._folder}/settings", settings)
        common = re.sub(r"[][*?\\]", r"\\\g<0>", self._site.common_git_folder)
        conditions = (f"gitdir:{common}", f"gitdir:{common}/worktrees/*")
        includes = "".join(f"[includeIf {_quote(condition)}]\npath = settings\n" for condition in conditions)
        _write_text(f"{self._folder}/includes", includes)


def remove_stale_cherry_pick(root: str) -> None:
    """Delete the `CHERRY_PICK_HEAD` that a finished rebase has left in the worktree `root`.

    In the sandbox, git cannot lock `packed-refs`, and so cannot delete that ref itself. While it remains, git reports a
    cherry-pick in progress.
    """
    with suppress(OSError), open(f"{root}/.git", "rb") as dot_git:
        line = os.fsdecode(dot_git.read(_MAX_DOT_GIT_BYTES)).strip()
        git_folder = os.path.join(root, line.removeprefix("gitdir: "))
        # A cherry-pick or rebase that is really under way has one of these.
        if {"MERGE_MSG", "rebase-merge", "rebase-apply", "sequencer"}.isdisjoint(os.listdir(git_folder)):
            os.unlink(f"{git_folder}/CHERRY_PICK_HEAD")


def _find_exec_path(environ: Mapping[str, str], root: str) -> str:
    """Return the folder of git's own programs. This runs outside the sandbox, so no git of the project is asked."""
    path = trusted_program.build_trusted_path(environ, trusted_program.find_writable_folders(environ, root))
    result = runner.run_program(("git", "--exec-path"), _GIT_SECS, env={"PATH": f"{path}:{os.defpath}"}, cwd="/")
    return os.fsdecode(result.stdout).removesuffix("\n")


def _quote(text: str) -> str:
    """Quote a value or the name of a subsection for git's settings."""
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'


def _write_text(path: str, text: str) -> None:
    with open(path, "wb") as file:
        file.write(os.fsencode(text))
