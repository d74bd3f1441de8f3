"""Finds the worktrees whose work has not been merged, and which of them builds on which. No I/O."""

from collections.abc import Mapping

from sot_tui.fleet.identity_cache import cache_last_result
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.git.status import GitStatus


def get_git_facts_of_task(fleet: Fleet, folder: str) -> tuple[object, ...]:
    """Return the parts of a folder's git status that the phase of its task depends on."""
    git = fleet.git.get(folder)
    if git is None:
        return ()
    obstacles = (git.unfinished_operation, git.base_conflicts, git.branch)
    return (find_unmerged_work(fleet).get(folder), git.is_merged, git.clean, git.head, obstacles)


def find_unmerged_work(fleet: Fleet) -> Mapping[str, str]:
    """Return {folder: the folder that it is stacked on, or ""}. Cached, since it is called once per agent."""
    return _find_unmerged_work(fleet.git)


@cache_last_result
def _find_unmerged_work(statuses: Mapping[str, GitStatus]) -> Mapping[str, str]:
    # A folder that holds the repository's own `.git` is the main checkout, not a worktree.
    unmerged = {folder: git for folder, git in statuses.items() if git.can_merge and git.common != f"{git.top}/.git"}
    by_branch = {(git.common, git.branch): folder for folder, git in unmerged.items() if git.branch}
    return {folder: by_branch.get((git.common, git.base), "") for folder, git in unmerged.items()}
