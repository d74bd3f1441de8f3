"""Chooses the machine and folder that the "Start an agent" form proposes: those of the selected agent's project."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from sot_tui.base.paths import split_worktree_path
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.base.git.status import GitStatus
    from sot_tui.screens.list.selection import AgentSelection
    from sot_tui.screens.window_state import WindowState


def choose_start_folder(
    window_state: WindowState, selection: AgentSelection, machine: WindowState | None = None
) -> tuple[WindowState, str]:
    """Return the machine and project folder of the selected agent, to propose for a new one.

    An empty folder means that the form should use its default. If `machine` is given, that machine is always returned,
    and the folder is empty unless the selected agent runs on it.
    """
    entry = selection.selected_entry
    machine = machine or window_state.machine_state_for_entry(entry)
    if entry is None or window_state.machine_state_for_entry(entry) is not machine:
        return machine, ""
    if entry.state is State.YOU or not entry.agent.is_local:
        return machine, ""
    if entry.agent.planned:
        return machine, entry.agent.planned.root
    return machine, _find_main_checkout(entry.agent.root, machine.fleet.git.get(entry.agent.root))


def _find_main_checkout(folder: str, status: GitStatus | None) -> str:
    """Return the main checkout of the repository if `folder` is in one of its worktrees, and otherwise `folder`."""
    main = split_worktree_path(folder)[1]
    if status is not None:
        parent, name = os.path.split(status.common)
        if name == ".git" and parent != status.top:
            return parent
        if status.common == f"{main}.git":  # a bare clone has no main checkout
            return folder
    return main or folder
