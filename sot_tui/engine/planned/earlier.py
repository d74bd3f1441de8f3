"""Finds out whether a listed task is planned, running, merged or rejected. It runs git, so call it in a thread."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.engine.planned.lists.reading import EarlierTask
from sot_tui.fleet.planned.task_file import RUNNING
from sot_tui.fleet.planned.task_list import fingerprint
from sot_tui.work import git
from sot_tui.work.branches import landed
from sot_tui.work.merge import records
from sot_tui.work.timed_process import GitReader

if TYPE_CHECKING:
    from collections.abc import Container

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.planned.task_file import StoredTask, TaskFileContents


class EarlierTasks:
    """An index of one project's planned, running and finished tasks, by the fingerprints of their list items.

    It keeps a list that is planned a second time from repeating work.
    """

    def __init__(self, home: CommHome, project: str, contents: TaskFileContents, rejected: Container[str]) -> None:
        """`rejected` has the ids of the tasks that the user has rejected."""
        self._rejected = rejected
        self._home = home
        self._active = contents.tasks
        tasks = [stored for stored in (*contents.finished, *contents.tasks) if stored.task.project == project]
        self._by_key = {key: stored for stored in tasks for key in stored.keys or (fingerprint(stored.task.text),)}
        self._latest_in = {stored.task.folder: stored for stored in tasks}

    def find(self, key: str) -> EarlierTask | None:
        """Return what became of the task with this fingerprint, or None if it may be planned.

        Work that was discarded but not rejected also gives None, so that it can be tried again.
        """
        stored = self._by_key.get(key)
        if stored is None:
            return None
        task = stored.task
        if stored in self._active:
            return EarlierTask("running" if stored.stage == RUNNING else "planned", task.listed_as, task.folder)
        if self._is_merged(stored):
            return EarlierTask("merged", task.listed_as)
        has_folder = self._latest_in[task.folder] is stored and os.path.isdir(task.folder)
        if task.id in self._rejected:  # its folder holds its followers, whether or not that is still there
            return EarlierTask("rejected", task.listed_as, task.folder)
        return EarlierTask("started", task.listed_as, task.folder) if has_folder else None

    def _is_merged(self, stored: StoredTask) -> bool:
        task = stored.task
        common = git.find_common_git_folder(stored.task.project)
        for merge in records.read_merge_records(self._home, common):
            if os.path.realpath(merge.folder) != task.folder:
                continue
            is_after_planning = (parse_timestamp(merge.at) or 0) >= int(task.planned_at)
            if is_after_planning and records.is_merge_in_target_branch(common, merge):
                return True
        with suppress(UnreadableError):  # git has pruned the commit, or the base is gone
            if stored.commit:  # it may have been merged in a shell, or on the server
                return landed.compare_commit_with_target_branch(GitReader(common), task.base, stored.commit).is_merged
        return False
