"""Finds out from our own records what became of each task. It runs git, so call it in a thread."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError
from sot_tui.engine.client import LANDED, NO_CHANGE, REJECTED, REMOVED, STILL_OPEN, UNKNOWN_OUTCOME, PastTask
from sot_tui.engine.planned.earlier import EarlierTasks
from sot_tui.fleet.checks.morning import list_merged_tasks, read_cost, was_only_cleaned_up
from sot_tui.fleet.lifecycle.phases import Phase
from sot_tui.fleet.overview import build_agent_list_snapshot
from sot_tui.fleet.planned.task_file import read_task_file
from sot_tui.fleet.user_marks import UserMarks

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.planned.task_file import StoredTask
    from sot_tui.fleet.values import Fleet

_OUTCOME_OF_PHASE = {Phase.LANDED: LANDED, Phase.REJECTED: REJECTED}
_OUTCOME_OF_STATE = {"merged": LANDED, "rejected": REJECTED}
_LONGEST_WAIT_SECS = 7 * 86400
"""A task that was planned this long before a period may still have run in it."""


def list_past_tasks(home: CommHome, environ: Mapping[str, str], fleet: Fleet, since: float) -> tuple[PastTask, ...]:
    """Return the tasks that may have changed since a time, each once. Raises UnreadableError.

    A listed task has its phase. Of one that has left the list, the plans, decisions and merges tell.
    """
    listed = _describe_listed_tasks(fleet, home.clock.now())
    tasks = _describe_merged_tasks(fleet) | listed
    contents = read_task_file(home, environ)
    rejected = {task_id for task_id, decision in fleet.decisions.items() if decision.rejected_version}
    unchanged = {task.task_id for task in fleet.merged_tasks.values() if was_only_cleaned_up(task)}
    projects = {stored.task.project for stored in contents.finished}
    earlier = {project: EarlierTasks(home, project, contents, rejected) for project in projects}
    for stored in contents.finished:
        task = stored.task
        known = tasks.get(task.id)
        changed_at = _allow_for_decision(fleet, task.id, known.changed_at if known else stored.run_started_at)
        if task.id in listed or max(changed_at, task.planned_at) < since - _LONGEST_WAIT_SECS:
            continue
        outcome = _find_outcome(earlier[task.project], stored, is_known_merged=known is not None)
        tasks[task.id] = PastTask(
            title=task.title,
            project=task.project,
            folder=task.folder,
            outcome=NO_CHANGE if task.id in unchanged else outcome,
            began_at=task.planned_at,
            changed_at=changed_at,
            cost=known.cost if known else None,
        )
    return tuple(tasks.values())


def _allow_for_decision(fleet: Fleet, task_id: str, finished_at: float | None) -> float:
    decision = fleet.decisions.get(task_id)
    return max(finished_at or 0.0, decision.decided_at if decision else 0.0)


def _find_outcome(earlier: EarlierTasks, stored: StoredTask, *, is_known_merged: bool) -> str:
    try:
        found = earlier.describe(stored)
    except SotError:
        return LANDED if is_known_merged else UNKNOWN_OUTCOME
    return _OUTCOME_OF_STATE.get(found.state, STILL_OPEN) if found else REMOVED


def _describe_listed_tasks(fleet: Fleet, now: float) -> dict[str, PastTask]:
    """Return the listed tasks that have started, by id. Work in a main checkout has no end, and is no such task."""
    tasks = {}
    folders = set()
    entries = build_agent_list_snapshot(fleet, UserMarks(), now).entries.values()
    # Of two agents in one worktree, the planned one stands for the task.
    for entry in sorted(entries, key=lambda entry: entry.agent.task is None):
        agent = entry.agent
        is_in_worktree = os.path.isfile(f"{entry.folder}/.git")
        if entry.task_status is None or agent.planned_task or entry.folder in folders or not is_in_worktree:
            continue
        folders.add(entry.folder)
        finished_at = agent.check.turn_ended_at if agent.check else None
        outcome = _OUTCOME_OF_PHASE.get(entry.task_status.phase, STILL_OPEN)
        if entry.is_accepted_without_changes:
            outcome = NO_CHANGE
        tasks[agent.task_id] = PastTask(
            title=entry.title,
            project=entry.project.folder,
            folder=entry.folder,
            outcome=outcome,
            began_at=(agent.task.planned_at or 0.0) if agent.task else 0.0,
            changed_at=_allow_for_decision(fleet, agent.task_id, finished_at or entry.task_status.since or now),
            agent=agent.id,
            cost=read_cost(agent),
        )
    return tasks


def _describe_merged_tasks(fleet: Fleet) -> dict[str, PastTask]:
    """Return the tasks that were removed after their landing, by id. They include those started by hand."""
    return {
        task.task_id or task.folder: PastTask(
            title=task.title,
            project=task.check.repository.removesuffix("/.git"),
            folder=task.folder,
            outcome=LANDED,
            began_at=task.started_at or 0.0,
            changed_at=_allow_for_decision(fleet, task.task_id, task.check.turn_ended_at),
            cost=task.check.cost,
        )
        for task in list_merged_tasks(fleet)
    }
