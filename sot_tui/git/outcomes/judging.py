"""Lets git judge what happened to tasks while nobody recorded it: a merge by hand, or a reset of the target.

A settled task is not judged again. Only a reset in its target's reflog can call a landing into question.
"""

import os
import time
from contextlib import suppress
from enum import Enum, auto

from sot_tui.base.errors import SotError
from sot_tui.git import worktrees
from sot_tui.git.branches.resets import Reset, read_resets
from sot_tui.git.outcomes import recording
from sot_tui.git.outcomes.arrival import WorkArrival
from sot_tui.git.outcomes.folder_ids import read_folder_id
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, TaskRecords, edit_task_records, read_task_records
from sot_tui.git.runner import GitReader

_judged_resets: set[tuple[str, Reset]] = set()
"""Each reset whose effect this process has recorded, with its repository."""


class Whereabouts(Enum):
    """Where the worktree of a recorded task is."""

    PRESENT = auto()
    GONE = auto()
    UNLINKED = auto()
    """Its folder is there, but git cannot reach the repository from it, as after a move."""
    IN_ORIGINAL = auto()
    """This repository is a copy, and the worktree belongs to the original."""


def locate_worktree(records: TaskRecords, record: TaskRecord) -> Whereabouts:
    """Find a task's worktree, without running git."""
    git_folder = worktrees.read_gitdir_from_dot_git_file(records.get_folder(record))
    if not git_folder:
        return Whereabouts.GONE
    if not os.path.isdir(git_folder):
        return Whereabouts.UNLINKED
    if read_folder_id(git_folder) != record.worktree:
        return Whereabouts.GONE  # another has taken its path
    is_ours = os.path.realpath(f"{git_folder}/../..") == os.path.realpath(records.common)
    return Whereabouts.PRESENT if is_ours else Whereabouts.IN_ORIGINAL


def judge_task(records: TaskRecords, record: TaskRecord) -> TaskRecord:
    """Return an open or rejected task's record, after asking git whether it was merged. Raises SotError or OSError."""
    whereabouts = locate_worktree(records, record)
    if record.machine or record.outcome not in {Outcome.OPEN, Outcome.REJECTED}:
        return record
    arrival = WorkArrival(records.common, record)
    if whereabouts is Whereabouts.PRESENT and (arrival.holds_recorded_work() or arrival.holds_own_branch()):
        recording.record_work(records.get_folder(record))  # its files may have changed since
    elif whereabouts is Whereabouts.GONE:
        _settle_without_folder(records.common, record, arrival)
    return read_task_records(records.common).by_id.get(record.id, record)


def _settle_without_folder(common: str, record: TaskRecord, arrival: WorkArrival) -> None:
    has_landed = arrival.holds_all_work()
    has_nothing_left = record.outcome is Outcome.OPEN and not (record.commit or arrival.tip)
    if not (has_landed or has_nothing_left):
        return
    with edit_task_records(common) as editor:
        if editor.records.by_id.get(record.id) != record:
            return  # whoever has changed it knew more
        if has_landed:
            recording.close_record(editor, recording.mark_as_landed(record, arrival))
        else:
            editor.save(record.replace(outcome=Outcome.REMOVED, changed_at=time.time()))


def read_current_records(common: str) -> TaskRecords:
    """Return a repository's records, without the landings that a reset has taken back. Raises UnreadableError."""
    records = read_task_records(common)
    for target in records.landing_targets:
        with suppress(SotError, OSError):  # the records then stand
            _record_resets(records, target)
    return read_task_records(common)


def _record_resets(records: TaskRecords, target: str) -> None:
    common = records.common
    branch, all_resets = read_resets(common, target)
    resets = {(common, reset) for reset in all_resets} - _judged_resets
    if not resets:
        return
    revisions = "\n".join(reset.old for _, reset in resets).encode()
    arguments = ("rev-list", "--ignore-missing", "--stdin", f"^refs/heads/{branch}", "--")
    dropped = set(GitReader(common).read_output_bytes(*arguments, stdin=revisions).decode().split())
    for record in records:
        if record.outcome is Outcome.LANDED and record.target == target and record.result in dropped:
            _record_reset(records, record, WorkArrival(common, record, branch))
    _judged_resets.update(resets)


def _record_reset(records: TaskRecords, record: TaskRecord, arrival: WorkArrival) -> None:
    """The user may have committed the work again, as to reword or squash it. It has then still landed."""
    if not (record.commit and arrival.has_commit(record.commit)):
        return
    if arrival.holds(record.commit):
        judged = record.replace(result=arrival.target_commit, is_own_landing=False)
    else:
        judged = record.replace(outcome=Outcome.REMOVED, changed_at=time.time(), result=None, is_own_landing=False)
    with edit_task_records(records.common) as editor:
        if editor.records.by_id.get(record.id) == record:
            editor.save(judged)
    if judged.outcome is Outcome.REMOVED and locate_worktree(records, record) is Whereabouts.PRESENT:
        recording.record_work(records.get_folder(record))
