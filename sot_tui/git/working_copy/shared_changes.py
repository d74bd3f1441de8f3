"""Keeps the main checkout's git hooks and settings from depending on a worktree that will be removed.

Only a hook or setting that points into the worktree (`shared_git.py`) is ever touched:

* One that the set-up has replaced is put back when the set-up ends.
* One that the set-up has added stays, so that the agent's commits go through it. It is deleted with the worktree.
* Any other, such as one that the agent has installed or the user has edited since, keeps the worktree.

Set-ups that run at the same time share one record, or each would take the other's hook for the user's. It is in the
state root, because an agent that could write to it could have a hook of its own "put back".
"""

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager

from sot_tui.base.disk import Disk
from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.base.records import Record
from sot_tui.base.text import short_hash
from sot_tui.git import repos, side_folders
from sot_tui.git.working_copy import shared_git
from sot_tui.git.working_copy.shared_git import SharedPart, SharedValue, SharedValues
from sot_tui.git.worktrees import join_names_with_limit

_MAX_NAMED = 3


class _StoredValue(Record):
    path: str
    setting: str
    data: str
    mode: int


class _StoredRecord(Record):
    unfinished: tuple[str, ...] = ()
    earlier: tuple[_StoredValue, ...] = ()
    added: tuple[_StoredValue, ...] = ()


def _to_stored(value: str | bytes) -> str:
    """Each byte becomes one character, because what is not UTF-8 has no form in strict JSON."""
    return os.fsencode(value).decode("latin-1")


def _from_stored(text: str) -> str:
    return os.fsdecode(text.encode("latin-1", "replace"))


def _pack(values: SharedValues) -> tuple[_StoredValue, ...]:
    return tuple(
        _StoredValue(_to_stored(part.path), _to_stored(part.setting), _to_stored(value.data), value.mode)
        for part, value in values.items()
    )


def _unpack(stored: Iterable[_StoredValue]) -> SharedValues:
    values = {}
    for item in stored:
        part = SharedPart(_from_stored(item.path), _from_stored(item.setting))
        values[part] = SharedValue(item.data.encode("latin-1", "replace"), item.mode)
    return values


