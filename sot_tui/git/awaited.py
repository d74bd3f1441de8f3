"""Finds out whether the work that a task waits for is merged.

While its worktree is there, git tells. Afterwards the repository's record of the task does.
"""

import os
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base.errors import SotError, UnreadableError
from sot_tui.base.records import Record
from sot_tui.git import changes
from sot_tui.git.branches import start_point
from sot_tui.git.outcomes import judging, recording
from sot_tui.git.outcomes.arrival import WorkArrival
from sot_tui.git.outcomes.known_repositories import find_records_of_folder, remember_repository
from sot_tui.git.outcomes.task_records import Outcome
from sot_tui.git.pulls import matching, tracking
lazy from sot_tui.comm.home import CommHome

FETCH_SECS = 120.0
GONE_SECS = 20.0
"""How often the base of a pushed branch is fetched, and how often a removed worktree's work is looked for."""


class AwaitedWork(Record):
    """The state of the work in one worktree."""

    repository: str = ""
    """The git folder that the project's worktrees share."""
    base: str = ""
    is_pushed: bool = False
    is_merged: bool = False
    is_gone: bool = False


class AwaitedWorkReader:
    """Follows the work in one worktree. Its calls block, and raise SotError or OSError.

    It keeps the last snapshot, and the times of the next fetch and search, so it runs no git while nothing changes.
    """

    def __init__(self, home: CommHome, environ: Mapping[str, str], folder: str, since: float) -> None:
        """`since` is when the wait began. What was seen earlier may be about another worktree of the same name."""
        self._home = home
        self._folder = folder
        self._since = since
        self._environ = environ
        self._snapshot: changes.GitSnapshot | None = None
        self._work = AwaitedWork()
        self._stamp = object()
        self._fetch_due = 0.0
        self._search_due = 0.0

    def read(self, stamp: object, checked_commit: str) -> AwaitedWork:
        """Return the work's state. `stamp` changes when its files may have; `checked_commit` holds them, if known."""
        now = self._home.clock.monotonic()
        if self._work.is_pushed and not self._work.is_merged and now >= self._fetch_due:
            self._fetch_due = now + FETCH_SECS
            with suppress(SotError):
                tracking.record_merged_pull_requests(self._home, [self._folder])
                start_point.choose_start_point(self._work.repository, self._work.base)  # fetches it
            self._snapshot = None
        if not os.path.lexists(f"{self._folder}/.git"):
            if now >= self._search_due:
                self._work = self._find_removed_work()
                self._snapshot = None
                self._search_due = now + GONE_SECS
        elif not self._snapshot or self._snapshot.is_outdated() or (stamp, checked_commit) != self._stamp:
            self._work = self._read_worktree(checked_commit)
            self._stamp = (stamp, checked_commit)
            self._search_due = 0.0
        return self._work

    def _read_worktree(self, checked_commit: str) -> AwaitedWork:
        """Read the worktree, and have it recorded if one commit holds all of its work."""
        snapshot = changes.read_git_snapshot(self._folder)
        tree = snapshot.work_tree
        if snapshot.files is None:
            raise UnreadableError(", ".join(snapshot.notes))
        has_work = bool(snapshot.files) or snapshot.has_landed
        # The first reading shows that the record is about the awaited worktree, and not an earlier one of its name.
        is_due = snapshot.clean or checked_commit or self._work == AwaitedWork()
        if tree.git_folder != tree.common and has_work and is_due:
            remember_repository(self._environ, tree.common)
            recording.record_work(self._folder, recording.TaskLabel(checked_commit=checked_commit or None))
        self._snapshot = snapshot
        return AwaitedWork(
            repository=tree.common,
            base=tree.base,
            is_pushed=bool(matching.fingerprint_pushed_state_of_branch(tree)),
            is_merged=snapshot.to_git_status_summary().is_merged,
        )

    def _find_removed_work(self) -> AwaitedWork:
        records = find_records_of_folder(self._environ, self._folder)
        record = records.find_in_folder(self._folder) if records else None
        if records is None or record is None or (record.seen_at or 0.0) < int(self._since):
            return AwaitedWork(is_gone=True)
        records = judging.read_current_records(records.common)
        record = records.by_id.get(record.id, record)
        with suppress(UnreadableError):  # its base is gone too
            record = judging.judge_task(records, record)
        is_merged = record.outcome in {Outcome.LANDED, Outcome.NO_CHANGE}
        base = WorkArrival(records.common, record).target if is_merged else record.target
        return AwaitedWork(records.common, base, self._work.is_pushed, is_merged, is_gone=True)
