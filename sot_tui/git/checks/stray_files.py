"""Finds what was written to the main checkout while a task worked in its worktree. It cannot tell who wrote it.

The main checkout's uncommitted files are compared with how they were at the task's start, or at its last check. That
record is kept in the worktree's git folder, and so goes with the worktree.
"""

import json
import os
import time
from contextlib import suppress

from sot_tui.base.disk import Disk
from sot_tui.base.errors import SotError
from sot_tui.base.json_file import JsonFile
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.base.records import Record
from sot_tui.git import repos
from sot_tui.git.checks.changed_tests import MAX_NAMES
from sot_tui.git.merges.uncommitted import read_uncommitted_files

_FILE = "sot-tui-main-checkout.json"
_SLACK_SECS = 1.0
"""Some sources give a turn's times in whole seconds."""


class _Sighting(Record):
    """The main checkout, as a task's start or last check has found it."""

    files: dict[str, str]
    """A fingerprint of each uncommitted file."""
    reported: tuple[str, ...] = ()
    checked_at: float | None = None
    """None if this is from the task's start."""
    turn: float | None = None
    """The stamp of the checked turn."""


def remember_main_checkout(folder: str) -> None:
    """Call this before a task's agent starts in the worktree at `folder`."""
    with suppress(SotError, OSError):  # its check then goes by the files' times
        _save(folder, _Sighting(_fingerprint_files(repos.find_common_git_folder(folder))))


def list_main_checkout_changes(folder: str, common: str, began: float, ended: float) -> tuple[str, ...]:
    """Return the files that changed in a task's turns, and are still uncommitted. Raises RefusedError and OSError.

    `began` (0 if unknown) and `ended` are the times of its last turn.
    """
    files = _fingerprint_files(common)
    before = _open_file(folder).read_or_default(lambda data: decode_stored(_Sighting, json.loads(data["seen"])), None)
    if before is None:  # it was started by hand, so only the times can tell
        before = _Sighting({} if began else files, checked_at=0.0)
    reported = [name for name in before.reported if name in files]
    if before.turn != ended:
        changed = [name for name in files if name not in reported and files[name] != before.files.get(name)]
        main = os.path.dirname(common)
        reported += [name for name in changed if not _is_between_turns(_changed_at(main, name), before, began, ended)]
    with suppress(OSError):  # the next check compares with the older record
        _save(folder, _Sighting(files, tuple(reported), time.time(), ended))
    return tuple(reported[:MAX_NAMES])


def select_still_changed(common: str, names: tuple[str, ...]) -> tuple[str, ...]:
    """Leave out the files that have since been restored or committed. Raises RefusedError and OSError."""
    files = _fingerprint_files(common) if names else {}
    return tuple(name for name in names if name in files)


def _is_between_turns(changed_at: float, before: _Sighting, began: float, ended: float) -> bool:
    """Return whether a file's time proves that the task was at rest. Times that are out of order prove nothing."""
    if before.checked_at is not None and before.checked_at <= changed_at < began <= ended:
        return True
    return ended + _SLACK_SECS < changed_at <= time.time()


def _fingerprint_files(common: str) -> dict[str, str]:
    main, name = os.path.split(common)
    if name != ".git":  # a bare repository has no checkout
        return {}
    return {name: str(Disk().fingerprint(f"{main}/{name}")) for name in read_uncommitted_files(main).names}


def _changed_at(main: str, name: str) -> float:
    """A deletion is dated by the nearest folder that is left."""
    path = f"{main}/{name}"
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    return os.lstat(path).st_mtime


def _open_file(folder: str) -> JsonFile:
    return JsonFile(Disk(), f"{repos.find_git_folder(folder)}/{_FILE}")


def _save(folder: str, sighting: _Sighting) -> None:
    # As ASCII text, because a name that is not UTF-8 has no form in strict JSON.
    _open_file(folder).write({"seen": json.dumps(encode_value(sighting))})
