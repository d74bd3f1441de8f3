"""Records the tasks of release 0.6 and earlier, from what the home knew of them and the repository's `merges.json`.

Those releases tie a task to its merge only by its folder and the time. A task that has a record is left alone.
"""

import math
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress

from sot_tui.base.clock import parse_timestamp
from sot_tui.base.errors import SotError
from sot_tui.base.text import short_hash
from sot_tui.git import runner, worktrees
from sot_tui.git.branches import base_branch, landed, refs
from sot_tui.git.merges import records as merge_records
from sot_tui.git.merges.records import MergeRecord
from sot_tui.git.outcomes import turn_refs
from sot_tui.git.outcomes.arrival import WorkArrival
from sot_tui.git.outcomes.current_work import list_committed_files
from sot_tui.git.outcomes.folder_ids import ensure_folder_id
from sot_tui.git.outcomes.task_records import Outcome, RecordEditor, TaskRecord, TaskRecords, get_records_path
from sot_tui.git.runner import GitReader
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.migrations.files import BackedUpFiles
lazy from sot_tui.migrations.unrecorded_tasks import PlannedRun, UnrecordedTasks

_LISTED_SECS = 14 * 86400
"""`finished` shows no older turn, so older tasks need no list of files."""


def _get_time(merge: MergeRecord) -> float:
    return parse_timestamp(merge.at) or 0.0


