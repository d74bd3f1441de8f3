"""Chooses the machine and folder that the "Start an agent" form proposes.

They are taken from the agent that the user last chose, not from the list's current selection. The selection also moves
by itself: at startup, after an answer, and when the selected agent is removed. Using it could start an agent in the
wrong repository.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from sot_tui.base.git.worktree_paths import split_worktree_path
from sot_tui.fleet import state as rules
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.list.selection import AgentSelection
    from sot_tui.screens.window_state import WindowState


def choose_start_folder(
    window_state: WindowState, selection: AgentSelection, machine: WindowState | None = None
) -> tuple[WindowState, str]:
    """Return the machine and folder to propose for a new agent: those of the agent that the user last chose.

    An empty folder means that the form should use its default. If `machine` is given, that machine is always returned,
    and the folder is empty unless the chosen agent runs on it.
    """
    entry = selection.last_chosen
    if entry is None or entry.machine not in window_state.machines:
        entry = (
            selection.selected_entry if _should_propose_agent_folder(window_state, selection.selected_entry) else None
        )
    machine = machine or window_state.machine_state_for_entry(entry)
    if entry is None or window_state.machine_state_for_entry(entry) is not machine:
        return machine, ""
    listed = window_state.find_agent_list_entry(entry.identity)
    agent = (listed or entry).agent
    if entry.state is State.YOU or not rules.is_local(machine.fleet, agent):
        return machine, ""
    # The worktree of an agent that has left the list may have been removed with it.
    return machine, agent.root if listed else split_worktree_path(agent.root)[1] or agent.root


def _should_propose_agent_folder(window_state: WindowState, entry: AgentListEntry | None) -> bool:
    """Return whether the start form may propose this agent's folder rather than the dashboard's working directory.

    This is true if the agent's folder is inside the working directory, or if the dashboard is showing a single remote
    machine.
    """
    if entry is None or entry.machine:
        return bool(window_state.only_machine)
    try:
        return f"{entry.agent.root}/".startswith(f"{os.getcwd().rstrip('/')}/")
    except OSError:  # the working folder was deleted
        return True
