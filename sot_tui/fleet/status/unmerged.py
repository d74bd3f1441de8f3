"""Finds the worktrees whose work has not been merged, and which of them builds on which. No I/O."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.base.git.status import GitStatus
    from sot_tui.fleet.values import Fleet

_cached: list[tuple[Mapping[str, GitStatus], Mapping[str, str]]] = []


def find_unmerged_work(fleet: Fleet) -> Mapping[str, str]:
    """Return {folder: the folder that it is stacked on, or ""}. Cached, since it is called once per agent."""
    for statuses, found in _cached:
        if statuses is fleet.git:
            return found
    unmerged = {folder: git for folder, git in fleet.git.items() if git.can_merge and git.common != f"{git.top}/.git"}
    by_branch = {(git.common, git.branch): folder for folder, git in unmerged.items() if git.branch}
    found = {folder: by_branch.get((git.common, git.base), "") for folder, git in unmerged.items()}
    _cached[:] = [(fleet.git, found)]
    return found
