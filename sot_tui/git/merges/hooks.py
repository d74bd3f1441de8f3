"""Finds the git hooks that a target branch has, and writes the scripts through which git runs them elsewhere.

Hooks that run after a commit, such as `post-commit`, may push or deploy it. So they never run on an unchecked merge,
only in the user's checkout once the target branch has moved.
"""

import os
import re
import shlex
from collections.abc import Iterable, Mapping, Sequence

from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
from sot_tui.git import project, runner

PRE_COMMIT = "pre-commit"
PRE_MERGE_COMMIT = "pre-merge-commit"
PRE_REBASE = "pre-rebase"
PREPARE_MESSAGE = "prepare-commit-msg"
COMMIT_MESSAGE = "commit-msg"
MESSAGE_HOOKS = (PREPARE_MESSAGE, COMMIT_MESSAGE)
"""These run while a landing makes a commit, and may edit its message."""
JUDGING_HOOKS = (PRE_MERGE_COMMIT, PRE_COMMIT, COMMIT_MESSAGE)
"""These run on the finished result of a landing."""
_ALL_HOOKS = (PRE_REBASE, PRE_MERGE_COMMIT, PRE_COMMIT, *MESSAGE_HOOKS, "post-commit", "post-merge", "post-rewrite")
_FAILED_FILE = "failed"
_WRAPPER_LINE = '{hook} "$@" || {{ code=$?; echo {name} >{failed}; exit $code; }}\n'
_CONFIGURED_HOOK = re.compile(r"hook\.(.+)\.event")
"""Captures the hook's name in a git config key such as `hook.lint.event`."""


class GitHook(Record):
    """An executable file in the hooks folder, or a command from git's config (since git 2.54)."""

    name: str
    path: str = ""
    """Relative to the top of the work tree if the hook is tracked."""
    command: str = ""

    @property
    def argv(self) -> tuple[str, ...]:
        """Runs the hook with any further arguments. A file that is gone or not executable is skipped, as in git."""
        if self.command:
            return ("/bin/sh", "-c", f'{self.command} "$@"', self.command)
        return ("/bin/sh", "-c", '[ -x "$0" ] || exit 0; "$0" "$@"', self.path)


def list_configured_hook_names(config: Mapping[str, str]) -> list[str]:
    """Return the names under which git's config defines hooks, for any event."""
    return [match[1] for match in map(_CONFIGURED_HOOK.fullmatch, config) if match]


def list_options_without_hooks(*folders: str) -> list[str]:
    """Return the options with which git runs no hook in these checkouts, whether that is a file or a setting.

    Git also leaves submodules alone, which have hooks and filters of their own.
    """
    config = dict(entry for folder in folders if folder for entry in project.read_git_config(folder))
    names = list_configured_hook_names(config)
    settings = (
        "core.hooksPath=/dev/null",
        "submodule.recurse=false",
        *(f"hook.{name}.enabled=false" for name in names),
    )
    return [word for setting in settings for word in ("-c", setting)]


def _find_configured_hooks(checkout: str, config: Mapping[str, str], event: str) -> list[GitHook]:
    if not list_configured_hook_names(config):
        return []
    # Git knows their order and which are switched off. An older git lists none, and runs none.
    names = os.fsdecode(runner.run_git(checkout, "hook", "list", "-z", event).out).split("\0")
    commands = (config.get(f"hook.{name}.command") for name in names)
    return [GitHook(event, command=command) for command in commands if command]


def find_hooks(
    checkout: str, common: str, config: Mapping[str, str], commit: str, names: Sequence[str] = _ALL_HOOKS
) -> tuple[GitHook, ...]:
    """Return the git hooks that `checkout` has at `commit`. `core.hooksPath` may name a folder that git tracks."""
    folder = os.path.expanduser(config.get("core.hookspath", f"{common}/hooks"))
    modes: dict[str, str] = {}
    if not os.path.isabs(folder) and not os.path.normpath(folder).startswith(".."):
        folder = os.path.normpath(folder)
        listing = runner.read_git_entries(checkout, "--literal-pathspecs", "ls-tree", "-z", commit, "--", f"{folder}/")
        modes = {entry.partition("\t")[2]: entry.split()[0] for entry in listing}
    hooks = []
    for name in names:
        hooks += _find_configured_hooks(checkout, config, name)
        path = os.path.normpath(f"{folder}/{name}")
        absolute = os.path.join(checkout, path)
        if modes.get(path) in {"100755", "120000"}:
            hooks.append(GitHook(name, f"./{path}"))
        elif os.access(absolute, os.X_OK):  # such as husky's ignored `.husky/_`
            hooks.append(GitHook(name, absolute))
    return tuple(hooks)


def write_hook_wrappers(folder: str, hooks: Iterable[GitHook]) -> None:
    """Create a folder for `core.hooksPath`, with one script per git hook that runs it and records if it fails."""
    os.mkdir(folder)
    failed = shlex.quote(f"{folder}/{_FAILED_FILE}")
    scripts: dict[str, str] = {}
    for hook in hooks:
        line = _WRAPPER_LINE.format(hook=shlex.join(hook.argv), name=hook.name, failed=failed)
        scripts[hook.name] = scripts.get(hook.name, "#!/bin/sh\n") + line
    for name, script in scripts.items():
        with open(f"{folder}/{name}", "wb") as file:
            file.write(os.fsencode(script))
        os.chmod(f"{folder}/{name}", 0o700)


def read_failed_hook_name(folder: str) -> str | None:
    """Return the name of the last git hook that failed, as recorded by the wrapper scripts in `folder`, or None."""
    name = Disk().read_if_exists(f"{folder}/{_FAILED_FILE}")
    return None if name is None else name.decode("ascii").strip()
