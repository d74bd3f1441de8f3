"""The part of `sot-tui list` that shows a planned task the other tasks of its list."""

from __future__ import annotations

import os
import time

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.planned.siblings import find_own_task
from sot_tui.fleet.roster import get_roster
from sot_tui.work import changes
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.planned.task_file import StoredTask
    from sot_tui.fleet.values import Fleet

_GIT_SECS = 20.0
"""For all tasks together."""
_MAX_FILES = 20


def format_sibling_tasks(home: CommHome, fleet: Fleet) -> list[str]:
    """Return no lines unless the caller is a planned task that has siblings."""
    task = find_own_task(home, os.environ)
    if not (task and task.siblings):
        return []
    deadline = time.monotonic() + _GIT_SECS
    lines = ["the other tasks of your list:"]
    for sibling in task.siblings:
        if not sibling.row:
            lines.append(f"  {sibling.task.listed_as}  [not started]  {sibling.task.title}")
            continue
        lines.append(_describe_started_task(fleet, sibling, home.clock.now()))
        lines.append(f"    changed: {_describe_changed_files(sibling.task.folder, deadline - time.monotonic())}")
    return list(map(sanitize_line, lines))


def _describe_started_task(fleet: Fleet, sibling: StoredTask, now: float) -> str:
    # A sandbox may hide the engine and its terminals. The registry still has the address.
    agents = (agent for agent in get_roster(fleet) if agent.is_local and agent.workspace_id == sibling.row)
    agent = next(agents, None)
    name = agent.address if agent and agent.address else sibling.task.listed_as
    if agent is None or agent.row is None:
        return f"  @{name}  [unknown]  {sibling.task.title}"
    phase = decide_agent_phase(fleet, agent, now).phase
    return f"  @{name}  [{phase.label}]  {sibling.task.title or agent.row.task_first_line}"


def _describe_changed_files(folder: str, timeout: float) -> str:
    files = changes.read_git_snapshot(folder, timeout).files if timeout > 0 else None
    if files is None:
        return "unknown"
    return join_names_with_limit([file.path for file in files], _MAX_FILES) or "nothing"
