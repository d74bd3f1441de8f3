"""Finds the folder in which the target branch is checked out, and what would stop git from updating it."""

import os
from collections.abc import Collection, Sequence

from sot_tui.base.records import Record
from sot_tui.git import repos, runner, worktrees
from sot_tui.git.branches.base_branch import find_branch_under_operation
from sot_tui.git.branches.operations import read_operation
from sot_tui.git.merges import fast_forward
from sot_tui.git.merges.inspection import ABSENT_MODE, SUBMODULE_MODE, ChangedPath
from sot_tui.git.untrusted import checkout_guard
from sot_tui.git.untrusted.values import Remedy
from sot_tui.git.worktrees import Repository, Worktree
lazy from sot_tui.agents.occupant import AgentOrShellInFolder

_MAX_PATHSPECS = 100
"""Git compares every file with every pathspec, so with more than this it is faster to ask about all files."""


class TargetCheckout(Record):
    """The folder in which a merge's target branch is checked out, and anything that blocks updating it."""

    folder: str = ""
    """Empty if the branch is not checked out."""
    blocker: str = ""
    """Why the branch cannot be moved and what to do about it, or ""."""
    interrupted: bool = False
    """Whether git was killed while it updated the folder, so that its files must be restored first."""
    remedy: Remedy = Remedy.RETRY


def list_agents_and_shells_in_checkout(
    top: str, all_occupants: Sequence[AgentOrShellInFolder]
) -> list[AgentOrShellInFolder]:
    """Return the agents and shells that are working in a checkout, excluding those in a nested checkout."""
    return [
        occupant for occupant in all_occupants if repos.find_checkout_root(occupant.folder) == os.path.realpath(top)
    ]


def find_checkouts_of_branch(repo: Repository, branch: str) -> list[Worktree]:
    """Return the worktrees that are on a branch, or return to it after a rebase or bisection."""
    return [
        tree
        for tree in (repo.main, *repo.linked)
        if not tree.bare and (tree.branch or find_branch_under_operation(repos.find_git_folder(tree.path))) == branch
    ]


def find_unsafe_checkout(repo: Repository, branch: str, old: str, new: str) -> TargetCheckout | None:
    """Return the branch's checkout if moving it between our `old` and a server's `new` could run the server's code.

    Ask this before `inspect_target_checkout`, whose `git status` runs filters.
    """
    for tree in find_checkouts_of_branch(repo, branch):
        hazard = checkout_guard.find_hazard(tree.path, old, new) if os.path.isdir(tree.path) else None
        if hazard:
            blocker = f"sot-tui does not update the files of {branch}, because this work {hazard}"
            return TargetCheckout(tree.path, blocker, remedy=Remedy.NEW_BRANCH)
    return None


def inspect_target_checkout(
    repo: Repository, branch: str, changes: Sequence[ChangedPath], all_occupants: Sequence[AgentOrShellInFolder]
) -> TargetCheckout:
    """Find where a merge's target `branch` is checked out, and whether anything there prevents updating it.

    `changes` lists the paths that the merge changes. Local edits to other files do not prevent the update.
    """
    trees = find_checkouts_of_branch(repo, branch)
    if not trees:
        return TargetCheckout()
    top = trees[0].path
    prefix = f"{branch} is checked out in {top}"
    if len(trees) > 1:
        return TargetCheckout("", f"{prefix} and in {trees[1].path}. Switch one of them to another branch")
    if trees[0].missing or not os.path.isdir(top):
        return TargetCheckout("", f"{prefix}, which is gone. Bring it back, or run git worktree prune")
    present = list_agents_and_shells_in_checkout(top, all_occupants)
    git_folder = repos.find_git_folder(top)
    working = [item.name for item in present if item.in_turn]
    if working:
        return TargetCheckout(top, f"{prefix}, where {working[0]} is working. Try again when its turn has ended")
    if present:
        prefix += f" (used by {present[0].name})"
    operation = read_operation(top, git_folder)
    if operation:
        return TargetCheckout(top, f"{prefix}, where {operation} is under way. Finish or abort it first")
    interrupted = bool(fast_forward.find_interrupted_fast_forward(top, git_folder))
    if os.path.lexists(f"{git_folder}/index.lock"):
        obstacle = f"which git has locked. If no git is running there, delete {git_folder}/index.lock"
    else:
        # The files that an interrupted merge has written would look like the user's edits.
        obstacle = "" if interrupted else _describe_files_in_the_way(top, changes)
    return TargetCheckout(top, f"{prefix}, {obstacle}" if obstacle else "", interrupted)


def _describe_files_in_the_way(top: str, changes: Sequence[ChangedPath]) -> str:
    """Return a clause about the local edits or untracked files that the merge would overwrite, or ""."""
    edited = _list_edited_files(top, {change.name for change in changes})
    if edited:
        return (
            f"which has uncommitted changes to {worktrees.join_names_with_limit(edited, 3)}. Commit or stash them first"
        )
    occupied = _list_paths_blocking_new_files(top, changes)
    for start in range(0, len(occupied), _MAX_PATHSPECS):
        paths = occupied[start : start + _MAX_PATHSPECS]
        untracked = runner.read_git_entries(top, "--literal-pathspecs", "ls-files", "--others", "-z", "--", *paths)
        if untracked:
            return f"where git would overwrite {untracked[0]}. Move it away first"
    return ""


def _list_edited_files(top: str, names: Collection[str]) -> list[str]:
    if not names:
        return []
    options = ("--porcelain=v1", "-z", "--no-renames", "--untracked-files=no", "--ignore-submodules=all")
    paths = names if len(names) <= _MAX_PATHSPECS else ()
    status = runner.read_git_entries(top, "--literal-pathspecs", "status", *options, "--", *paths)
    return [entry[3:] for entry in status if entry[3:] in names]


def _list_paths_blocking_new_files(top: str, changes: Sequence[ChangedPath]) -> list[str]:
    """List the existing paths that are in the way of a new file in `changes`, or of one of its parent folders."""
    occupied = set()
    for change in changes:
        if change.old_mode != ABSENT_MODE:
            continue
        path = f"{top}/{change.name}"
        if os.path.lexists(path) and not (change.mode == SUBMODULE_MODE and os.path.isdir(path)):
            occupied.add(change.name)
        parent = change.name
        while parent := os.path.dirname(parent):
            if os.path.islink(f"{top}/{parent}") or os.path.isfile(f"{top}/{parent}"):
                occupied.add(parent)
    return sorted(occupied)
