"""At home: records what has become of a server's tasks, so that no later plan repeats their lines.

A task counts as landed only if a branch here has its result. An open one holds its line only while its machine is
one of the user's. Raises SotError or OSError.
"""

import os
import time
from collections.abc import Iterable

from sot_tui.base.errors import SotError
from sot_tui.base.text import sanitize_line, short_hash
from sot_tui.fleet.planned.values import TITLE_CHARS
from sot_tui.git import repos
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, edit_task_records, read_task_records
from sot_tui.servers import links
from sot_tui.servers.links import Link
lazy from sot_tui.command_types.copy_values import ServerTask


def _build_record(link: Link, task: ServerTask) -> TaskRecord:
    record_id = short_hash(f"{link.machine} {task.id}")
    return TaskRecord(
        id=record_id,
        outcome=task.outcome,
        changed_at=task.changed_at,
        folder=f"sot-tui/{record_id}",  # it has no folder here, and none is ever at this path
        title=sanitize_line(task.title, TITLE_CHARS),
        keys=task.keys,
        task_id=record_id,
        name=sanitize_line(task.name, TITLE_CHARS).lstrip("-"),
        machine=link.machine,
    )


def record_server_tasks(link: Link, tasks: Iterable[ServerTask]) -> None:
    """Bring the records of a copy's tasks up to date. An open one that the server no longer has was cancelled."""
    with edit_task_records(repos.find_common_git_folder(link.project)) as editor:
        known = editor.records.by_id
        listed = set()
        changed = []
        for task in tasks:
            record = _build_record(link, task)
            listed.add(record.id)
            earlier = known.get(record.id)
            if earlier and earlier.outcome is Outcome.LANDED:
                continue  # only an undo or a reset here takes that back
            if task.outcome is not Outcome.LANDED:
                changed.append(record)
            elif task.result and repos.is_known_ancestor(link.project, task.result, f"refs/heads/{task.target}"):
                changed.append(record.replace(target=task.target.lstrip("-"), commit=task.result, result=task.result))
        unlisted = [record for record in _select_open_tasks(editor.records) if record.id not in listed]
        cancelled = [record for record in unlisted if find_server_of_task(record) == link.machine]
        editor.save(*changed, deleted=cancelled)


def record_landed_tasks(link: Link, tasks: Iterable[ServerTask], branch: str, commit: str) -> None:
    """Record a landing at once, since the server may not be reached again before the next plan."""
    landed = (task.replace(outcome=Outcome.LANDED, changed_at=time.time()) for task in tasks)
    with edit_task_records(repos.find_common_git_folder(link.project)) as editor:
        editor.save(
            *(_build_record(link, task).replace(target=branch, commit=commit, result=commit) for task in landed)
        )


def _select_open_tasks(records: Iterable[TaskRecord]) -> list[TaskRecord]:
    return [record for record in records if record.machine and record.outcome is Outcome.OPEN]


def list_open_tasks(common: str) -> list[TaskRecord]:
    """List the tasks that were last seen open on a server, also on one that has been removed."""
    return _select_open_tasks(read_task_records(common))


def find_server_of_task(record: TaskRecord) -> str | None:
    """Return the present name of the server on which a task ran. None if it ran here, or the server was removed."""
    if not record.machine:
        return None
    try:
        machine = links.find_present_machine(os.environ, record.machine)
    except SotError:  # it is not known to be removed
        return record.machine
    return machine.name if machine else None


def list_servers_with_open_tasks(common: str) -> list[str]:
    return sorted(set(filter(None, map(find_server_of_task, list_open_tasks(common)))))


def record_undone_tasks(common: str, commit: str) -> None:
    with edit_task_records(common) as editor:
        undone = (record for record in editor.records if record.machine and record.result == commit)
        editor.save(*(record.replace(outcome=Outcome.OPEN, commit=None, result=None) for record in undone))
