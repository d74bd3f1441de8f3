"""Tells from the repositories' records what became of a past turn's work. It starts no git for a settled task."""

from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.git.outcomes import judging, lost_folders
from sot_tui.git.outcomes.known_repositories import find_records_of_folder
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, TaskRecords, get_records_path
from sot_tui.history.merge_status import MERGED, NOT_COMMITTED, NOT_MERGED, UNKNOWN

_SETTLED = frozenset({Outcome.LANDED, Outcome.NO_CHANGE, Outcome.REJECTED, Outcome.REMOVED})
_SLACK_SECS = 1.0
"""Git keeps whole seconds."""


class TurnStatus(Record):
    """A turn's project, the files that it changed, and their merge status."""

    project: str
    files: tuple[str, ...]
    state: str | None


class RecordedTurns:
    """Finds the task to which a turn belongs. It reads each repository's records once."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ
        self._by_folder: dict[str, TaskRecords | None] = {}
        self._by_repository: dict[str, TaskRecords] = {}

    def describe_damage(self) -> dict[str, str]:
        """Return what is wrong with the records that were read, by their path."""
        damaged = (records for records in self._by_repository.values() if records.damage)
        return {get_records_path(records.common): "some lines are damaged" for records in damaged}

    def find_status(self, folder: str, edited: tuple[str, ...], began: float, ended: float) -> TurnStatus | None:
        """Return None for a turn of no task. The state is None if git must be asked, as for a task that is open."""
        records = self._find_records(folder)
        if records is None:
            return None
        # A folder's tasks follow one another, so the turn belongs to the first that was settled after it began.
        owners = (
            record
            for record in records.list_in_folder(folder)
            if record.outcome not in _SETTLED or began <= record.changed_at + _SLACK_SECS
        )
        record = next(owners, None)
        if record is None or record.files is None:
            return None
        files = {path.removeprefix(f"{records.get_folder(record)}/") for path in edited}
        for path, times in record.files.items():
            if any(began - _SLACK_SECS < at <= ended + _SLACK_SECS for at in times):
                files.add(path)
        is_known = record.outcome in _SETTLED or lost_folders.is_lost(records, record)
        return TurnStatus(records.project, tuple(sorted(files)), _describe_state(record, files) if is_known else None)

    def _find_records(self, folder: str) -> TaskRecords | None:
        if folder not in self._by_folder:
            records = find_records_of_folder(self._environ, folder) if folder.startswith("/") else None
            if records and records.common not in self._by_repository:
                with suppress(UnreadableError):
                    records = judging.read_current_records(records.common)
                self._by_repository[records.common] = records
            self._by_folder[folder] = self._by_repository[records.common] if records else None
        return self._by_folder[folder]


def _describe_state(record: TaskRecord, files: set[str]) -> str:
    if record.outcome is Outcome.LANDED:
        return UNKNOWN if files and files.isdisjoint(record.files or ()) else MERGED  # it landed without them
    if record.outcome is Outcome.NO_CHANGE or not record.files:
        return UNKNOWN if files else ""
    return NOT_COMMITTED if record.commit and record.commit != record.head else NOT_MERGED
