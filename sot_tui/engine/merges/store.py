"""The merge queue's entries, and the file that keeps them across restarts (`tui/merges.json`)."""

from __future__ import annotations

import json
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

from sot_tui.base import json_values, paths
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.json_file import JsonFile
from sot_tui.engine.command_types.merges import ConfirmedMergeRequest  # noqa: TC001  (decoding uses the annotations)
from sot_tui.fleet.merges import MergeQueueEntry  # noqa: TC001  (as above)
from sot_tui.work.merge.context import MergeFailureReason  # noqa: TC001  (as above)

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from sot_tui.base.disk import Disk

_MAX_FILE_BYTES = 1 << 26


class MergeJob(NamedTuple):
    """One merge in the queue, with everything that is needed to continue it after a restart."""

    progress: MergeQueueEntry
    request: ConfirmedMergeRequest
    asked_by: str
    """Who confirmed it and where, for the event log."""
    queued_at: float = 0.0
    has_started: bool = False
    """A worker has been started for it, so it may have landed even if no result was recorded."""
    leftovers_tree: str = ""
    """The tree that committing the leftovers will make, by which a later attempt recognises that commit."""
    cancel_requested: bool = False
    output: tuple[str, ...] = ()
    fix_prompt: str = ""
    failure: MergeFailureReason | None = None
    ran_without_files: bool = False

    @property
    def id(self) -> str:
        return self.progress.id


class MergeJobFile:
    """Loads and saves the merge queue. Failures raise RefusedError, and a damaged file is never overwritten."""

    def __init__(self, disk: Disk, environ: Mapping[str, str]) -> None:
        self._file = JsonFile(disk, f"{paths.tui_state_folder(environ)}/merges.json", _MAX_FILE_BYTES)

    def load(self) -> tuple[MergeJob, ...]:
        with _convert_disk_errors_to_refusals():
            return self._file.read_or_default_only_if_missing(_parse_jobs, ())

    def save(self, jobs: Iterable[MergeJob]) -> None:
        # Each entry is ASCII JSON text, because a path or branch name that is not UTF-8 has no form in strict JSON.
        with _convert_disk_errors_to_refusals():
            self._file.write_or_raise_user_error(
                {"merges": [json.dumps(json_values.encode_value(job)) for job in jobs]}
            )


@contextmanager
def _convert_disk_errors_to_refusals() -> Iterator[None]:
    """Convert disk errors to RefusedError, so that the current command returns a failed result."""
    try:
        yield
    except UnreadableError as error:
        raise RefusedError(error.message) from error


def _parse_jobs(fields: dict[str, Any]) -> tuple[MergeJob, ...]:
    return tuple(json_values.decode_stored(MergeJob, json.loads(text)) for text in fields["merges"])
