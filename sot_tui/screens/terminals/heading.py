"""The line above the pane. If it is too long, details that only repeat the list or the agent's name are cut first."""

import os
from collections.abc import Sequence

from textual.content import Content

from sot_tui.base import paths
from sot_tui.fleet.status.signs import name_state
from sot_tui.fleet.terminals import get_terminal_program_name
from sot_tui.fleet.values.states import State
from sot_tui.git.summary import ALL_COMMITTED
from sot_tui.screens import show
from sot_tui.screens.reviews.status_text import find_git_status
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.fleet import Fleet


def format_pane_header(
    fleet: Fleet, line: AgentListEntry, now: float, view_status: str, width: int, git: Sequence[str] = ()
) -> Content:
    """Return the header line above the terminal. `view_status` is shown at its right end.

    If the line is too long, the details that repeat something go first, one at a time. Then the title is shortened to
    leave room for the other details, and finally the end of the line is cut off.
    """
    right = f"  {view_status} " if view_status else ""
    room = max(1, width - len(right))
    details, repeats = _list_details(fleet, line, now, git)
    title = show.sanitize(line.label.title or line.caption)
    left = _join(line, title, details)
    for repeat in filter(None, repeats):
        if left.cell_length > room and repeat in details:
            details.remove(repeat)
            left = _join(line, title, details)
    if left.cell_length > room and any(details):
        title_cells = room * 3 // 5 if line.has_result else room * 2 // 5
        left = _join(line, show.fit_to_width(title, title_cells).rstrip(), details)
    return left.truncate(room, ellipsis=True, pad=True) + Content.styled(right, "$faint")


def _list_details(fleet: Fleet, line: AgentListEntry, now: float, git: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the phrases after the name, and those among them that say nothing new, the least useful first."""
    agent = line.agent
    row = line.agent.row
    address = agent.mention if agent.is_registered else ""
    if line.state is State.YOU:
        return [address], []
    home = fleet.user_home
    if not home and not line.machine:
        home = os.path.expanduser("~")
    folder = paths.abbreviate_home(_get_current_folder(line), home)
    state_name = _describe_state(line, now)
    program = "" if line.label.place else line.label.kind or get_terminal_program_name(row)
    if program == state_name.lower() or (line.is_named_after_project and not line.label.title):
        program = ""
    stray_note = ""
    if agent.stray_folder:
        stray_note = f"works in {paths.abbreviate_home(agent.stray_folder, home)}, not in its own folder"
    details = [
        state_name,
        f"on {line.machine}" if line.machine and line.label.title else "",
        stray_note,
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
    if line.has_result and line.label.title:  # a task is known by its title, and the list has its state
        details = [detail for detail in details if detail not in {address, folder}]
        repeats.append(state_name)
    return details, repeats


def _get_current_folder(line: AgentListEntry) -> str:
    """Return the folder in which the agent works now. Its root is the last resort, because it may have moved on."""
    agent = line.agent
    if agent.work_folder != agent.root:
        return agent.work_folder
    if agent.row and (agent.row.folder or agent.row.root):
        return agent.row.folder or agent.row.root
    if agent.session and agent.session.folder:
        return agent.session.folder
    return agent.root


def _describe_state(line: AgentListEntry, now: float) -> str:
    """Return the agent's state in a word. A question mark means that the evidence for "working" is in doubt."""
    status = line.agent.status(now)
    state_name = name_state(line)
    if status.state is State.WORKING and status.is_doubted:
        state_name += "?"
    return state_name


def _join(line: AgentListEntry, title: str, details: Sequence[str]) -> Content:
    parts = (
        show.make_sanitized_content(title, "b"),
        show.make_sanitized_content(line.mark.note, "i"),
        show.make_sanitized_content(" · ".join(filter(None, details)), "$second"),
    )
    return Content("  ").join(filter(None, parts))
