"""Lists the recent tasks with their outcomes, from the list and the repositories' records. Call it in a thread."""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple

from sot_tui.base.errors import SotError, UnreadableError
from sot_tui.engine.client import LANDED, NO_CHANGE, REJECTED, REMOVED, STILL_OPEN, UNKNOWN_OUTCOME, PastTask
from sot_tui.fleet.checks.morning import read_cost
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.overview import build_agent_list_snapshot
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.git.outcomes import judging
from sot_tui.git.outcomes.judging import Whereabouts
from sot_tui.git.outcomes.known_repositories import read_known_repositories
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, TaskRecords
lazy from sot_tui.fleet.values.fleet import Fleet

_OUTCOME_OF_PHASE = {Phase.LANDED: LANDED, Phase.REJECTED: REJECTED}
_WORDS = {
    Outcome.OPEN: STILL_OPEN,
    Outcome.LANDED: LANDED,
    Outcome.NO_CHANGE: NO_CHANGE,
    Outcome.REJECTED: REJECTED,
    Outcome.REMOVED: REMOVED,
    Outcome.UNKNOWN: UNKNOWN_OUTCOME,
}
_LONGEST_WAIT_SECS = 7 * 86400
"""A task that has left the list without an outcome is shown for this much longer than the others."""


class PastTasks(NamedTuple):
    tasks: tuple[PastTask, ...]
    damage: str | None
    """Why some outcomes are not known."""


def list_past_tasks(environ: Mapping[str, str], fleet: Fleet, since: float, now: float) -> PastTasks:
    """Return the tasks that may have changed since a time, each once. A listed task has its phase."""
    listed = _describe_listed_tasks(fleet, now)
    tasks: list[PastTask] = []
    damage = None
    for common in read_known_repositories(environ):
        try:
            records = judging.read_current_records(common)
        except UnreadableError as error:
            damage = error.message
        else:
            damage = records.damage or damage
            tasks += _describe_recorded_tasks(records, listed, since)
    return PastTasks((*tasks, *listed.values()), damage)


def _describe_recorded_tasks(records: TaskRecords, listed: Mapping[str, PastTask], since: float) -> Iterator[PastTask]:
    """Yield a repository's recent tasks, without those that a listed task stands for."""
    shown = set()
    for task in listed.values():
        record = records.find_in_folder(task.folder)
        # After a landing, an agent that goes on in the same folder has a new task.
        if record and (record.outcome is not Outcome.LANDED or task.outcome == LANDED):
            shown.add(record.id)
    for record in records:
        oldest = since - _LONGEST_WAIT_SECS if record.outcome is Outcome.OPEN else since
        # A server lists its own tasks.
        if record.changed_at >= oldest and record.id not in shown and not record.machine:
            yield from _describe_record(records, record)


def _describe_record(records: TaskRecords, record: TaskRecord) -> Iterator[PastTask]:
    """Yield the task, unless it belongs to the repository of which this one is a copy."""
    outcome = record.outcome
    if outcome is Outcome.OPEN:
        whereabouts = judging.locate_worktree(records, record)
        if whereabouts is Whereabouts.IN_ORIGINAL:
            return
        with suppress(SotError, OSError):  # without evidence of a merge, it is still open
            record = judging.judge_task(records, record)
        is_lost_for_good = (
            record.outcome is Outcome.OPEN and whereabouts is Whereabouts.GONE and not record.has_kept_work
        )
        outcome = Outcome.REMOVED if is_lost_for_good else record.outcome
    yield PastTask(
        title=record.title,
        project=records.project,
        folder=records.get_folder(record),
        outcome=_WORDS[outcome],
        began_at=record.began_at or 0.0,
        changed_at=record.changed_at,
        cost=record.cost,
    )


def _describe_listed_tasks(fleet: Fleet, now: float) -> dict[str, PastTask]:
    """Return the listed tasks that have started, by folder. Work in a main checkout has no end, and is no such task."""
    tasks: dict[str, PastTask] = {}
    entries = build_agent_list_snapshot(fleet, UserMarks(), now).entries.values()
    # Of two agents in one worktree, the planned one stands for the task.
    for entry in sorted(entries, key=lambda entry: entry.agent.task is None):
        agent = entry.agent
        has_worktree = os.path.isfile(f"{entry.folder}/.git") or agent.work_folder in fleet.missing_folders
        if entry.task_status is None or agent.planned_task or entry.folder in tasks or not has_worktree:
            continue
        finished_at = agent.check.turn_ended_at if agent.check else None
        outcome = _OUTCOME_OF_PHASE.get(entry.task_status.phase, STILL_OPEN)
        if entry.is_accepted_without_changes:
            outcome = NO_CHANGE
        tasks[entry.folder] = PastTask(
            title=entry.title,
            project=entry.project.folder,
            folder=entry.folder,
            outcome=outcome,
            began_at=(agent.task.planned_at or 0.0) if agent.task else 0.0,
            changed_at=max(
                finished_at or entry.task_status.since or now, agent.decision.decided_at if agent.decision else 0.0
            ),
            agent=agent.id,
            cost=read_cost(agent),
        )
    return tasks
