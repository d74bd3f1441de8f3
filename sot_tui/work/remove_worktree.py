"""Removes a worktree and its branch, for `worktree-clean` and after a merge.

Git is never told to force anything. Commits that only the worktree's reflogs reach are saved under a ref first.
"""

from __future__ import annotations

import os

from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work import git, ignored_files

if TYPE_CHECKING:
    from collections.abc import Collection

    from sot_tui.comm.registry import Registry
    from sot_tui.work.git import Repository
    from sot_tui.work.worktrees import Worktree, WorktreeState

SQUASHED_REFS = "refs/sot-tui/merged"
"""The ref prefix under which the tips of squashed branches are saved."""
REFLOG_REFS = "refs/sot-tui/reflog"
"""The ref prefix for saved commits that were amended, rebased away or made on a detached head."""


def read_removal_state(
    repo: Repository, tree: Worktree, sessions: Registry | None, now: float, base: str = ""
) -> WorktreeState:
    """Read a worktree's state, including the commits and ignored files that removing it would lose."""
    state = git.read_worktree_state(repo, tree, sessions, now, base)
    try:
        if state.ahead:
            saved = (git.as_ref(state.base), f"--glob={SQUASHED_REFS}/*")
            unsaved = git.output(tree.path, "rev-list", "--count", tree.head, "--not", *saved, "--")
            state = state._replace(unsaved=int(unsaved))
        return (
            state._replace(
                blocking_ignored=ignored_files.find_files_blocking_removal(tree.path, state.blocking_ignored)
            )
            if state.blocking_ignored
            else state
        )
    except RefusedError as error:
        return state._replace(error=error.message)


def find_extra_removal_blocker(path: str, ending: Collection[str] = ()) -> str:
    """Return a reason to keep a worktree that neither `git status` nor the registry shows, or "".

    Processes in the agent terminals listed in `ending` are ignored.
    """
    hidden = git.count_hidden_files(path)
    if hidden is None:
        return "git did not say which files it was told not to look at"
    if hidden:
        return f"git was told not to look at {hidden} of its files, which may be changed"
    if os.path.isdir(f"{git.git_folder(path)}/modules"):
        return "it has submodules, which may have commits of their own"
    pid = git.find_process_in_folder(path, ending)
    if pid == git.UNKNOWN_PROCESS:
        return "the system does not tell whether a process works in it"
    return f"process {pid} works in it" if pid else ""


def save_commit_ref(folder: str, prefix: str, branch: str, commit: str) -> None:
    """Save a commit as the ref `<prefix>/<branch>/<commit>`, never overwriting one. Raises RefusedError on failure."""
    ref = f"{prefix}/{branch}/{commit}"
    result = git.run(folder, "update-ref", ref, commit, "", detached=True)
    if not result.ok and git.run(folder, "rev-parse", "-q", "--verify", ref).out.strip() != commit.encode():
        raise RefusedError(f"{ref} could not be written: {result.error}")


def remove_worktree_and_branch(repo: Repository, tree: Worktree) -> str:
    """Remove a worktree that was found safe to remove, and then its branch.

    Returns the reason if only the branch could not be deleted, otherwise "". Raises RefusedError if nothing was
    removed.
    """
    ref = git.as_ref(tree.branch)
    candidates = git.output(tree.path, "rev-list", "--walk-reflogs", "HEAD", ref, "--").split()
    candidates += git.output(tree.path, "for-each-ref", "--format=%(objectname)", "refs/worktree").split()
    others = ("--not", tree.head, "--branches", "--glob=refs/sot-tui/*")
    unreachable = git.output(
        tree.path, "rev-list", "--parents", "--stdin", *others, stdin_data="\n".join(candidates).encode()
    )
    commits = [line.split() for line in unreachable.splitlines()]
    for tip in sorted({ids[0] for ids in commits} - {parent for ids in commits for parent in ids[1:]}):
        save_commit_ref(repo.main.path, REFLOG_REFS, tree.branch, tip)
    removal = git.run(repo.main.path, "worktree", "remove", tree.path, timeout=git.WRITE_TIMEOUT_S, detached=True)
    if not removal.ok:
        raise RefusedError(removal.error)
    # Delete the branch only if it is still at the commit that was checked, so that newer commits are kept.
    deletion = git.run(repo.main.path, "update-ref", "-d", ref, tree.head, timeout=git.WRITE_TIMEOUT_S, detached=True)
    return "" if deletion.ok else deletion.error
