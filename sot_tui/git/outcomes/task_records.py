"""A repository's record of its tasks: `sot-tui/tasks.jsonl` in its git folder, with one line for each task.

    {"id": "9f2c…", "outcome": "landed", "changed_at": 1767225600.0, "title": "Round tax per line", "keys": ["41d0…"],
     "folder": "../../worktrees/shop-wt-tax", "branch": "wt/tax", "target": "main", "result": "3f2a9c1…", …}

Agents can write there, so a record is history and untrusted: it never allows anything. A line that cannot be read is
reported and kept as it is, and the others still count.
"""

import fcntl
import json
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from enum import Enum

from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.base.records import Record
from sot_tui.git.outcomes.repository_format import require_known_format

_MAX_FILE_BYTES = 1 << 29
_HEX = re.compile(r"[0-9a-f]{8,64}")
_BYTE_ORDER_MARK = b"\xef\xbb\xbf"


class Outcome(Enum):
    """What has become of a task."""

    OPEN = "open"
    LANDED = "landed"
    NO_CHANGE = "no_change"
    """It had nothing to merge, and a landing removed it."""
    REJECTED = "rejected"
    REMOVED = "removed"
    """Its work was discarded or taken out of the target again, or it never had any."""
    UNKNOWN = "unknown"
    """A migration has added it, and what told its outcome had been deleted by then."""


class TaskRecord(Record):
    """One task, from its start to its outcome. Work that follows a landing in the same folder gets a new record."""

    id: str
    outcome: Outcome
    changed_at: float
    """When its work or its outcome last changed."""
    folder: str
    """Its worktree, relative to the git folder, so that it stays right when both move."""
    title: str = ""
    keys: tuple[str, ...] = ()
    """The fingerprints of its line in a list."""
    task_id: str | None = None
    began_at: float | None = None
    seen_at: float | None = None
    """When its worktree was last seen."""
    turn: float | None = None
    """The stamp of the last turn whose work was recorded."""
    worktree: str | None = None
    """The id of its worktree (`folder_ids.py`)."""
    name: str = ""
    """The short name of its worktree."""
    branch: str = ""
    target: str = ""
    origin: str | None = None
    """The text of its worktree's origin file. None if sot-tui did not create the worktree."""
    head: str | None = None
    commit: str | None = None
    """Its latest work: `head`, or a snapshot of the uncommitted files on top of that. None while it has none."""
    tree: str | None = None
    files: dict[str, tuple[float, ...]] | None = None
    """The times at which it changed each file. None if that is not known."""
    result: str | None = None
    """A commit of the target that had its work."""
    is_own_landing: bool = False
    """Whether sot-tui has moved the target to `result`, so that an undo can take it back."""
    cost: float | None = None
    machine: str | None = None
    """The server on which it ran. It then has no folder, branch or ref here."""

    @property
    def has_kept_work(self) -> bool:
        """Whether a ref holds work of it that has not landed."""
        return bool(self.origin and self.commit) and self.outcome in {Outcome.OPEN, Outcome.REJECTED}


def _parse_line(line: bytes) -> TaskRecord | None:
    try:
        record = decode_stored(TaskRecord, json.loads(line.removeprefix(_BYTE_ORDER_MARK)))
    except ValueError, TypeError, RecursionError, OverflowError:
        return None
    # These values become paths and arguments of git.
    ids = (record.worktree, record.head, record.commit, record.tree, record.result)
    if not all(_HEX.fullmatch(value) for value in (record.id, *ids) if value is not None):
        return None
    names = (record.folder, record.name, record.branch, record.target)
    return None if any("\0" in name or name.startswith("-") for name in names) else record


def _format_line(record: TaskRecord) -> bytes:
    fields = {key: value for key, value in encode_value(record).items() if value is not None}
    return json.dumps(fields).encode()


def get_records_path(common: str) -> str:
    return f"{common}/sot-tui/tasks.jsonl"


