"""Builds git's command line and environment, so that git finds the right repository and never asks a question.

We know many repositories only by their git folder. Git does not treat that like a checkout: `safe.directory` names the
checkout, and `safe.bareRepository=explicit` forbids finding a git folder from inside it. Naming the folder with
`--git-dir` or `--bare` avoids both, but also skips git's check of its owner. So git is asked about a checkout first.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from sot_tui.base import runner
from sot_tui.git import worktrees

REPOSITORY_VARIABLES = ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_PREFIX", "GIT_NAMESPACE")
"""Variables that a git hook inherits, which would redirect every command to the hook's repository."""
_REMOVED_VARIABLES = frozenset((*REPOSITORY_VARIABLES, "GIT_DIFF_OPTS"))
_NO_PROMPTS = {"GIT_TERMINAL_PROMPT": "0", "GIT_EDITOR": ":"}
"""Git starts no program for the editor `:`."""
_NO_FILE_MONITOR = "core.fsmonitor="
"""Old git would run "false" as a program."""
_WAIT_FOR_REF_LOCK = "reftable.lockTimeout=5000"
"""A reftable has one lock for all refs. Git's 100 ms are too short while many agents commit."""
_TRUST_TIMEOUT_S = 20

_known_checkouts: dict[str, str] = {}
"""By git folder, a checkout from which git has found it."""
_accepted_folders: set[tuple[str, int]] = set()
"""The path and inode of each git folder of this user's that git has accepted. It may outlive its last worktree."""


class GitCommand(NamedTuple):
    argv: list[str]
    environ: dict[str, str]


def build_git_command(
    folder: str,
    args: Sequence[str],
    *,
    settings: Sequence[str] = (),
    extra_env: Mapping[str, str] | None = None,
    inherited: Mapping[str, str] | None = None,
    as_user: bool = False,
) -> GitCommand:
    """Return the command that runs git in `folder`, which may be a checkout or a git folder.

    Each of `settings` is `KEY=VALUE`. `inherited` replaces this process's environment. `as_user` is for a command that
    runs the user's hooks and shows their output: it keeps the user's language and file monitor.
    """
    source = os.environ if inherited is None else inherited
    environ = {name: value for name, value in source.items() if name not in _REMOVED_VARIABLES}
    environ |= _NO_PROMPTS
    settings = (_WAIT_FOR_REF_LOCK, *settings)
    if not as_user:
        environ["LC_ALL"] = "C"
        settings = (_NO_FILE_MONITOR, *settings)
    environ |= extra_env or {}
    options = [word for setting in settings for word in ("-c", setting)]
    return GitCommand(["git", *_build_location_options(folder), *options, *args], environ)


def is_git_folder(folder: str) -> bool:
    """Return whether git, started in `folder`, would take it for a bare repository."""
    has_layout = os.path.isfile(f"{folder}/HEAD") and os.path.isdir(f"{folder}/objects")
    return has_layout and not os.path.lexists(f"{folder}/.git")


def remember_checkout(git_folder: str, checkout: str) -> None:
    """Note a way to a git folder. One that was made with `--separate-git-dir` has no link back to its checkout."""
    if is_git_folder(git_folder) and not is_git_folder(checkout):
        _known_checkouts[os.path.realpath(git_folder)] = os.path.abspath(checkout)


def _build_location_options(folder: str) -> tuple[str, ...]:
    if not is_git_folder(folder):
        return ("-C", folder)
    git_folder = os.path.realpath(folder)
    parent, name = os.path.split(git_folder)
    if name == ".git":
        return ("-C", parent)
    if _is_accepted_by_git(git_folder):
        return ("-C", folder, "--bare")
    return ("-C", folder)  # git decides, and gives its reason if it refuses


def _is_accepted_by_git(git_folder: str) -> bool:
    """Return whether git agrees to work with this git folder from one of its checkouts."""
    try:
        status = os.stat(git_folder)
    except OSError:
        return False
    identity = (git_folder, status.st_ino)
    is_own = status.st_uid == os.geteuid()  # trust in another user's can be withdrawn, so git is asked each time
    if is_own and identity in _accepted_folders:
        return True
    is_accepted = any(ask_for_git_folder(checkout) == git_folder for checkout in _iter_checkouts(git_folder))
    if is_own and is_accepted:
        _accepted_folders.add(identity)
    return is_accepted


def _iter_checkouts(git_folder: str) -> Iterator[str]:
    """Yield the folders that may lead to a git folder. They are only hints, since its files may be anybody's."""
    if git_folder in _known_checkouts:
        yield _known_checkouts[git_folder]
    parent = os.path.dirname(git_folder)  # as for `api/.bare`
    for folder in (parent, *worktrees.read_worktree_links(git_folder).values()):
        if os.path.isfile(f"{folder}/.git"):
            yield folder


def ask_for_git_folder(checkout: str) -> str | None:
    """Return the shared git folder that git finds from a checkout, or None if it refuses."""
    if is_git_folder(checkout):
        return None
    command = build_git_command(checkout, ("rev-parse", "--git-common-dir"))
    try:
        code, out, _ = runner.run_program(command.argv, _TRUST_TIMEOUT_S, env=command.environ, cwd="/")
    except OSError:
        return None
    if code:
        return None
    return os.path.realpath(os.path.join(checkout, os.fsdecode(out.removesuffix(b"\n"))))
