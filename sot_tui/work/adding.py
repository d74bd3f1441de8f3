"""Making a worktree, for `worktree-new` and for the dashboard (NAM-08).

No folder or branch that is there already is ever written over or taken up.
"""

from __future__ import annotations

import os

from sot_tui.base.errors import Refused
from sot_tui.base.light import NamedTuple
from sot_tui.work import git, worktrees
from sot_tui.work.worktrees import Mark

UNMARKED = "the worktree could not be marked as ours, so worktree-clean will leave it to you"


class Added(NamedTuple):
    """A new worktree."""

    path: str
    base: str
    marked: bool


def add(folder: str, shortname: str, said: str = "") -> Added:
    """Branch off `said`, else off the main checkout of a folder's repository; raises Refused when nothing was made."""
    if not worktrees.is_shortname(shortname):
        raise Refused("a branch name has up to 40 letters, digits, dots, dashes and underscores")
    repo = git.repository(folder)
    path, branch = worktrees.place(repo.project, shortname), worktrees.branch(shortname)
    base = said or repo.main.branch or repo.main.head
    start = git.run(repo.main.path, "rev-parse", "--verify", "--quiet", f"{git.as_ref(base)}^{{commit}}")
    if not start.ok:
        raise Refused(f"there is no branch {base} to start from; nothing was made")
    commit = start.out.decode("ascii").strip()
    if os.path.lexists(path):
        raise Refused(f"{path} is there already; nothing was made")
    if git.run(repo.main.path, "rev-parse", "--verify", "--quiet", f"refs/heads/{branch}").ok:
        raise Refused(f"there is a branch {branch} already, which may hold work; nothing was made")
    made = git.run(
        repo.main.path, "worktree", "add", "--quiet", "--no-track", "-b", branch, path, commit, bound=git.WRITE_S
    )
    if not made.ok:
        raise Refused(made.why)
    return Added(path, base, _marked(path, Mark("" if base == commit else base, commit)))


def _marked(path: str, mark: Mark) -> bool:
    folder = git.git_folder(path)
    try:
        with open(f"{folder}/{worktrees.MARK}", "x", encoding="utf-8") as file:
            file.write(worktrees.mark_text(mark))
    except OSError:
        return False
    return bool(folder)
