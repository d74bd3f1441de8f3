"""Recognizes a worktree by its path alone, which also works after it has been removed."""

from __future__ import annotations

import re


def split_worktree_path(folder: str) -> tuple[str, str]:
    """Return (worktree root, repository folder) for a `folder` inside a worktree, or ("", "") for any other.

    The disk is not read. Both paths are inferred from where sot-tui and Claude Code create worktrees.
    """
    match = re.match(r"(/.*)/\.claude/worktrees/[^/]+|(.*)/worktrees(/[^/]+?)-wt-[^/]+", folder)
    return (match[0], "".join(match.groups(""))) if match else ("", "")
