"""Remembers which worktrees hold a sandboxed task's work, as empty files in `tui/sandboxed/`.

A task can write to its own git folder, so the mark is in the state root. It outlives the worktree, because an undo or
a restore brings the same work back to the same path.
"""

import os

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.text import short_hash
from sot_tui.git import side_folders, worktrees
from sot_tui.git.worktrees import Repository

_EVENTS = (
    "commit-msg", "post-checkout", "post-index-change", "post-merge", "pre-auto-gc", "pre-merge-commit",
    "prepare-commit-msg", "reference-transaction",
)  # fmt: skip
"""The hooks that our commands in a worktree can set off. `core.hooksPath` does not govern those in git's settings."""
_NO_HOOKS = ("core.hooksPath=/dev/null", *(f"hook.{event}.enabled=false" for event in _EVENTS))


def _get_path(top: str) -> str:
    return f"{paths.tui_state_folder(os.environ)}/sandboxed/{short_hash(top)}"


def mark(top: str) -> None:
    """Raises OSError."""
    _create(_get_path(os.path.realpath(top)))


def _create(path: str) -> None:
    paths.make_folder(Disk(), os.path.dirname(path))
    Disk().write_atomically(path, b"")


def unmark(top: str) -> None:
    """Forget the task that once had this path. Raises OSError."""
    top = os.path.realpath(top)
    side_folders.delete_path(side_folders.get_path(side_folders.CACHES, top))
    side_folders.delete_path(_get_path(top))


def is_marked(top: str) -> bool:
    """Return whether the worktree `top` holds a sandboxed task's work."""
    top = os.path.realpath(top)
    return any(os.path.lexists(_get_path(path)) for path in (top, _find_first_path(top)))


def is_branch_marked(repo: Repository, branch: str) -> bool:
    return bool(branch) and any(tree.branch == branch and is_marked(tree.path) for tree in repo.linked)


def pass_on(repo: Repository, base: str, top: str) -> None:
    """Mark the worktree `top` if it is about to get the work of a marked one, whose branch is `base`."""
    if is_branch_marked(repo, base):
        mark(top)


def list_git_options(folder: str) -> list[str]:
    """Return the options that keep git from running hooks in a marked worktree, where they may be the task's."""
    top = folder if os.path.isfile(f"{folder}/.git") else paths.split_worktree_path(folder)[0]
    settings = _NO_HOOKS if top and is_marked(top) else ()
    return [word for setting in settings for word in ("-c", setting)]


def record_terminal(row_id: str, *, is_sandboxed: bool) -> None:
    """A checkout of the user's is never marked. Its work counts as sandboxed while such a terminal is there."""
    path = _get_terminal_path(row_id)
    if is_sandboxed:
        _create(path)
    else:
        side_folders.delete_path(path)


def is_terminal_sandboxed(row_id: str) -> bool:
    return bool(row_id) and os.path.lexists(_get_terminal_path(row_id))


def _get_terminal_path(row_id: str) -> str:
    return f"{paths.row_folder(os.environ, row_id)}/sandboxed"


def _find_first_path(top: str) -> str:
    """Return where we created a worktree. After `git worktree move`, its git folder still has the old name."""
    project, separator, name = worktrees.read_gitdir_from_dot_git_file(top).rpartition("/.git/worktrees/")
    return os.path.realpath(f"{project}/../worktrees/{name}") if separator else top
