"""Runs the steps that a home or a repository has not had yet, in order.

A JSON file holds the number of the data's format, beside any other fields. Before the first change the number is raised
to the latest, so that a release that does not know the new forms refuses the data. Until the last step is done, the
file also says where to go on:

    {"format": 57, "migration": {"done": 54, "backup": "2027-01-10T040648Z"}}

A killed step runs again, and all of them do if that file is lost. So a step must leave converted data as it is.
"""

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from sot_tui.base import jsonline, paths
from sot_tui.base.clock import Clock, format_timestamp, wait_until
from sot_tui.base.errors import RefusedError, describe_error
from sot_tui.base.records import Record
from sot_tui.migrations.files import BackedUpFiles, write_durably
lazy from sot_tui.base.disk import Disk

LOCK_WAIT_SECS = 60.0
_MAX_FORMAT_FILE_BYTES = 1 << 16


class MigrationError(RefusedError):
    """The data is not in the latest format and could not be brought to it, so it must not be changed."""


class Progress(Record):
    """What a format file says."""

    format: int
    done: int
    """The last step that has run. It is below `format` during a migration."""
    backup: str = ""
    """The name of an unfinished migration's backup."""


class StoredData(Record):
    """A home, or our data in a repository."""

    disk: Disk
    clock: Clock
    name: str
    """What messages call it, such as its folder."""
    latest: int
    """The number of the last step."""
    format_file: str
    lock_file: str
    backup_folder: str
    """Gets a folder for each migration that changes something, named after its time."""
    folders: Mapping[str, str]
    """The folders whose files may change, by their name in a backup. One of them contains `format_file`."""

    def is_current(self) -> bool:
        """Return whether no step is left, by one small read. Raises MigrationError if a newer release has the data."""
        return self.read_progress().done == self.latest

    def read_progress(self) -> Progress:
        """A missing or damaged file means that no step has run. Raises MigrationError for a newer format."""
        fields = self.read_format_file() or {}
        number = fields.get("format", 1)
        if type(number) is not int or number > self.latest:
            raise MigrationError(
                f"{self.name} is left alone: a newer sot-tui wrote it (format {number!a:.20}); upgrade this one"
            )
        match fields.get("migration"):
            case None:
                return Progress(number, number)
            case {"done": int(done), "backup": str(backup)} if done < number and backup.replace("-", "").isalnum():
                return Progress(number, done, backup)
            case _:
                return Progress(number, 1)

    def read_format_file(self) -> dict[str, Any] | None:
        try:
            return jsonline.decode_object(self.disk.read_with_size_limit(self.format_file, _MAX_FORMAT_FILE_BYTES))
        except OSError, jsonline.StrictJsonError:
            return None

    @contextmanager
    def hold_lock(self) -> Iterator[None]:
        """Wait for another process's migration, and keep further ones out. Raises MigrationError."""
        try:
            paths.make_folder(self.disk, os.path.dirname(self.lock_file))
            with self.disk.opened(self.lock_file, os.O_RDWR | os.O_CREAT) as lock:
                if not wait_until(self.clock, lambda: _try_lock(self.disk, lock), LOCK_WAIT_SECS):
                    raise MigrationError(f"another sot-tui is still converting {self.name}; try again later")
                yield
        except OSError as error:
            raise MigrationError(
                f"{self.name} could not be converted for this release, and nothing is lost: {describe_error(error)}"
            ) from error


def _try_lock(disk: Disk, descriptor: int) -> bool:
    try:
        return disk.try_lock(descriptor)
    except OSError:  # a mount without locks must not keep the data from ever being used
        return True


def run_steps[T](
    data: StoredData,
    steps: Mapping[int, Callable[[BackedUpFiles, T], None]],
    context: T,
    repeat_from: int | None = None,
) -> None:
    """Run the steps that are left, each with `context`. Call it inside `data.hold_lock()`, which reports failures.

    The steps from the number `repeat_from` on run even if they have run before.
    """
    progress = data.read_progress()
    if repeat_from is not None:
        progress = progress.replace(done=min(progress.done, repeat_from - 1))
    if progress.done == data.latest:
        return
    migration = _Migration(data, progress)
    for number, step in sorted(steps.items()):
        if number > progress.done:
            step(migration.files, context)
            migration.record_step(number)
    migration.finish()


class _Migration:
    """Keeps the format file up to date during one attempt."""

    def __init__(self, data: StoredData, progress: Progress) -> None:
        self._data = data
        self._done = progress.done
        self._backup = progress.backup or format_timestamp(data.clock.now()).replace(":", "")
        self._has_begun = False
        self._is_number_raised = progress.format < data.latest and data.read_format_file() is not None
        backups = {folder: f"{data.backup_folder}/{self._backup}/{name}" for name, folder in data.folders.items()}
        self.files = BackedUpFiles(data.disk, backups, self._begin)

    def record_step(self, number: int) -> None:
        if self.files.is_incomplete:
            return
        self._done = number
        if self._has_begun and number < self._data.latest:
            self._save()

    def finish(self) -> None:
        if not self.files.is_incomplete:
            self._done = self._data.latest
        if self._has_begun:
            self._save()
            return
        with suppress(OSError):  # nothing had to change, so a full disk need not keep the data from being used
            if self.files.is_incomplete or self._is_number_raised:  # going back needs the old number too
                self._begin()
            else:
                self._save()

    def _begin(self) -> None:
        if not self._has_begun:
            # A missing file gets a copy too, so that restoring the backup lowers the number again.
            original = jsonline.encode_strict_json(self._data.read_format_file() or {})
            self.files.keep_copy(self._data.format_file, original.encode())
            self._save()
            self._has_begun = True

    def _save(self) -> None:
        disk, path = self._data.disk, self._data.format_file
        fields = self._data.read_format_file()
        if fields is None:
            fields = {}
            with suppress(OSError):  # it is missing, or an earlier attempt has kept it
                disk.link(path, f"{path}.damaged-{int(disk.stat(path).st_mtime)}")
        fields["format"] = self._data.latest
        fields.pop("migration", None)
        if self._done < self._data.latest:
            fields["migration"] = {"done": self._done, "backup": self._backup}
        write_durably(disk, path, jsonline.encode_strict_json(fields).encode())
