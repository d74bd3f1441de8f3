"""The part of `sot-tui list` that shows a planned task the other tasks of its list."""

import time
from collections.abc import Sequence

from sot_tui.base.errors import UnreadableError
from sot_tui.base.text import sanitize_line
from sot_tui.git.changed_paths import list_changed_paths
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.fleet.planned.task_file import StoredTask
lazy from sot_tui.fleet.planned.values import PlannedTask

_GIT_SECS = 20.0
"""For all tasks together."""
_MAX_FILES = 20


def format_sibling_tasks(siblings: Sequence[StoredTask], entries: Sequence[list[str]]) -> list[str]:
    """Return each task's entry, with the files that it has changed. A task without an agent has an empty entry."""
    deadline = time.monotonic() + _GIT_SECS
    lines = ["the other tasks of your list:"]
    for sibling, entry in zip(siblings, entries, strict=True):
        task = sibling.task
        if entry:
            lines += entry
        else:
            state = "unknown" if sibling.row else "not started"
            lines.append(sanitize_line(f"  {task.listed_as}  [{state}]  {task.title}"))
        if entry or sibling.row:
            lines.append(sanitize_line(f"    changed: {_describe_changed_files(task, deadline - time.monotonic())}"))
    return lines


def _describe_changed_files(task: PlannedTask, timeout: float) -> str:
    try:
        paths = list_changed_paths(task.folder, task.base, timeout)
    except UnreadableError:
        return "unknown"
    return join_names_with_limit(paths, _MAX_FILES) or "nothing"
