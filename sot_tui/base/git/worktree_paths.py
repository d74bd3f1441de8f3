"""Recognizes a worktree by its path alone, which also works after it has been removed."""

from __future__ import annotations

import re


def split_worktree_path(folder: str) -> tuple[str, str]:
    """Return the top folder of the worktree that contains `folder` and its repository's folder, or two empty strings.

    Both are inferred from where sot-tui and Claude Code create worktrees. The disk is not read.
    """
    match = re.match(r"(/.*)/\.claude/worktrees/[^/]+|(.*)/worktrees(/[^/]+?)-wt-[^/]+", folder)
    return (match[0], "".join(match.groups(""))) if match else ("", "")
