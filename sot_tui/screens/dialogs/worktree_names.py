"""Finds another name for a new worktree if the proposed one is taken."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from sot_tui.engine.client import CreateRow, StartRowResult
    from sot_tui.screens.window_state import WindowState

_MAX_TRIES = 20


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
        if not result.is_name_taken or len(refused) >= _MAX_TRIES:
            return result
        request = replace(request, worktree=suggest(refused))
