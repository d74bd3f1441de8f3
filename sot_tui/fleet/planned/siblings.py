"""Finds the planned task that runs in a terminal, and the other tasks of its list. It needs no engine."""

from __future__ import annotations

from sot_tui.base.errors import UnreadableError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.fleet.planned import task_file

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.planned.task_file import StoredTask


class TaskInList(NamedTuple):
    own: StoredTask
    siblings: tuple[StoredTask, ...]
    """The list's other tasks in their order, without those that have landed or were removed."""


def find_own_task(home: CommHome, environ: Mapping[str, str]) -> TaskInList | None:
    """Return the planned task whose terminal gave a process this environment. None also if that cannot be read."""
    row = environ.get("SOT_WORKSPACE_ID")
    if not row:
        return None
    try:
        contents = task_file.read_task_file(home, environ)
    except UnreadableError:
        return None
    current = [*contents.tasks, *(stored for stored in contents.finished if stored.row)]
    own = next((stored for stored in current if _runs_in(stored, row, environ.get("SOT_WORKSPACE_ROOT", ""))), None)
    if own is None:
        return None
    siblings = (stored for stored in current if stored is not own and stored.task.is_in_list_of(own.task))
    return TaskInList(own, tuple(sorted(siblings, key=lambda stored: stored.task.position)))


def _runs_in(stored: StoredTask, row: str, root: str) -> bool:
    if stored.stage == task_file.STARTING:  # its terminal is stored only once the start is complete
        return stored.owns_folder and stored.task.folder == root
    return stored.row == row
