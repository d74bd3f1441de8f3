"""Finds the planned task that runs in a terminal, and the other tasks of its list. It needs no engine."""

from collections.abc import Mapping

from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.task_file import StoredTask, TaskFileContents
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.planned.values import PlannedTask


class TaskInList(Record):
    own: StoredTask
    siblings: tuple[StoredTask, ...]
    """The list's other tasks in their order, without those that have landed or were removed."""


def find_own_task(home: CommHome, environ: Mapping[str, str]) -> TaskInList | None:
    """Return the planned task whose terminal gave a process this environment. None also if that cannot be read."""
    try:
        return read_own_task(home, environ)
    except UnreadableError:
        return None


def read_own_task(home: CommHome, environ: Mapping[str, str]) -> TaskInList | None:
    """Like `find_own_task`, but raises UnreadableError, so that None proves that it is no planned task."""
    row = environ.get("SOT_WORKSPACE_ID")
    if not row:
        return None
    contents = task_file.TASK_FILE.load(home.disk, environ)
    root = environ.get("SOT_WORKSPACE_ROOT", "")
    own = next((stored for stored in _list_current(contents) if _runs_in(stored, row, root)), None)
    return TaskInList(own, list_siblings(contents, own.task)) if own else None


def list_siblings(contents: TaskFileContents, task: PlannedTask) -> tuple[StoredTask, ...]:
    others = (stored for stored in _list_current(contents) if stored.task.id != task.id)
    siblings = (stored for stored in others if stored.task.is_in_list_of(task))
    return tuple(sorted(siblings, key=lambda stored: stored.task.position))


def _list_current(contents: TaskFileContents) -> list[StoredTask]:
    return [*contents.tasks, *(stored for stored in contents.finished if stored.row)]


def _runs_in(stored: StoredTask, row: str, root: str) -> bool:
    if stored.stage == task_file.STARTING:  # its terminal is stored only once the start is complete
        return stored.owns_folder and stored.task.folder == root
    return stored.row == row