class PastTasks:
    """Works out the missing records of one repository, whose lock the caller holds. Raises SotError or OSError."""

    def __init__(self, home: CommHome, common: str, tasks: UnrecordedTasks) -> None:
        self._tasks = tasks
        self._common = common
        self._now = home.clock.now()
        self._reader = GitReader(common, runner.WRITE_TIMEOUT_S)
        self._editor = RecordEditor(common)
        self._records = self._editor.records
        self._merges = merge_records.read_merge_records(home, common)
        self._new: list[TaskRecord] = []
        self._claimed: set[tuple[str, str | None]] = {(record.folder, record.result) for record in self._records}
        """The folder and result of each merge that has its record."""
        self._names: dict[str, str] = {}

    def add_planned_tasks(self) -> None:
        known = {record.task_id for record in self._records}
        runs = self._tasks.planned
        for position, run in enumerate(runs):
            if run.id not in known:
                reuses = (later.planned_at for later in runs[position + 1 :] if later.folder == run.folder)
                self._new.append(self._describe_planned_task(run, next(reuses, math.inf)))

    def _describe_planned_task(self, run: PlannedRun, reused_at: float) -> TaskRecord:
        record = TaskRecord(
            id=short_hash(run.id),
            outcome=Outcome.REJECTED if run.is_rejected else Outcome.OPEN,
            changed_at=run.changed_at,
            folder=self._records.to_stored_folder(run.folder),
            title=run.title,
            keys=run.keys,
            task_id=run.id,
            began_at=run.planned_at,
            name=run.name,
            branch=worktrees.branch_name_for_worktree(run.name),
            target=run.base,
            commit=run.commit,
        )
        if reused_at == math.inf:
            record = self._add_worktree(record)
        own_merges = (
            merge
            for merge in self._merges
            if os.path.realpath(merge.folder) == run.folder and int(run.planned_at) <= _get_time(merge) < reused_at
        )
        merge = next(filter(self._has_landed, own_merges), None)
        if merge:
            return self._add_merge(record, merge)
        if record.worktree:
            return record
        return self._judge_without_worktree(record, can_be_restored=run.is_listed and reused_at == math.inf)

    def _add_worktree(self, record: TaskRecord) -> TaskRecord:
        """Tie a record to the worktree in its folder, unless there is none or that has another task."""
        folder = self._records.get_folder(record)
        links = worktrees.read_worktree_links(self._common)
        git_folder = next((own for own, path in links.items() if os.path.realpath(path) == folder), None)
        if git_folder is None:
            return record
        origin = base_branch.read_worktree_origin(git_folder)
        record = record.replace(
            worktree=ensure_folder_id(git_folder), origin=worktrees.format_worktree_origin(origin) if origin else None
        )
        return record if os.path.lexists(f"{folder}/.git") else self._keep_checked_work(record)

    def _keep_checked_work(self, record: TaskRecord) -> TaskRecord:
        """Save the checked work of a task whose folder is gone, if git has not deleted it yet."""
        if not (record.commit and WorkArrival(self._common, record).has_commit(record.commit)):
            return record.replace(commit=None)
        committer = self._reader.read_output_text("log", "-1", "--no-show-signature", "--format=%ce %P", record.commit)
        email, _, parent = committer.partition(" ")
        head = parent if email == runner.PLACEHOLDER_IDENTITY["GIT_COMMITTER_EMAIL"] else record.commit
        origin = record.origin or worktrees.format_worktree_origin(worktrees.WorktreeOrigin(record.target, head))
        turn_refs.keep_commit(self._common, record, record.commit)
        return record.replace(head=head, origin=origin)

    def _judge_without_worktree(self, record: TaskRecord, *, can_be_restored: bool) -> TaskRecord:
        """Judge a task that git no longer lists, and whose merge is not among the last hundred."""
        arrival = WorkArrival(self._common, record)
        with suppress(SotError):  # its target is gone
            if arrival.holds_recorded_work():
                return record.replace(outcome=Outcome.LANDED, target=arrival.target, result=arrival.target_commit)
        if record.outcome is Outcome.REJECTED:
            return record.replace(commit=None)
        discarded = f"{landed.DISCARDED_REFS}/{record.branch}"
        if record.commit is None or self._reader.read_output_text("for-each-ref", "--count=1", discarded):
            return record.replace(outcome=Outcome.REMOVED, commit=None)
        if not arrival.has_commit(record.commit):
            return record.replace(outcome=Outcome.UNKNOWN, commit=None)
        if can_be_restored:
            return self._keep_checked_work(record.replace(worktree=record.id))
        return record.replace(outcome=Outcome.REMOVED)

    def _has_landed(self, merge: MergeRecord) -> bool:
        if merge.target not in self._names:
            self._names[merge.target] = refs.find_present_name(self._reader, merge.target)
        return merge_records.is_merge_in_target_branch(self._common, merge.replace(target=self._names[merge.target]))

    def _add_merge(self, record: TaskRecord, merge: MergeRecord) -> TaskRecord:
        self._claimed.add((record.folder, merge.new))
        merged = (task for task in self._tasks.merged if task.commit == merge.new)
        task = next((task for task in merged if os.path.realpath(task.folder) == os.path.realpath(merge.folder)), None)
        if task:
            record = record.replace(
                title=record.title or task.title,
                task_id=record.task_id or task.task_id,
                began_at=record.began_at or task.started_at,
                cost=task.cost,
            )
        return record.replace(
            outcome=Outcome.NO_CHANGE if merge.method == merge_records.CLEAN_UP else Outcome.LANDED,
            changed_at=_get_time(merge),
            seen_at=_get_time(merge),
            branch=merge.branch,
            target=self._names[merge.target],
            origin=merge.origin or None,
            head=merge.tip,
            commit=merge.tip,
            tree=runner.read_git_or_empty(self._common, "rev-parse", "-q", "--verify", f"{merge.tip}^{{tree}}") or None,
            files=self._list_files(merge),
            result=merge.new,
            is_own_landing=True,
        )

    def _list_files(self, merge: MergeRecord) -> dict[str, tuple[float, ...]] | None:
        if _get_time(merge) < self._now - _LISTED_SECS:
            return {}
        with suppress(SotError):
            span = f"{merge.start or merge.old}..{merge.tip}"
            commits = runner.read_git(self._common, "rev-list", f"-n{landed.MAX_COMPARED_COMMITS}", span, "--").split()
            return {path: (at,) for path, at in list_committed_files(self._common, commits).items()}
        return None

    def add_other_merges(self, before: float) -> None:
        """Add the tasks that were started by hand, and that we have landed."""
        for merge in self._merges:
            if _get_time(merge) >= int(before):
                continue
            folder = self._records.to_stored_folder(merge.folder)
            record_id = short_hash(f"{merge.id} {merge.folder}")
            is_known = (folder, merge.new) in self._claimed or record_id in self._records.by_id
            if is_known or folder == os.pardir or self._has_later_record(folder, merge) or not self._has_landed(merge):
                continue
            name = worktrees.worktree_name_from_path(merge.folder, os.path.dirname(self._common))
            self._new.append(self._add_merge(TaskRecord(record_id, Outcome.LANDED, 0.0, folder, name=name), merge))

    def _has_later_record(self, folder: str, merge: MergeRecord) -> bool:
        """Return whether the folder has been recorded since. That record knows better, as after an undo."""
        in_folder = self._records.list_in_folder(os.path.join(self._common, folder))
        return any((record.seen_at or 0.0) >= _get_time(merge) for record in in_folder)

    def add_awaited_work(self) -> None:
        """Add the worktrees that were removed while a follower waited for them."""
        for work in self._tasks.awaited:
            path = work.folder
            folder = self._records.to_stored_folder(path)
            is_known = self._records.find_in_folder(path) or any(record.folder == folder for record in self._new)
            if not (is_known or os.path.lexists(path)):
                record = TaskRecord(short_hash(path), Outcome.OPEN, work.seen_at, folder, seen_at=work.seen_at)
                self._new.append(record.replace(branch=work.branch, target=work.base, commit=work.commit or None))

    def save(self, files: BackedUpFiles) -> None:
        if self._new:
            path = get_records_path(self._common)
            files.prepare_change(path)
            self._editor.save(*_fold_into(self._records, sorted(self._new, key=lambda record: record.changed_at)))
            files.disk.flush_folder(os.path.dirname(path))


def _fold_into(records: TaskRecords, new: Sequence[TaskRecord]) -> Iterator[TaskRecord]:
    """Yield the records to save. A command or another home may have recorded a task already, without its line."""
    for record in new:
        unnamed = (other for other in records.list_in_folder(records.get_folder(record)) if not other.task_id)
        same = (
            other
            for other in unnamed
            if (record.result and other.result == record.result)
            or (record.worktree and other.worktree == record.worktree)
        )
        other = next(same, None)
        if other is None:
            yield record
        else:
            yield other.replace(
                task_id=record.task_id, title=record.title or other.title, keys=record.keys, began_at=record.began_at
            )
