"""Finds the git operation that is under way in a checkout, such as a rebase or a cherry-pick."""

import errno
import os

from sot_tui.git import repos, runner, worktrees
from sot_tui.git.branches.ref_storage import has_ref_files

_OPERATION_REFS = ("CHERRY_PICK_HEAD", "REVERT_HEAD")
"""These are stored like any other ref. The marks of the other operations are always files."""


def read_operation(top: str, git_folder: str = "") -> str:
    """Return the operation, such as "a rebase", or "". Raises OSError, also if git fails."""
    git_folder = git_folder or repos.find_git_folder(top)
    names = os.listdir(git_folder)
    if not has_ref_files(git_folder):
        names += _list_operation_refs(top)
    return worktrees.detect_git_operation_in_progress(names)


def _list_operation_refs(top: str) -> list[str]:
    result = runner.run_git(top, "for-each-ref", "--include-root-refs", "--format=%(refname)", *_OPERATION_REFS)
    if not result.ok:
        raise OSError(errno.EIO, result.error)
    return os.fsdecode(result.out).split()
