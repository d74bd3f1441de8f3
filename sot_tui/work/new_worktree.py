"""Creates a git worktree, for `worktree-new` and for the dashboard (NAM-08).

An existing folder or branch is never overwritten or reused.
"""

from __future__ import annotations

import os

from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import NamedTuple
from sot_tui.work import git, ignored_files, project, worktrees
from sot_tui.work.worktrees import Mark

UNMARKED = "the worktree could not be marked as ours, so worktree-clean will leave it to you"


class Added(NamedTuple):
    """A worktree that was just created."""

    path: str
    base: str
    faults: tuple[str, ...]
    """Non-fatal errors from the steps after its creation."""


def add(folder: str, shortname: str, requested_base: str = "") -> Added:
    """Create a worktree on a new branch from `requested_base`, by default the main checkout's branch.

    Raises Refused if nothing was created.
    """
    if not worktrees.is_shortname(shortname):
        raise Refused("a branch name has up to 40 letters, digits, dots, dashes and underscores")
    repo = git.repository(folder)
    path, branch = worktrees.place(repo.project, shortname), worktrees.branch(shortname)
    base = requested_base or repo.main.branch or repo.main.head
    start = git.run(repo.main.path, "rev-parse", "--verify", "--quiet", f"{git.as_ref(base)}^{{commit}}")
    if not start.ok:
        raise Refused(f"there is no branch {base} to start from; nothing was made")
    commit = start.out.decode("ascii").strip()
    if os.path.lexists(path):
        raise Refused(f"{path} is there already; nothing was made")
    if git.run(repo.main.path, "rev-parse", "--verify", "--quiet", f"refs/heads/{branch}").ok:
        raise Refused(f"there is a branch {branch} already, which may contain work; nothing was made")
    setup = project.settings(repo.main.path).setup
    result = git.run(
        repo.main.path, "worktree", "add", "--quiet", "--no-track", "-b", branch, path, commit, bound=git.WRITE_S
    )
    if not result.ok:
        raise Refused(result.why)
    recorded = _noted(path, worktrees.MARK, worktrees.mark_text(Mark("" if base == commit else base, commit)))
    errors = [] if recorded else [UNMARKED]
    if setup and not _noted(path, project.NOT_SET_UP, ""):
        errors.append(f"its set-up will not run by itself: {setup}")
    source = git.line(folder, "rev-parse", "--show-toplevel") if repo.main.bare else repo.main.path
    return Added(path, base, (*errors, *ignored_files.bring(source or folder, path)))


def _noted(path: str, name: str, text: str) -> bool:
    if not (folder := git.git_folder(path)):
        return False
    try:
        with open(f"{folder}/{name}", "x", encoding="utf-8") as file:
            file.write(text)
    except OSError:
        return False
    return True
