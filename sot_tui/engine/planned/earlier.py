"""Finds out whether a listed task is planned, running, merged or rejected. It runs git, so call it in a thread."""

from __future__ import annotations

import difflib
import math
import os
import re
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.base.text import sanitize_line
from sot_tui.engine.planned.lists.reading import EarlierTask, ReadTask
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.planned.task_file import RUNNING
from sot_tui.fleet.planned.task_list import fingerprint
from sot_tui.fleet.planned.values import RESEMBLES, PlanWarning
from sot_tui.work import git
from sot_tui.work.branches import landed
from sot_tui.work.merges import records
from sot_tui.work.timed_process import GitReader

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.planned.task_file import StoredTask, TaskFileContents

_MIN_LIKENESS = 0.85
"""How much of two titles must be the same for one to pass for an edit of the other."""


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
        self._tasks = tasks
        self._listed: set[str] = set()
        """The ids of the tasks whose lines `find` has met unchanged."""

    def find(self, key: str) -> EarlierTask | None:
        """Return what became of the task with this fingerprint, or None if it may be planned.

        Work that was discarded but not rejected also gives None, so that it can be tried again.
        """
        stored = self._by_key.get(key)
        if stored is None:
            return None
        self._listed.add(stored.task.id)
        return self.describe(stored)

    def warn_of_resemblance(self, new_tasks: Iterable[ReadTask]) -> Iterator[PlanWarning]:
        """Warn of each line that may be an earlier task's, edited. Call it once `find` has seen the whole list."""
        gone = {stored.task.title.casefold(): stored for stored in self._tasks if stored.task.id not in self._listed}
        for new in new_tasks:
            if any(key in self._by_key for key in new.keys):
                continue  # the user has put it back, or its work was discarded
            title = _find_similar_title(new.title.casefold(), gone)
            earlier = self.describe(gone[title]) if title else None
            if title and earlier:
                old_title = quote_title(gone[title].task.title)
                problem = f"{quote_title(new.title)} resembles {old_title}, already {earlier.state}"
                yield PlanWarning(RESEMBLES, sanitize_line(problem), line=new.line)

    def describe(self, stored: StoredTask) -> EarlierTask | None:
        """Return what became of a task, or None if its work was discarded. Raises SotError."""
        task = stored.task
        if stored in self._active:
            return EarlierTask("running" if stored.stage == RUNNING else "planned", task.listed_as, task.folder)
        if self._is_merged(stored):
            return EarlierTask("merged", task.listed_as)
        has_folder = self._find_reuse_of_folder(stored) == math.inf and os.path.isdir(task.folder)
        if task.id in self._rejected:  # its folder holds its followers, whether or not that is still there
            return EarlierTask("rejected", task.listed_as, task.folder)
        return EarlierTask("started", task.listed_as, task.folder) if has_folder else None

    def _find_reuse_of_folder(self, stored: StoredTask) -> float:
        """Return when a later task was given this one's folder, or infinity."""
        users = [other for other in self._tasks if other.task.folder == stored.task.folder]
        later = users[users.index(stored) + 1 :]
        return later[0].task.planned_at if later else math.inf

    def _is_merged(self, stored: StoredTask) -> bool:
        task = stored.task
        common = git.find_common_git_folder(stored.task.project)
        for merge in records.read_merge_records(self._home, common):
            if os.path.realpath(merge.folder) != task.folder:
                continue
            is_its_own = int(task.planned_at) <= (parse_timestamp(merge.at) or 0) < self._find_reuse_of_folder(stored)
            if is_its_own and records.is_merge_in_target_branch(common, merge):
                return True
        with suppress(UnreadableError):  # git has pruned the commit, or the base is gone
            if stored.commit:  # it may have been merged in a shell, or on the server
                return landed.compare_commit_with_target_branch(GitReader(common), task.base, stored.commit).is_merged
        return False


def _find_similar_title(title: str, others: Iterable[str]) -> str | None:
    # Comparing the letters of every pair would take seconds for a long list.
    words = set(re.findall(r"\w+", title))
    candidates = [other for other in others if sum(word in other for word in words) >= len(words) // 2]
    return next(iter(difflib.get_close_matches(title, candidates, n=1, cutoff=_MIN_LIKENESS)), None)
