"""Says how to get back a worktree whose folder is gone. Every command that meets one takes its sentence from here.

It writes nothing, and gives no advice that would be refused, as for a task that was merged before its folder went.
"""

import os
import shlex
from collections.abc import Collection
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.git import repos, worktrees
from sot_tui.git.outcomes import lost_folders, unrecorded
from sot_tui.git.outcomes.arrival import WorkArrival
from sot_tui.git.outcomes.known_repositories import find_records_of_folder
from sot_tui.git.outcomes.task_records import TaskRecord, TaskRecords, read_task_records
from sot_tui.git.worktrees import Repository


class WayBack(Record):
    """A deleted worktree that can be brought back."""

    records: TaskRecords
    record: TaskRecord

    @property
    def folder(self) -> str:
        return self.records.get_folder(self.record)

    @property
    def fact(self) -> str:
        return f"is gone, but git has kept its {'work' if self.record.has_kept_work else 'branch'}"

    @property
    def command(self) -> str:
        if self.record.origin:
            return lost_folders.format_restore_command(self.record.name)
        # We did not make it. Without the option, git refuses a path that it still lists.
        return shlex.join(["git", "worktree", "add", "--force", self.folder, self.record.branch])

    def describe(self, *, is_for_shell: bool = True) -> str:
        """Return the sentence. It names the project, unless it is for this process's shell and that is there."""
        where = ""
        if not (is_for_shell and _find_current_repository() == self.records.common):
            where = f", run in {paths.abbreviate_home(self.records.project, os.path.expanduser('~'))}"
        sentence = f"its folder {self.fact}; to get it back{where}: {self.command}"
        return sanitize_line(sentence, len(sentence) + 1)

    def describe_with_branch(self) -> str:
        return f"{sanitize_line(self.record.branch)}: {self.describe()}"


def _find_current_repository() -> str | None:
    with suppress(SotError, OSError):
        return repos.find_common_git_folder(os.getcwd())
    return None


def find_way_back(folder: str) -> WayBack | None:
    """Return how to get back the worktree that held `folder`. None if the folder is there, or if no way is known."""
    if not os.path.isabs(folder) or os.path.lexists(f"{folder}/.git"):
        return None
    with suppress(SotError, OSError):  # the caller then says only what it knows
        records = find_records_of_folder(os.environ, folder)
        record = records.find_in_folder(folder) if records else None
        if records and record:
            return _find_in_repository(records, records.get_folder(record))
        located = unrecorded.locate(folder, _find_current_repository())
        if located:
            common, top = located
            return _find_in_repository(read_task_records(common), top)
    return None


def _find_in_repository(records: TaskRecords, top: str) -> WayBack | None:
    if os.path.lexists(f"{top}/.git"):
        return None
    record = records.find_in_folder(top)
    if record and lost_folders.is_restorable(records, record):
        return WayBack(records, record) if _has_something_to_restore(records, record) else None
    record = unrecorded.build_record(records, top)
    return WayBack(records, record) if record else None


def _has_something_to_restore(records: TaskRecords, record: TaskRecord) -> bool:
    arrival = WorkArrival(records.common, record)
    return bool(record.commit or arrival.tip) and not arrival.holds_all_work()


def list_ways_back(repo: Repository, names: Collection[str] = ()) -> list[WayBack]:
    """List a repository's deleted worktrees that can be brought back, whether or not git still lists them.

    With `names`, only the worktrees with those short names are examined, since each takes several git commands.
    """
    ways = []
    with suppress(SotError, OSError):
        records = read_task_records(repos.find_common_git_folder(repo.main.path))
        recorded = [records.get_folder(record) for record in records if lost_folders.is_restorable(records, record)]
        for top in dict.fromkeys((*recorded, *unrecorded.list_missing_folders(repo))):
            if not names or worktrees.worktree_name_from_path(top, repo.project_path) in names:
                with suppress(SotError):
                    ways.append(_find_in_repository(records, top))
    return [way for way in ways if way]


def find_way_back_by_name(name: str) -> WayBack | None:
    """Look for a deleted worktree of the current project by its short name, or as `wt/NAME` or `PROJECT/NAME`."""
    with suppress(SotError, OSError):
        repo = repos.find_repository(os.getcwd())
        short_name = name.removeprefix(f"{os.path.basename(repo.project_path)}/").removeprefix(worktrees.BRANCH_PREFIX)
        return next(iter(list_ways_back(repo, [short_name])), None)
    return None
