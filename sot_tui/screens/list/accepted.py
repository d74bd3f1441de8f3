"""Accepted tasks: marks that are saved with the version of the work, so they survive a restart and lapse with a change.

Only merging acts on them. A prompt or an ending must not reach tasks that were accepted hours ago.
"""

from __future__ import annotations

from itertools import takewhile
from typing import TYPE_CHECKING

from sot_tui.fleet.machine_keys import split_machine_and_key
from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.screens.changes.status_text import find_git_status

if TYPE_CHECKING:
    from sot_tui.base.git.status import GitStatus
    from sot_tui.screens.window_state import WindowState

_RESOLVING = "+"
"""Follows the version of accepted work while its agent resolves a conflict."""


def find_work_to_accept(state: WindowState, line: AgentListEntry) -> GitStatus | None:
    """Return the status of a finished task's work, if there is any to merge."""
    git = find_git_status(state.machine_state_for_entry(line).fleet, line) if line.has_result else None
    return git if git and git.can_merge and git.version else None


def identify_work(git: GitStatus | None) -> str:
    return (git.work or git.version) if git else ""  # an older engine sends only the second


def is_accepted(state: WindowState, line: AgentListEntry) -> bool:
    work = identify_work(find_work_to_accept(state, line)) if line.mark.accepted else ""
    return bool(work) and (line.mark.accepted == work or line.mark.accepted.endswith(_RESOLVING))


def keep_through_resolution(state: WindowState, line: AgentListEntry) -> None:
    """Let an accepted task stay so through its next change, which resolves a conflict at the user's request."""
    if is_accepted(state, line):
        state.update_agent_marks(line.identity, accepted=line.mark.accepted.removesuffix(_RESOLVING) + _RESOLVING)


def list_accepted(state: WindowState) -> list[AgentListEntry]:
    """Return the accepted tasks of all machines, in list order."""
    lines = takewhile(lambda line: line.sort_key[0] <= AgentListSection.UNMERGED, state.all_agents.entries.values())
    return [line for line in lines if is_accepted(state, line)]


def list_marked_or_accepted(state: WindowState) -> list[AgentListEntry]:
    """Return what a merge takes, in list order."""
    lines = (*filter(None, map(state.find_agent_list_entry, state.marked)), *list_accepted(state))
    return sorted({line.identity: line for line in lines}.values(), key=lambda line: line.sort_key)


def follow_changed_work(state: WindowState) -> None:
    """Unmark the tasks whose work has changed since the user marked it, but accept a resolution that was asked for."""
    for line in list_marked_or_accepted(state):
        git = find_work_to_accept(state, line)
        if git and line.mark.accepted.removesuffix(_RESOLVING) not in {"", identify_work(git)}:
            if line.mark.accepted.endswith(_RESOLVING):
                accept(state, line, git)
            else:
                unmark(state, line)


def accept(state: WindowState, line: AgentListEntry, git: GitStatus) -> None:
    """Accept the version of a task's work that the user has seen."""
    for key in state.marks.by_key:
        is_stored = state.marks.get_agent_annotations(key).accepted and split_machine_and_key(key)[0] == line.machine
        if is_stored and not state.find_agent_list_entry(key):  # it was merged and removed
            state.update_agent_marks(key, accepted="")
    state.update_agent_marks(line.identity, accepted=identify_work(git))


def unmark(state: WindowState, line: AgentListEntry) -> None:
    state.marked.discard(line.identity)
    if line.mark.accepted:
        state.update_agent_marks(line.identity, accepted="")
