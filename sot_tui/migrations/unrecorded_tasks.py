"""The tasks that wait in the home for their repository's migration: `tui/unrecorded-tasks.json`.

Up to release 0.6, only the home knew a repository's tasks. The engine goes on changing the files that held them, while
the repository may be on a disk that is mounted much later. So one step copies here what the other will need.
"""

from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.records import Record


class PlannedRun(Record):
    """A planned task that has run in a worktree."""

    id: str
    title: str
    keys: tuple[str, ...]
    folder: str
    name: str
    base: str
    planned_at: float
    changed_at: float
    commit: str | None
    """Its checked work."""
    is_rejected: bool
    is_listed: bool


class CheckedMerge(Record):
    """A task, planned or not, that was checked and then merged as `commit`."""

    folder: str
    commit: str
    title: str
    task_id: str | None
    started_at: float | None
    cost: float | None


class AwaitedWorktree(Record):
    """What was last seen in a worktree for whose merge a task or a prompt waited."""

    folder: str
    branch: str = ""
    base: str = ""
    commit: str = ""
    seen_at: float = 0.0


class UnrecordedTasks(Record):
    """What the home knows of one project. The file has these by the project's folder, or else by its git folder."""

    planned: tuple[PlannedRun, ...] = ()
    merged: tuple[CheckedMerge, ...] = ()
    awaited: tuple[AwaitedWorktree, ...] = ()

    def join(self, other: UnrecordedTasks) -> UnrecordedTasks:
        """Return the entries of both. Of two about the same task, `other` has the later."""
        return UnrecordedTasks(
            tuple({run.id: run for run in (*self.planned, *other.planned)}.values()),
            tuple({(merge.folder, merge.commit): merge for merge in (*self.merged, *other.merged)}.values()),
            tuple({work.folder: work for work in (*self.awaited, *other.awaited)}.values()),
        )


def get_path(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/unrecorded-tasks.json"
