"""Creates a git worktree, for `worktree-new` and for the dashboard (NAM-08).

An existing folder or branch is never overwritten or reused.
"""

from __future__ import annotations

import os

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import NamedTuple
from sot_tui.work import git, ignored_files, project, worktrees
from sot_tui.work.worktrees import WorktreeOrigin

ORIGIN_NOT_RECORDED = "the worktree could not be marked as ours, so worktree-clean will leave it to you"


class NewWorktree(NamedTuple):
    """A worktree that was just created."""

    path: str
    base: str
    errors: tuple[str, ...]
    """Non-fatal errors from the steps after its creation."""


def create_worktree(folder: str, shortname: str, requested_base: str = "") -> NewWorktree:
    """Create a worktree on a new branch from `requested_base`, by default the main checkout's branch.

    Raises RefusedError if nothing was created.
    """
    if not worktrees.is_valid_worktree_name(shortname):
        raise RefusedError("a branch name has up to 40 letters, digits, dots, dashes and underscores")
    repo = git.find_repository(folder)
    path, branch = worktrees.worktree_path(repo.project, shortname), worktrees.branch_name(shortname)
    base = requested_base or repo.main.branch or repo.main.head
    start = git.run(repo.main.path, "rev-parse", "--verify", "--quiet", f"{git.as_ref(base)}^{{commit}}")
    if not start.ok:
        raise RefusedError(f"there is no branch {base} to start from; nothing was made")
    commit = start.out.decode("ascii").strip()
    if os.path.lexists(path):
        raise RefusedError(f"{path} is there already; nothing was made")
    if git.run(repo.main.path, "rev-parse", "--verify", "--quiet", f"refs/heads/{branch}").ok:
        raise RefusedError(f"there is a branch {branch} already, which may contain work; nothing was made")
    setup = project.read_settings(repo.main.path).setup
    result = git.run(
        repo.main.path,
        "worktree",
        "add",
        "--quiet",
        "--no-track",
        "-b",
        branch,
        path,
        commit,
        timeout=git.WRITE_TIMEOUT_S,
    )
    if not result.ok:
        raise RefusedError(result.error)
    recorded = _create_file_in_git_folder(
        path,
        worktrees.ORIGIN_FILE,
        worktrees.format_worktree_origin(WorktreeOrigin("" if base == commit else base, commit)),
    )
    errors = [] if recorded else [ORIGIN_NOT_RECORDED]
    if setup and not _create_file_in_git_folder(path, project.SETUP_PENDING_FILE, ""):
        errors.append(f"its set-up will not run by itself: {setup}")
    source = git.output_or_empty(folder, "rev-parse", "--show-toplevel") if repo.main.bare else repo.main.path
    return NewWorktree(path, base, (*errors, *ignored_files.copy_included_files(source or folder, path)))


def _create_file_in_git_folder(path: str, name: str, text: str) -> bool:
    if not (folder := git.git_folder(path)):
        return False
    try:
        with open(f"{folder}/{name}", "x", encoding="utf-8") as file:
            file.write(text)
    except OSError:
        return False
    return True
