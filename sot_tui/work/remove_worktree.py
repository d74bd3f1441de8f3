"""Removing a worktree and its branch, for `worktree-clean` and after a merge.

Git is never told to force anything. Commits that only the worktree's reflogs know get a ref before those go.
"""

from __future__ import annotations

import os

from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git, ignored_files

if TYPE_CHECKING:
    from collections.abc import Collection

    from sot_tui.comm.registry import Registry
    from sot_tui.work.git import Repository
    from sot_tui.work.worktrees import State, Tree

MERGED = "refs/sot-tui/merged"
"""Where the tips of squashed branches are kept."""
REFLOG = "refs/sot-tui/reflog"
"""Where commits are kept that were amended, rebased away or made on a detached head."""


def state_of(repo: Repository, tree: Tree, book: Registry | None, now: float, base: str = "") -> State:
    """Return what is known of a worktree, with the commits and ignored files that only it has."""
    state = git.state_of(repo, tree, book, now, base)
    try:
        if state.ahead:
            saved = (git.as_ref(state.base), f"--glob={MERGED}/*")
            left = git.text(tree.path, "rev-list", "--count", tree.head, "--not", *saved, "--")
            state = state._replace(unsaved=int(left))
        return state._replace(holding=ignored_files.holding(tree.path, state.holding)) if state.holding else state
    except Refused as error:
        return state._replace(fault=error.sentence)


def unseen(path: str, ending: Collection[str] = ()) -> str:
    """Return why a worktree stays for what neither git's status nor the registry shows; `ending` rows do not count."""
    hidden = git.hidden_changes(path)
    if hidden is None:
        return "git did not say which files it was told not to look at"
    if hidden:
        return f"git was told not to look at {hidden} of its files, which may be changed"
    if os.path.isdir(f"{git.git_folder(path)}/modules"):
        return "it has submodules, which may hold commits of their own"
    pid = git.process_in(path, ending)
    return f"process {pid} works in it" if pid else ""


def keep(folder: str, under: str, branch: str, commit: str) -> None:
    """Give a commit a ref of its own, and overwrite none; raises Refused."""
    ref = f"{under}/{branch}/{commit}"
    made = git.run(folder, "update-ref", ref, commit, "", apart=True)
    if not made.ok and git.run(folder, "rev-parse", "-q", "--verify", ref).out.strip() != commit.encode():
        raise Refused(f"{ref} could not be written: {made.why}")


def remove(repo: Repository, tree: Tree) -> str:
    """Remove a worktree that may go, and return why its branch stays, if it does; raises Refused if both stay."""
    ref = git.as_ref(tree.branch)
    known = git.text(tree.path, "rev-list", "--walk-reflogs", "HEAD", ref, "--").split()
    known += git.text(tree.path, "for-each-ref", "--format=%(objectname)", "refs/worktree").split()
    others = ("--not", tree.head, "--branches", "--glob=refs/sot-tui/*")
    alone = git.text(tree.path, "rev-list", "--parents", "--stdin", *others, given="\n".join(known).encode())
    commits = [line.split() for line in alone.splitlines()]
    for tip in sorted({one[0] for one in commits} - {parent for one in commits for parent in one[1:]}):
        keep(repo.main.path, REFLOG, tree.branch, tip)
    gone = git.run(repo.main.path, "worktree", "remove", tree.path, bound=git.WRITE_S, apart=True)
    if not gone.ok:
        raise Refused(gone.why)
    # Only while it is the commit that was judged: whatever came on top meanwhile stays.
    branch = git.run(repo.main.path, "update-ref", "-d", ref, tree.head, bound=git.WRITE_S, apart=True)
    return "" if branch.ok else branch.why
