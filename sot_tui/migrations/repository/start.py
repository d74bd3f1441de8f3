"""Migrates the repositories that this home knows, each once it can be reached.

Only the hosting engine does so, before it reads their records. So no older engine of this home is running.
"""

import os
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base import jsonline
from sot_tui.base.errors import SotError
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.git.checks.inputs import find_repository_without_git
from sot_tui.git.outcomes import repository_format
from sot_tui.git.outcomes.known_repositories import read_known_repositories, remember_repository
from sot_tui.git.outcomes.task_records import get_records_path
from sot_tui.migrations import unrecorded_tasks
from sot_tui.migrations.files import write_durably
from sot_tui.migrations.runner import StoredData, run_steps
from sot_tui.migrations.unrecorded_tasks import UnrecordedTasks
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.migrations.repository import steps

_MAX_FILE_BYTES = 1 << 26


def migrate_repositories(home: CommHome, environ: Mapping[str, str], engine_started_at: float) -> None:
    """One that fails, or that a newer release has written, is left for the next call. It may run git."""
    file = JsonFile(home.disk, unrecorded_tasks.get_path(environ), _MAX_FILE_BYTES)
    waiting: dict[str, UnrecordedTasks] = file.read_or_default(stored_as(dict[str, UnrecordedTasks], "places"), {})
    known = (common for common in read_known_repositories(environ) if os.path.isdir(f"{common}/sot-tui"))
    places_by_repository: dict[str, list[str]] = {common: [] for common in known}
    for place in waiting:
        if common := _find_repository(place):
            places_by_repository.setdefault(common, []).append(place)

    for common, places in places_by_repository.items():
        tasks = UnrecordedTasks()
        for place in places:
            tasks = tasks.join(waiting[place])
        with suppress(SotError, OSError):
            _migrate_repository(home, common, tasks, engine_started_at)
            if places:
                remember_repository(environ, common)
                waiting = {place: others for place, others in waiting.items() if place not in places}
                _save_waiting_tasks(file, waiting)


def _find_repository(place: str) -> str | None:
    """Return the git folder that a project has, or that `place` is."""
    if os.path.lexists(f"{place}/.git"):
        return find_repository_without_git(place)
    return next((path for path in (f"{place}.git", f"{place}/.bare", place) if os.path.isfile(f"{path}/HEAD")), None)


def _migrate_repository(home: CommHome, common: str, tasks: UnrecordedTasks, engine_started_at: float) -> None:
    folder = f"{common}/sot-tui"
    data = StoredData(
        home.disk,
        home.clock,
        name=folder,
        latest=repository_format.FORMAT,
        format_file=repository_format.get_path(common),
        lock_file=f"{get_records_path(common)}.lock",
        backup_folder=f"{folder}/backups",
        folders={"sot-tui": folder},
    )
    has_tasks = tasks != UnrecordedTasks()
    if data.is_current() and not has_tasks:
        return
    with suppress(FileExistsError):
        os.mkdir(folder)  # with the user's usual mode, like the rest of the git folder
    with data.hold_lock():
        # Another home may have migrated the repository already, but without the tasks of this one.
        repeat_from = steps.PAST_TASKS if has_tasks else None
        run_steps(data, steps.STEPS, steps.RepositoryContext(home, common, tasks, engine_started_at), repeat_from)


def _save_waiting_tasks(file: JsonFile, waiting: Mapping[str, UnrecordedTasks]) -> None:
    if waiting:
        write_durably(file.disk, file.path, jsonline.encode_strict_json({"places": encode_value(waiting)}).encode())
    else:
        file.disk.unlink(file.path)
