"""Removes a worktree and its branch, for `worktree-clean` and after a merge.

Git is never told to force anything. Commits that only the worktree's reflogs reach are saved under a ref first.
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
"""The ref prefix under which the tips of squashed branches are saved."""
REFLOG = "refs/sot-tui/reflog"
"""The ref prefix for saved commits that were amended, rebased away or made on a detached head."""


def state_of(repo: Repository, tree: Tree, sessions: Registry | None, now: float, base: str = "") -> State:
    """Read a worktree's state, including the commits and ignored files that removing it would lose."""
    state = git.state_of(repo, tree, sessions, now, base)
    try:
        if state.ahead:
            saved = (git.as_ref(state.base), f"--glob={MERGED}/*")
            unsaved = git.text(tree.path, "rev-list", "--count", tree.head, "--not", *saved, "--")
            state = state._replace(unsaved=int(unsaved))
        return state._replace(holding=ignored_files.holding(tree.path, state.holding)) if state.holding else state
    except Refused as error:
        return state._replace(fault=error.sentence)


def unseen(path: str, ending: Collection[str] = ()) -> str:
    """Return a reason to keep a worktree that neither `git status` nor the registry shows, or "".

    Processes of the `ending` rows are ignored.
    """
    hidden = git.hidden_changes(path)
    if hidden is None:
        return "git did not say which files it was told not to look at"
    if hidden:
        return f"git was told not to look at {hidden} of its files, which may be changed"
    if os.path.isdir(f"{git.git_folder(path)}/modules"):
        return "it has submodules, which may have commits of their own"
    pid = git.process_in(path, ending)
    return f"process {pid} works in it" if pid else ""


def keep(folder: str, prefix: str, branch: str, commit: str) -> None:
    """Save a commit as the ref `<prefix>/<branch>/<commit>`, never overwriting one. Raises Refused on failure."""
    ref = f"{prefix}/{branch}/{commit}"
    result = git.run(folder, "update-ref", ref, commit, "", apart=True)
    if not result.ok and git.run(folder, "rev-parse", "-q", "--verify", ref).out.strip() != commit.encode():
        raise Refused(f"{ref} could not be written: {result.why}")


def remove(repo: Repository, tree: Tree) -> str:
    """Remove a worktree that was found safe to remove, and then its branch.

    Returns the reason if only the branch could not be deleted, otherwise "". Raises Refused if nothing was removed.
    """
    ref = git.as_ref(tree.branch)
    candidates = git.text(tree.path, "rev-list", "--walk-reflogs", "HEAD", ref, "--").split()
    candidates += git.text(tree.path, "for-each-ref", "--format=%(objectname)", "refs/worktree").split()
    others = ("--not", tree.head, "--branches", "--glob=refs/sot-tui/*")
    unreachable = git.text(tree.path, "rev-list", "--parents", "--stdin", *others, given="\n".join(candidates).encode())
    commits = [line.split() for line in unreachable.splitlines()]
    for tip in sorted({ids[0] for ids in commits} - {parent for ids in commits for parent in ids[1:]}):
        keep(repo.main.path, REFLOG, tree.branch, tip)
    removal = git.run(repo.main.path, "worktree", "remove", tree.path, bound=git.WRITE_S, apart=True)
    if not removal.ok:
        raise Refused(removal.why)
    # Delete the branch only if it is still at the commit that was checked, so that newer commits are kept.
    deletion = git.run(repo.main.path, "update-ref", "-d", ref, tree.head, bound=git.WRITE_S, apart=True)
    return "" if deletion.ok else deletion.why
