"""The merge queue's entries, and the file that keeps them across restarts (`tui/merges.json`)."""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from sot_tui.base import json_values
from sot_tui.base.records import Record
from sot_tui.command_types.merges import ConfirmedMergeRequest
from sot_tui.engine.store import refusing_file_errors
from sot_tui.fleet.lifecycle.merge_file import open_merge_file
from sot_tui.fleet.merges import MergeQueueEntry
from sot_tui.git.merges.context import MergeFailureReason
lazy from sot_tui.base.disk import Disk


class MergeJob(Record):
    """One merge in the queue, with everything that is needed to continue it after a restart.

    The field names are stored, so renaming one needs a migration.
    """

    progress: MergeQueueEntry
    """The job's id and state, as the dashboard shows them."""
    request: ConfirmedMergeRequest
    asked_by: str
    """Who confirmed the merge and where, for the event log."""
    queued_at: float = 0.0
    has_started: bool = False
    """Whether a worker was ever started for this job. If so, it may have landed although no result was recorded."""
    leftovers_tree: str = ""
    """The tree expected from committing the agent's uncommitted files. A retry uses it to recognise that commit."""
    cancel_requested: bool = False
    output: tuple[str, ...] = ()
    fix_prompt: str = ""
    """The prompt that asks the agent to fix a failed merge. Empty if there is none."""
    failure: MergeFailureReason | None = None
    ran_without_files: bool = False
    """Whether the set-up or check failed without seeing the agent's uncommitted files."""

    @property
    def id(self) -> str:
        return self.progress.id


class MergeJobFile:
    """Loads and saves the merge queue. Failures raise RefusedError, and a damaged file is never overwritten."""

    def __init__(self, disk: Disk, environ: Mapping[str, str]) -> None:
        self._file = open_merge_file(disk, environ)

    def load(self) -> tuple[MergeJob, ...]:
        with refusing_file_errors():
            return self._file.read_or_default_only_if_missing(_parse_jobs, ())

    def save(self, jobs: Iterable[MergeJob]) -> None:
        # Each job is a JSON string inside the JSON file. `json.dumps` escapes a path or branch name that is not valid
        # UTF-8, which the file's strict JSON could not hold.
        entries = [json.dumps(json_values.encode_value(job)) for job in jobs]
        with refusing_file_errors():
            self._file.write_or_raise_user_error({"merges": entries})


def _parse_jobs(fields: dict[str, Any]) -> tuple[MergeJob, ...]:
    return tuple(json_values.decode_stored(MergeJob, json.loads(text)) for text in fields["merges"])
