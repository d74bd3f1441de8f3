"""Sets aside what the home knows of past tasks, for the repositories' own step (`repository/past_tasks.py`)."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.fleet.merges import MergedTask
from sot_tui.fleet.planned.task_file import RUNNING, TaskFileContents
from sot_tui.fleet.planned.task_list import fingerprint
from sot_tui.git.decisions.values import Decision
from sot_tui.migrations import unrecorded_tasks
from sot_tui.migrations.files import DAMAGE, BackedUpFiles
from sot_tui.migrations.unrecorded_tasks import AwaitedWorktree, CheckedMerge, PlannedRun, UnrecordedTasks

type _TasksByPlace = Iterator[tuple[str, UnrecordedTasks]]


def set_past_tasks_aside(files: BackedUpFiles, environ: Mapping[str, str]) -> None:
    folder = paths.tui_state_folder(environ)
    path = unrecorded_tasks.get_path(environ)
    stored = _read_earlier_attempt(files, path)
    places = dict(stored)
    for source in (
        _read_planned_runs(files, folder),
        _read_checked_merges(files, folder),
        _read_awaited_worktrees(files, folder),
    ):
        with suppress(*DAMAGE):
            for place, tasks in source:
                places[place] = places.get(place, UnrecordedTasks()).join(tasks)
    if places != stored:
        files.write_json(path, {"places": encode_value(places)})
    if not files.is_incomplete:
        files.remove(f"{folder}/awaited.json")
        files.remove(f"{folder}/awaited.json.lock")


def _read_earlier_attempt(files: BackedUpFiles, path: str) -> dict[str, UnrecordedTasks]:
    fields = files.read_json(path) or {}
    try:
        return decode_stored(dict[str, UnrecordedTasks], fields["places"])
    except DAMAGE:
        return {}


def _read_planned_runs(files: BackedUpFiles, folder: str) -> _TasksByPlace:
    contents = decode_stored(TaskFileContents, files.read_json(f"{folder}/tasks.json") or {"tasks": []})
    decisions: dict[str, Decision] = {}
    with suppress(*DAMAGE):
        fields = files.read_json(f"{folder}/decisions.json") or {}
        decisions = decode_stored(dict[str, Decision], fields.get("decisions", {}))
    listed = {task.id for task in contents.started.values()}
    running = (stored for stored in contents.tasks if stored.stage == RUNNING and stored.task.has_worktree)
    for stored in (*contents.finished, *running):
        if stored.trial:
            continue
        task = stored.task
        decision = decisions.get(task.id)
        run = PlannedRun(
            id=task.id,
            title=task.title,
            keys=stored.keys or (fingerprint(task.text),),
            folder=task.folder,
            name=task.short_name,
            base=task.base,
            planned_at=task.planned_at,
            changed_at=max(stored.run_started_at or task.planned_at, decision.decided_at if decision else 0.0),
            commit=stored.commit or None,
            is_rejected=bool(decision and decision.rejected_version),
            is_listed=task.id in listed,
        )
        yield task.project, UnrecordedTasks(planned=(run,))


def _read_checked_merges(files: BackedUpFiles, folder: str) -> _TasksByPlace:
    fields = files.read_json(f"{folder}/checks.json") or {}
    for _, stored in json.loads(fields.get("checks", "{}")).get("merged", ()):
        task = decode_stored(MergedTask, stored)
        merge = CheckedMerge(
            task.folder, task.commit, task.title, task.task_id or None, task.started_at, task.check.cost
        )
        if task.check.repository:
            yield task.check.repository, UnrecordedTasks(merged=(merge,))


def _read_awaited_worktrees(files: BackedUpFiles, folder: str) -> _TasksByPlace:
    fields = files.read_json(f"{folder}/awaited.json") or {}
    for path, stored in fields.get("folders", {}).items():
        work = decode_stored(AwaitedWorktree, {**stored, "folder": path})
        if work.base and stored.get("repository"):
            yield str(stored["repository"]), UnrecordedTasks(awaited=(work,))
