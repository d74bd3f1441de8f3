"""Finds the folders of all tasks, so that a landing never merges a follower into one of them unasked."""

from collections.abc import Mapping

from sot_tui.base.errors import UnreadableError
from sot_tui.fleet.planned.task_file import TASK_FILE
from sot_tui.fleet.queries.branch_titles import collect_task_titles_by_folder
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.values.fleet import Fleet


def read_task_folders(home: CommHome, environ: Mapping[str, str], fleet: Fleet) -> dict[str, str] | None:
    """Return the folder of each task with its title, or None if the task file cannot be read.

    The title is "" if the task's agent has been removed.
    """
    try:
        finished = TASK_FILE.load(home.disk, environ).finished
    except UnreadableError:
        return None
    without_titles = {stored.task.folder: "" for stored in finished}
    return without_titles | collect_task_titles_by_folder(fleet)
