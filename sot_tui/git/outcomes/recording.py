"""Writes a task's record when something happens to it: its start, a turn's end, its landing, its removal or an undo.

Its refs are deleted only after the record says that it has landed, or once they are saved as discarded work.
The functions block, and raise SotError or OSError.
"""

import os
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress

from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.git import checkout as checkouts, repos, runner, worktrees
from sot_tui.git.branches import base_branch
from sot_tui.git.checkout import Checkout
from sot_tui.git.merges import uncommitted
from sot_tui.git.outcomes import turn_refs
from sot_tui.git.outcomes.arrival import WorkArrival
from sot_tui.git.outcomes.current_work import CurrentWork, list_committed_files, read_current_work
from sot_tui.git.outcomes.folder_ids import ensure_folder_id, make_id, read_folder_id, write_folder_id
from sot_tui.git.outcomes.task_records import Outcome, RecordEditor, TaskRecord, edit_task_records, read_task_records

_TITLE_CHARS = 200
_MAX_LISTED_FILES = 300
_MAX_TIMES_OF_FILE = 20
_FINAL = frozenset({Outcome.LANDED, Outcome.NO_CHANGE})


class TaskLabel(Record):
    """What the engine knows about the task in a worktree, and git does not."""

    task_id: str | None = None
    title: str = ""
    keys: tuple[str, ...] = ()
    planned_at: float | None = None
    is_rejected: bool | None = None
    finished_at: float | None = None
    checked_commit: str | None = None
    cost: float | None = None


NO_LABEL = TaskLabel()


def close_record(editor: RecordEditor, record: TaskRecord) -> None:
    """Save a record whose work is safe elsewhere, and delete its refs."""
    editor.save(record)
    turn_refs.release_commits(editor.records.common, record)


def mark_as_landed(record: TaskRecord, arrival: WorkArrival) -> TaskRecord:
    """Return the record of a task that was merged by someone else."""
    return record.replace(
        outcome=Outcome.LANDED, changed_at=time.time(), target=arrival.target, result=arrival.target_commit or None
    )