class _SetupRecord:
    """What the set-ups of one repository have found and added. Without a readable one, nothing counts as theirs."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        self.file = JsonFile(Disk(), f"{folder}/record.json")
        self.unfinished: set[str] = set()
        """The worktrees whose set-up is running, or was killed."""
        self.earlier: SharedValues = {}
        """What was there before those set-ups."""
        self.added: SharedValues = {}

    def load(self) -> None:
        stored = self.file.read_or_default(stored_as(_StoredRecord), _StoredRecord())
        self.unfinished = set(filter(os.path.isdir, map(_from_stored, stored.unfinished)))
        self.earlier = _unpack(stored.earlier)
        self.added = _unpack(stored.added)

    def save(self) -> None:
        earlier = self.earlier if self.unfinished else {}  # settings may hold secrets
        unfinished = tuple(map(_to_stored, sorted(self.unfinished)))
        self.file.write(encode_value(_StoredRecord(unfinished, _pack(earlier), _pack(self.added))))

    def has_added(self, part: SharedPart, values: SharedValues) -> bool:
        """Return whether a set-up has added what is in a part, and nobody has changed it since."""
        return part in values and self.added.get(part) == values[part]


def _find_record(main: str) -> _SetupRecord:
    return _SetupRecord(side_folders.get_path(side_folders.SHARED_GIT, repos.find_common_git_folder(main)))


@contextmanager
def _edit_record(main: str) -> Iterator[_SetupRecord]:
    record = _SetupRecord(side_folders.create(side_folders.SHARED_GIT, repos.find_common_git_folder(main)))
    with record.file.hold_lock():
        record.load()
        yield record
        record.save()


@contextmanager
def undoing_changes(main: str, top: str, tell: Callable[[str], None], *, keeps_added: bool = True) -> Iterator[None]:
    """Surround the set-up of `top`, and undo its changes even if it fails. `tell` gets each sentence for the user."""
    is_recorded = False
    try:
        _begin_setup(main, top)
        is_recorded = True
    except (SotError, OSError) as error:
        tell(f"What the set-up does to your git hooks and settings cannot be undone: {describe_error(error)}")
    try:
        yield
    finally:
        try:
            if is_recorded:
                _end_setup(main, top, tell, keeps_added=keeps_added)
        except (SotError, OSError) as error:
            tell(f"What the set-up did to your git hooks and settings was not undone: {describe_error(error)}")


def _begin_setup(main: str, top: str) -> None:
    side_folders.delete_orphans(side_folders.SHARED_GIT)
    with _edit_record(main) as record:
        values = shared_git.read_values(main)
        from_setups = {part for part in values if record.has_added(part, values)}
        for other in record.unfinished:
            from_setups.update(shared_git.list_pointing_into(values, other))
        if record.unfinished:  # an installer may be in the middle of replacing a hook
            from_setups.update(part for part in record.earlier if part not in values or not values[part].data)
        replaced = {part: record.earlier[part] for part in from_setups if part in record.earlier}
        from_setups.update(_list_backups(values, record.earlier, replaced))
        record.earlier = {part: value for part, value in values.items() if part not in from_setups} | replaced
        record.added = {part: value for part, value in values.items() if record.has_added(part, values)}
        record.unfinished.add(top)


def _list_backups(values: SharedValues, earlier: SharedValues, replaced: SharedValues) -> list[SharedPart]:
    """List the new files to which an installer has moved the `replaced` hooks, such as `pre-commit.legacy`."""
    hooks = {value for part, value in replaced.items() if not part.setting}
    return [part for part, value in values.items() if part not in earlier and value in hooks]


def _end_setup(main: str, top: str, tell: Callable[[str], None], *, keeps_added: bool) -> None:
    with _edit_record(main) as record:
        if top not in record.unfinished:
            return  # the record was lost, so what was there before is unknown
        values = shared_git.read_values(main)
        pointing = shared_git.list_pointing_into(values, top)
        changed = [part for part in pointing if values[part] != record.earlier.get(part)]
        added = [part for part in changed if keeps_added and part not in record.earlier]
        undone = [part for part in changed if part not in added]
        for part in undone:
            _keep_copy(record.folder, part, values[part], top)
            shared_git.write_value(main, part, values[part], record.earlier.get(part))
        replaced = {part: record.earlier[part] for part in undone if part in record.earlier}
        for part in _list_backups(values, record.earlier, replaced):
            shared_git.write_value(main, part, values[part], None)  # it could stop the next installation
        record.added |= {part: values[part] for part in added}
        record.unfinished.remove(top)
    if undone:
        tell(
            f"The set-up pointed {_describe(undone)} into this folder. That is undone, since your main checkout "
            f"would depend on it. What the set-up wrote is in {record.folder}"
        )
    if added:
        tell(
            f"The set-up added {_describe(added)} for all checkouts, until this worktree is removed. "
            "To keep that, install it from your main checkout"
        )


def _keep_copy(folder: str, part: SharedPart, value: SharedValue, top: str) -> None:
    """The user may have edited it during the set-up. Copies that differ only in the worktree's path share a file."""
    digest = short_hash(_to_stored(value.data.replace(os.fsencode(top), b"")))
    name = "settings" if part.setting else os.path.basename(part.path)
    Disk().write_atomically(f"{folder}/{name}-{digest}", value.data.replace(b"\0", b"\n"))


def _describe(parts: Iterable[SharedPart]) -> str:
    return join_names_with_limit(list(dict.fromkeys(part.describe() for part in parts)), _MAX_NAMED)


def find_reason_to_keep(main: str, top: str) -> str:
    """Name the hooks and settings that removing the worktree `top` would break, and what to do. Otherwise return ""."""
    try:
        values = shared_git.read_values(main)
        record = _find_record(main)
    except (SotError, OSError) as error:
        return f"a git hook or setting may point into it: {describe_error(error)}"
    pointing = shared_git.list_pointing_into(values, top)
    if pointing:
        record.load()
    dependent = [part for part in pointing if not record.has_added(part, values)]
    if not dependent:
        return ""
    files = join_names_with_limit(list(dict.fromkeys(part.path for part in dependent)), _MAX_NAMED)
    return f"your main checkout needs it for {_describe(dependent)}; install that again from there, or edit {files}"


def take_back_additions(main: str, top: str) -> None:
    """Delete the hooks and settings that the set-up of `top` has added. Raises RefusedError or OSError."""
    record = _find_record(main)
    record.load()
    if not shared_git.list_pointing_into(record.added, top):
        return
    with _edit_record(main) as record:
        values = shared_git.read_values(main)
        for part in shared_git.list_pointing_into(record.added, top):
            if record.has_added(part, values):
                shared_git.write_value(main, part, values[part], None)
            del record.added[part]


def describe_broken_parts(main: str, top: str) -> str:
    """Name the hooks and settings that point into the deleted worktree `top`. Return "" if none is known."""
    try:
        pointing = shared_git.list_pointing_into(shared_git.read_values(main), top)
    except SotError, OSError:
        return ""
    return (
        f"until then, commits in your main checkout may fail: it is named in {_describe(pointing)}" if pointing else ""
    )
