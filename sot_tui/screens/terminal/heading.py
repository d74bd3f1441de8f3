"""The line above the pane. Where it is too long, what repeats the list or the agent's name goes before any fact."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from textual.content import Content

from sot_tui.base import paths
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.overview import STATE_LABELS, AgentListEntry
from sot_tui.fleet.terminals import get_terminal_program_name
from sot_tui.fleet.values import Fleet, State
from sot_tui.screens import show
from sot_tui.screens.changes.status_text import find_git_status
from sot_tui.work.summary import ALL_COMMITTED

if TYPE_CHECKING:
    from collections.abc import Sequence


def format_pane_header(
    fleet: Fleet, line: AgentListEntry, now: float, view_status: str, width: int, git: Sequence[str] = ()
) -> Content:
    """Return the header line above the terminal. `view_status` is shown at its right end."""
    right = f"  {view_status} " if view_status else ""
    room = max(1, width - len(right))
    details, repeats = _list_details(fleet, line, now, git)
    title = show.sanitize(line.label.title or line.caption)
    left = _join(line, title, details)
    for repeat in filter(None, repeats):
        if left.cell_length > room and repeat in details:
            details.remove(repeat)
            left = _join(line, title, details)
    if left.cell_length > room:
        left = _join(line, show.fit_to_width(title, room * (3 if line.has_result else 2) // 5).rstrip(), details)
    return left.truncate(room, ellipsis=True, pad=True) + Content.styled(right, "$faint")


def _list_details(fleet: Fleet, line: AgentListEntry, now: float, git: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the phrases after the name, and those among them that say nothing new, the least useful first."""
    agent, row, session = line.agent, line.agent.row, line.agent.session
    address = agent.mention if agent.is_registered else ""
    if line.state is State.YOU:
        return [address], []
    folder = agent.work_folder
    if folder == agent.root:
        folder = (row and (row.folder or row.root)) or (session and session.folder) or agent.root
    home = fleet.user_home or ("" if line.machine else os.path.expanduser("~"))
    folder = paths.abbreviate_home(folder, home)
    status = agent.status(now)
    is_read = line.has_result and line.state is State.IDLE
    state_name = STATE_LABELS[State.DONE] if is_read else line.state_label
    if line.has_result and (check := get_current_check(agent, now)) and check.held:
        state_name = "Unfinished"
    state_name += "?" * (status.state is State.WORKING and status.is_doubted)
    program = "" if line.label.place else line.label.kind or get_terminal_program_name(row)
    program = "" if program == state_name.lower() or (line.is_named_after_project and not line.label.title) else program
    details = [
        state_name,
        line.machine and line.label.title and f"on {line.machine}",
        agent.stray_folder and f"works in {paths.abbreviate_home(agent.stray_folder, home)}, not in its own folder",
        line.label.kind_and_location if line.label.place else "",
        *git,
        program,
        folder,
        address,
    ]
    name = line.name.partition("@")[0].rpartition("/")[2]
    checkout = find_git_status(fleet, line)
    repeats = [
        ALL_COMMITTED if checkout and checkout.totals and not checkout.totals.files else "",
        address if name in address else "",
        folder if folder.endswith(name) else "",
        f"wt/{name}",
        line.label.kind,
    ]
    return details, repeats


def _join(line: AgentListEntry, title: str, details: Sequence[str]) -> Content:
    parts = (
        show.make_sanitized_content(title, "b"),
        show.make_sanitized_content(line.mark.note, "i"),
        show.make_sanitized_content(" · ".join(filter(None, details)), "$second"),
    )
    return Content("  ").join(filter(None, parts))