class _WorktreeRecord:
    """The record of the task that is in one worktree now. Use it only while the records are locked."""

    def __init__(self, editor: RecordEditor, checkout: Checkout, label: TaskLabel) -> None:
        self._editor = editor
        self._checkout = checkout
        self._label = label
        self._now = time.time()
        self._worktree_id = ensure_folder_id(checkout.git_folder)
        origin = base_branch.read_worktree_origin(checkout.git_folder)
        self._origin = worktrees.format_worktree_origin(origin) if origin else None

    @property
    def record(self) -> TaskRecord | None:
        return self._editor.records.find_in_worktree(self._worktree_id)

    def find_noticed_landing(self, result: str) -> TaskRecord | None:
        """Return the record of this worktree that already says that it has landed with the commit `result`."""
        records = self._editor.records.list_in_folder(self._checkout.top)
        return next((item for item in records if item.worktree == self._worktree_id and item.result == result), None)

    def start_record(self) -> TaskRecord:
        name = worktrees.worktree_name_from_path(self._checkout.top, os.path.dirname(self._checkout.common))
        record = TaskRecord(make_id(), Outcome.OPEN, self._now, "", worktree=self._worktree_id, name=name, files={})
        earlier = self.record
        return self.describe(record.replace(began_at=earlier.changed_at) if earlier else record)

    def describe(self, record: TaskRecord) -> TaskRecord:
        """Add where the worktree is now and, until the task has landed, what the engine knows of it."""
        checkout = self._checkout
        label = self._label
        records = self._editor.records
        record = record.replace(folder=records.to_stored_folder(checkout.top), seen_at=self._now)
        record = record.replace(turn=label.finished_at or record.turn)
        if record.outcome in _FINAL and record.task_id:
            return record
        # A list's line and its title belong to the first work that lands. What follows in that folder is another task.
        has_line_landed = label.planned_at is not None and any(
            other.task_id == label.task_id and other.outcome is Outcome.LANDED and other.id != record.id
            for other in records
        )
        if label.planned_at and not has_line_landed:
            record = record.replace(keys=label.keys or record.keys, began_at=label.planned_at)
        return record.replace(
            task_id=label.task_id or record.task_id,
            title=sanitize_line(label.title, _TITLE_CHARS) or record.title,
            cost=record.cost if has_line_landed else label.cost or record.cost,
            branch=checkout.branch or record.branch,
            target=record.target if record.outcome in _FINAL else checkout.base or record.target,
            origin=self._origin,
        )

    def read_work(self, earlier: TaskRecord | None = None) -> CurrentWork:
        return read_current_work(
            self._checkout,
            is_ours=self._origin is not None,
            checked_commit=self._label.checked_commit,
            now=self._label.finished_at or self._now,
            earlier=earlier,
        )

    def update(self, *, is_known_whole: bool) -> None:
        """Bring the record up to date with the worktree's files."""
        record = self.record
        is_new_turn = record is None or self._label.finished_at not in {None, record.turn}
        work = self.read_work(None if is_new_turn or is_known_whole else record)
        if record and record.outcome not in _FINAL:
            record = self._close_if_merged(self.describe(record), work)
        if work.is_unmerged:
            self.keep_work(self._choose_record_for(work, record), work)
        elif record is None:
            self._record_task_without_work(work)
        elif record.outcome in _FINAL:
            self._editor.save(self.describe(record))
        else:  # the refs of what it has taken back stay
            self._editor.save(self._with_decision(record.replace(head=self._checkout.head, commit=None, tree=None)))

    def _close_if_merged(self, record: TaskRecord, work: CurrentWork) -> TaskRecord:
        """Notice that the user, the agent or a forge has merged the task since it was last recorded."""
        if not self._checkout.base or (work.is_unmerged and work.commit == record.commit):
            return record
        arrival = WorkArrival(self._checkout.common, record, self._checkout.base)
        # The recorded commit may be a snapshot, whose files have been committed and merged since.
        has_recorded_files = record.commit is not None and work.tree == record.tree
        if not work.is_unmerged and (has_recorded_files or arrival.holds_own_branch()):
            files = record.files if work.tree == record.tree else None  # its last changes were never seen unmerged
            record = record.replace(head=self._checkout.head, commit=work.commit, tree=work.tree, files=files)
        elif not arrival.holds_recorded_work():
            return record
        record = mark_as_landed(record, arrival)
        close_record(self._editor, record)
        return record

    def _choose_record_for(self, work: CurrentWork, record: TaskRecord | None) -> TaskRecord | None:
        """Return the record to which unmerged work belongs, or None if it has landed outside its base."""
        if record is None or (record.outcome in _FINAL and record.tree != work.tree):
            return self.start_record()
        if record.outcome in _FINAL and work.commit and WorkArrival(self._checkout.common, record).holds(work.commit):
            return None
        # If it had landed, the target has been reset since.
        return self.describe(record.replace(result=None, is_own_landing=False))

    def _record_task_without_work(self, work: CurrentWork) -> None:
        record = self.start_record()
        if self._label.planned_at:
            self._editor.save(self._with_decision(record))
        self._close_if_merged(record, work)

    def keep_work(self, record: TaskRecord | None, work: CurrentWork) -> None:
        if record is None:
            return
        if record.origin and work.commit:
            turn_refs.keep_commit(self._checkout.common, record, work.commit)
        changed_at = self._label.finished_at or self._now
        changed: list[str] = []
        if work.tree != record.tree or work.tree is None:
            record = record.replace(changed_at=changed_at)
        if record.tree and work.tree and work.tree != record.tree:
            with suppress(SotError):  # in a worktree that is not ours, git may have pruned the earlier tree
                changed = repos.list_changed_files(self._checkout.top, record.tree, work.tree)
        record = _with_files(record, work.files, dict.fromkeys(changed, changed_at))
        record = record.replace(head=self._checkout.head, commit=work.commit, tree=work.tree)
        self._editor.save(self._with_decision(record))

    def _with_decision(self, record: TaskRecord) -> TaskRecord:
        is_rejected = self._label.is_rejected
        if is_rejected is None:
            is_rejected = record.outcome is Outcome.REJECTED
        outcome = Outcome.REJECTED if is_rejected else Outcome.OPEN
        return record if outcome is record.outcome else record.replace(outcome=outcome, changed_at=self._now)


def _with_files(record: TaskRecord, files: Mapping[str, float], changed_again: Mapping[str, float]) -> TaskRecord:
    """Add changed files. A known one gets no time from `files`, since committing it later is no change."""
    merged = {path: (at,) for path, at in files.items()} | (record.files or {})
    for path in changed_again.keys() & (record.files or {}).keys():
        merged[path] = (*merged[path], changed_again[path])[-_MAX_TIMES_OF_FILE:]
    return record.replace(files=dict(sorted(merged.items())[:_MAX_LISTED_FILES]))


@contextmanager
def _open_worktree(folder: str, label: TaskLabel) -> Iterator[tuple[RecordEditor, _WorktreeRecord]]:
    # The worktree is read under the lock, so that what was read before a landing cannot be written after it.
    with edit_task_records(repos.find_common_git_folder(folder)) as editor:
        yield editor, _WorktreeRecord(editor, checkouts.find_checkout(folder), label)


def record_start(folder: str, label: TaskLabel) -> None:
    """Record the planned task for which a worktree was made, so that its line is known whoever lands it."""
    with _open_worktree(folder, label) as (editor, worktree):
        editor.save(worktree.describe(worktree.record or worktree.start_record()))


def record_work(folder: str, label: TaskLabel = NO_LABEL, *, is_known_whole: bool = False) -> None:
    """Keep the work in a linked worktree under a ref, and record whether it is open, rejected or merged.

    A file that has vanished counts as deleted only after a turn, or if the caller knows that the folder is whole.
    """
    with _open_worktree(folder, label) as (_, worktree):
        worktree.update(is_known_whole=is_known_whole)


