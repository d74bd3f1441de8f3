"""The repositories in which our agents have worked: `tui/repositories.json`, with each one's git folder and id.

It tells where to look for the records of tasks whose folders are gone, and that a repository has moved. An entry stays
when its repository cannot be seen, since that may only be on a disk that is not mounted.
"""

import os
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_file import StateFile
from sot_tui.git.outcomes.folder_ids import ensure_folder_id, make_id, read_folder_id, write_folder_id
from sot_tui.git.outcomes.task_records import TaskRecords, read_task_records

_FILE = StateFile("repositories.json", dict[str, str], "repositories")


def read_known_repositories(environ: Mapping[str, str]) -> dict[str, str]:
    """Return each repository's id by its shared git folder. A damaged list is built again as agents work."""
    stored = _FILE.load_or_empty(Disk(), environ)
    return {os.fsdecode(common.encode("latin-1", "replace")): folder_id for common, folder_id in stored.items()}


def _write(environ: Mapping[str, str], repositories: Mapping[str, str]) -> None:
    # Each byte of a path is one character, because a path that is not UTF-8 has no form in strict JSON.
    stored = {os.fsencode(common).decode("latin-1"): folder_id for common, folder_id in repositories.items()}
    _FILE.write(Disk(), environ, stored)


def remember_repository(environ: Mapping[str, str], common: str, *, moved_from: str | None = None) -> None:
    """Add a repository to the list. Raises OSError."""
    with _FILE.open(Disk(), environ).hold_lock():
        known = read_known_repositories(environ)
        updated = {path: folder_id for path, folder_id in known.items() if path != moved_from}
        own_id = ensure_folder_id(common)
        has_original = any(folder_id == own_id and os.path.exists(path) for path, folder_id in updated.items())
        if common not in known and has_original:  # with the same id, deleting the copy would look like a move
            own_id = make_id()
            write_folder_id(common, own_id)
        updated[common] = own_id
        if updated != known:
            _write(environ, updated)


def find_former_location(environ: Mapping[str, str], common: str) -> str | None:
    """Return the git folder from which a repository has moved. A copy whose original is still there has not."""
    own_id = read_folder_id(common)
    known = read_known_repositories(environ) if own_id else {}
    return next((path for path, folder_id in known.items() if folder_id == own_id and not os.path.exists(path)), None)


def find_records_of_folder(environ: Mapping[str, str], folder: str) -> TaskRecords | None:
    """Return the records of the repository that had a task in `folder`, which need not exist any more."""
    _, project = paths.split_worktree_path(folder)
    usual = [os.path.realpath(f"{project}/.git")] if project else []
    for common in (*usual, *read_known_repositories(environ)):
        with suppress(UnreadableError):  # the plan, `W` and `doctor` report it
            records = read_task_records(common)
            if records.find_in_folder(folder):
                return records
    return None
