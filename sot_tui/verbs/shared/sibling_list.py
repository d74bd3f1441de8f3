"""The part of `sot-tui list` that shows a planned task the other tasks of its list."""

from __future__ import annotations

import os
import time

from sot_tui.agents import poll_command
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.planned.siblings import find_own_task
from sot_tui.fleet.roster import get_roster
from sot_tui.work import changes
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.values import Fleet

_GIT_SECS = 20.0
"""For all tasks together."""
_MAX_FILES = 20


def format_sibling_tasks(home: CommHome, fleet: Fleet) -> list[str]:
    """Return no lines unless the caller is a planned task that has siblings."""
    task = find_own_task(home, os.environ)
    if not (task and task.siblings):
        return []
    # This command may run outside the agent's sandbox, so git must not be a file that the agent has written.
    os.environ["PATH"] = poll_command.build_trusted_path(os.environ, task.own.task.folder)
    deadline = time.monotonic() + _GIT_SECS
    lines = ["the other tasks of your list:"]
    for sibling in task.siblings:
        agent = get_roster(fleet).find_in_terminal(sibling.row)
        if agent is None or agent.row is None:
            lines.append(f"  {sibling.task.listed_as}  [not started]  {sibling.task.title}")
            continue
        phase = decide_agent_phase(fleet, agent, home.clock.now()).phase.label
        title = sibling.task.title or agent.row.task
        lines.append(f"  @{agent.address or sibling.task.listed_as}  [{phase}]  {title}")
        lines.append(f"    changed: {_describe_changed_files(sibling.task.folder, deadline - time.monotonic())}")
    return list(map(sanitize_line, lines))


def _describe_changed_files(folder: str, timeout: float) -> str:
    files = changes.read_git_snapshot(folder, timeout).files if timeout > 0 else None
    if files is None:
        return "unknown"
    return join_names_with_limit([file.path for file in files], _MAX_FILES) or "nothing"