class Landing(Record):
    """What one of our landings has done with a task."""

    target: str
    result: str
    has_moved_target: bool
    has_work: bool
    title: str
    commits: tuple[str, ...]


def record_landing(folder: str, landing: Landing) -> None:
    """Record that a worktree's task has landed. Files that were left out of the landing are a new task."""
    with _open_worktree(folder, NO_LABEL) as (editor, worktree):
        noticed = worktree.find_noticed_landing(landing.result) if landing.has_moved_target else None
        if noticed:  # the engine has seen the target move, and has taken it for a merge by hand
            editor.save(noticed.replace(is_own_landing=True))
            return
        record = worktree.record
        if record is None or (record.outcome in _FINAL and landing.has_work):
            record = worktree.start_record()
        if record.outcome in _FINAL:
            return
        head, tree = runner.read_git(folder, "rev-parse", "HEAD", "HEAD^{tree}").split()
        record = _with_files(worktree.describe(record), list_committed_files(folder, landing.commits), {}).replace(
            outcome=Outcome.LANDED if landing.has_work else Outcome.NO_CHANGE,
            changed_at=time.time(),
            title=record.title or sanitize_line(landing.title, _TITLE_CHARS),
            target=landing.target,
            head=head,
            commit=head,
            tree=tree,
            result=landing.result,
            is_own_landing=landing.has_moved_target,
        )
        editor.save(record)
        if uncommitted.read_uncommitted_files(folder).names:  # spares most tasks a slow comparison with the target
            rest = worktree.read_work()
            if rest.commit != head:
                worktree.keep_work(worktree.start_record(), rest)
        if landing.has_work:
            turn_refs.release_commits(editor.records.common, record)


def find_record_before_removal(common: str, folder: str) -> TaskRecord | None:
    """Return the record of a worktree that is about to be removed. Its folder may be gone already."""
    records = read_task_records(common)
    git_folder = worktrees.read_gitdir_from_dot_git_file(folder)
    if not git_folder:
        return records.find_in_folder(folder)
    worktree_id = read_folder_id(git_folder)
    return records.find_in_worktree(worktree_id) if worktree_id else None


def record_removal(common: str, record_id: str, merged_into: str) -> None:
    """Record that we have removed a worktree whose work, if it had any, is in the branch `merged_into`."""
    with edit_task_records(common) as editor:
        record = editor.records.by_id[record_id].replace(seen_at=time.time())
        if record.outcome in _FINAL:
            editor.save(record)
        elif record.commit:
            close_record(editor, mark_as_landed(record, WorkArrival(common, record, merged_into)))
        else:  # the refs of what it had taken back stay
            editor.save(_mark_as_removed(record))


def record_discard(common: str, record_id: str) -> None:
    """Record that a task's work is saved as discarded, and its worktree removed. One that had landed stays so."""
    with edit_task_records(common) as editor:
        record = editor.records.by_id[record_id].replace(seen_at=time.time())
        if record.outcome in _FINAL:
            editor.save(record)
            return
        merged_into_it = [
            other.replace(outcome=Outcome.REMOVED, changed_at=time.time(), is_own_landing=False)
            for other in editor.records
            if other.outcome is Outcome.LANDED
            and other.target == record.branch
            and other.changed_at >= (record.began_at or 0.0)
        ]
        editor.save(*merged_into_it)
        close_record(editor, _mark_as_removed(record))


def _mark_as_removed(record: TaskRecord) -> TaskRecord:
    """A rejected task stays so, or its line would be planned again."""
    record = record.replace(commit=None, tree=None)
    return (
        record
        if record.outcome is Outcome.REJECTED
        else record.replace(outcome=Outcome.REMOVED, changed_at=time.time())
    )


def record_return(common: str, folder: str) -> None:
    """Let a discarded task's record go on in the worktree that was restored from its work."""
    record = read_task_records(common).find_in_folder(folder)
    if record and record.worktree:
        write_folder_id(repos.find_git_folder(folder), record.worktree)
    record_work(folder, is_known_whole=True)


def record_undo(common: str, folder: str, *, is_recreated: bool) -> None:
    """Open the task that last landed from a folder again. Later work in that worktree becomes a part of it."""
    with edit_task_records(common) as editor:
        in_folder = editor.records.list_in_folder(folder)
        record = next((record for record in reversed(in_folder) if record.outcome in _FINAL), None)
        if record is None:
            return
        if is_recreated and record.worktree:
            write_folder_id(repos.find_git_folder(folder), record.worktree)
        later = [other for other in in_folder[in_folder.index(record) + 1 :] if other.worktree == record.worktree]
        commit = record.commit if record.outcome is Outcome.LANDED else None
        record = record.replace(outcome=Outcome.OPEN, changed_at=time.time(), result=None, is_own_landing=False)
        record = record.replace(commit=commit)
        for version in (record, *later):
            if version.commit and record.origin:
                turn_refs.keep_commit(common, record, version.commit)
                record = record.replace(head=version.head, commit=version.commit, tree=version.tree)
        editor.save(record, deleted=later)
        for other in later:
            turn_refs.release_commits(common, other)
