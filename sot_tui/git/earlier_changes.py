"""Remembers what was already uncommitted in a main checkout when an agent started, so that it is not the agent's.

Each checkout has one file in `tui/earlier-changes/`, which the next agent there replaces.
"""

import os
from collections.abc import Iterable
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
from sot_tui.git import runner
from sot_tui.git.working_copy.disposable import stat_signature


class EarlierChanges(Record):
    """The uncommitted files that had changes before the agent started."""

    untouched: tuple[str, ...] = ()
    edited_since: tuple[str, ...] = ()


def _get_record_path(top: str) -> str:
    return f"{paths.tui_state_folder(os.environ)}/earlier-changes/{short_hash(os.path.realpath(top))}"


def record_earlier_changes(top: str) -> None:
    """Record a main checkout's uncommitted files. Does nothing in any other folder. Raises SotError or OSError."""
    if not os.path.isdir(f"{top}/.git"):
        return
    path = _get_record_path(top)
    status = runner.read_git_entries(top, "status", "--porcelain=v1", "-z", "--no-renames", "-uall")
    if not status:
        with suppress(FileNotFoundError):
            os.unlink(path)
        return
    paths.make_folder(Disk(), os.path.dirname(path))
    entries = (f"{stat_signature(f'{top}/{entry[3:]}')} {entry[3:]}" for entry in status)
    Disk().write_atomically(path, runner.join_with_nul(entries))


def find_earlier_changes(top: str, uncommitted: Iterable[str], started_at: float = 0.0) -> EarlierChanges:
    """Pick the earlier changes from a checkout's uncommitted files. Raises OSError.

    An agent in the user's own terminal has no record. Files that were last written before `started_at` count instead.
    """
    recorded: dict[str, str] = {}
    with suppress(FileNotFoundError, NotADirectoryError), open(_get_record_path(top), "rb") as record:
        entries = (entry.partition(" ") for entry in os.fsdecode(record.read()).split("\0"))
        recorded = {name: signature for signature, _, name in entries}
    if not recorded and not started_at:
        return EarlierChanges()
    untouched = []
    edited = []
    for name in uncommitted:
        path = f"{top}/{name}"
        if recorded.get(name) == stat_signature(path) or (started_at and _read_change_time(path) < started_at):
            untouched.append(name)
        elif name in recorded:
            edited.append(name)
    return EarlierChanges(tuple(untouched), tuple(edited))


def _read_change_time(path: str) -> float:
    while not os.path.lexists(path):  # a deletion changes its folder
        path = os.path.dirname(path)
    return os.lstat(path).st_ctime
