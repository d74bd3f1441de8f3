"""Finds another name for a new worktree if the proposed one is taken."""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import count
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from sot_tui.engine.client import CreateRow, StartRowResult
    from sot_tui.screens.window_state import WindowState

_MAX_TRIES = 20
_NUMBERED_STEM_CHARS = 36
"""Leaves room for a number within the 40 characters of a worktree's name."""
_NAME_TAKEN = re.compile(r" is there already;|^there is a branch \S+ already,|^git still lists a worktree at ")
"""The refusals of `work/new_worktree.py` that another name avoids. Released engines give them no code of their own."""


def make_unique(stem: str, taken: Collection[str]) -> str:
    """Return `stem`, with a number if it is taken, as in `fix-the-tests-2`."""
    numbered = (f"{stem[:_NUMBERED_STEM_CHARS].rstrip('-')}-{number}" for number in count(2))
    return next(name for name in numbered if name not in taken) if stem in taken else stem


def is_branch_name_taken(result: StartRowResult) -> bool:
    """Return whether no worktree was created because its branch or folder exists already."""
    return result.code == "no_worktree" and _NAME_TAKEN.search(result.sentence) is not None


async def start_with_free_worktree_name(
    window_state: WindowState, request: CreateRow, suggest: Callable[[Collection[str]], str]
) -> StartRowResult:
    """Start an agent. While its worktree's name is taken, try again with `suggest(refused names)`.

    A screen cannot know every name: the branches may not have loaded yet, and a folder can outlive its branch.
    """
    refused = set()
    while True:
        result = await window_state.client.run_command(request)
        refused.add(request.worktree)
        if not is_branch_name_taken(result) or len(refused) >= _MAX_TRIES:
            return result
        request = replace(request, worktree=suggest(refused))