class TaskRecords:
    """The records of the repository with the shared git folder `common`, oldest first, as they were read."""

    def __init__(self, common: str, lines: Sequence[bytes], known: Mapping[bytes, TaskRecord | None]) -> None:
        """`known` has lines that were parsed before, so that a long history is not parsed again after each change."""
        self.common = common
        self.lines = lines
        self.parsed = {line: known[line] if line in known else _parse_line(line) for line in lines}
        self.by_id = {record.id: record for record in self.parsed.values() if record}
        self._by_folder: dict[str, list[TaskRecord]] = {}
        self._by_key: dict[str, list[TaskRecord]] = {}
        for record in self.by_id.values():
            self._by_folder.setdefault(record.folder, []).append(record)
            for key in record.keys:
                self._by_key.setdefault(key, []).append(record)
        self.landing_targets = {record.target for record in self if record.outcome is Outcome.LANDED}
        self.damage = self._describe_damage()
        """Says what could not be read, and what to do about it. None if all is well."""

    def _describe_damage(self) -> str | None:
        path = get_records_path(self.common)
        # We never write an empty first line, so that is the trace of a file that had lost its contents.
        numbers = [
            number
            for number, line in enumerate(self.lines, 1)
            if self.parsed[line] is None and (number == 1 or line.strip())
        ]
        if len(numbers) > 1:
            return f"{len(numbers):,} lines of {path} are damaged, from line {numbers[0]} on; repair or delete them"
        return f"line {numbers[0]} of {path} is damaged; repair or delete that line" if numbers else None

    def __iter__(self) -> Iterator[TaskRecord]:
        return iter(self.by_id.values())

    @property
    def project(self) -> str:
        """The main checkout, or the folder after which the worktrees of a bare repository are named."""
        return self.common.removesuffix("/.git").removesuffix("/.bare").removesuffix(".git")

    def get_folder(self, record: TaskRecord) -> str:
        return os.path.normpath(os.path.join(self.common, record.folder))

    def to_stored_folder(self, folder: str) -> str:
        return os.path.relpath(os.path.realpath(folder), self.common)

    def list_in_folder(self, folder: str) -> Sequence[TaskRecord]:
        """List the tasks of the worktree that is, or was, at or above `folder`."""
        stored = self.to_stored_folder(folder)
        while stored and stored not in self._by_folder:
            stored = os.path.dirname(stored)
        return self._by_folder.get(stored, ())

    def find_in_folder(self, folder: str) -> TaskRecord | None:
        return next(reversed(self.list_in_folder(folder)), None)

    def find_in_worktree(self, worktree_id: str) -> TaskRecord | None:
        return next((record for record in reversed(self.by_id.values()) if record.worktree == worktree_id), None)

    def list_with_key(self, key: str) -> Sequence[TaskRecord]:
        return self._by_key.get(key, ())


_cache: dict[str, tuple[object, TaskRecords]] = {}
"""By repository: the file's fingerprint and its records. An entry is replaced in one step, so threads can share it."""


def read_task_records(common: str) -> TaskRecords:
    """Return a repository's records. Raises UnreadableError, but not for damaged lines."""
    require_known_format(common)
    disk = Disk()
    path = get_records_path(common)
    fingerprint = disk.fingerprint(path)
    cached_fingerprint, cached = _cache.get(common, (None, None))
    if cached and fingerprint and fingerprint == cached_fingerprint:
        return cached
    try:
        data = disk.read_if_exists(path, _MAX_FILE_BYTES)
    except OSError as error:
        raise UnreadableError(f"{path} could not be read: {error.strerror}") from error
    lines = [] if data is None else data.removesuffix(b"\n").split(b"\n")
    records = TaskRecords(common, lines, cached.parsed if cached else {})
    _cache[common] = (fingerprint, records)
    return records


class RecordEditor:
    """Changes a repository's records. Get one from `edit_task_records`, which takes the lock."""

    def __init__(self, common: str) -> None:
        self.records = read_task_records(common)

    def save(self, *changed: TaskRecord, deleted: Sequence[TaskRecord] = ()) -> None:
        """Replace or add these records in one write, and leave every other line as it is. Raises OSError."""
        records = self.records
        pending = {record.id: record for record in changed if records.by_id.get(record.id) != record}
        if not (pending or deleted):
            return
        lines = []
        for line in records.lines:
            old = records.parsed[line]
            if old is None or (old.id not in pending and old not in deleted):
                lines.append(line)
            elif old is records.by_id[old.id] and old.id in pending:  # of two lines with one id, the later counts
                lines.append(_format_line(pending[old.id]))
        lines += [_format_line(record) for record in pending.values() if record.id not in records.by_id]
        Disk().write_atomically(get_records_path(records.common), b"".join(line + b"\n" for line in lines))
        self.records = read_task_records(records.common)


@contextmanager
def edit_task_records(common: str) -> Iterator[RecordEditor]:
    """Keep other writers out, in this process too, so calls must not be nested. Raises OSError or UnreadableError."""
    disk = Disk()
    path = get_records_path(common)
    with suppress(FileExistsError):
        os.mkdir(os.path.dirname(path))  # not its parents: the repository may have moved away
    with disk.opened(f"{path}.lock", os.O_RDWR | os.O_CREAT) as lock:
        disk.lock(lock, fcntl.LOCK_EX)
        yield RecordEditor(common)
