"""Changes files for a migration. Each is backed up before its first change, and replaced atomically.

A damaged file is left as it is, and its own reader reports it later. A test can kill the process at the race point
`migration.write`, which comes before every write.
"""

import errno
import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from sot_tui.base import jsonline, paths
from sot_tui.base.json_file import NewerFormatError, require_supported_format
from sot_tui.base.race_points import notify_test_of_race_point
lazy from sot_tui.base.disk import Disk

WRITE_POINT = "migration.write"
DAMAGE = (jsonline.StrictJsonError, LookupError, TypeError, ValueError, AttributeError, OverflowError)
"""What a conversion raises if a file does not have the expected shape."""

_MAX_BYTES = 1 << 26
_NOTHING_TO_READ = frozenset({errno.ENOENT, errno.ENOTDIR, errno.EISDIR, errno.ENXIO, errno.ELOOP, errno.EFBIG})


class BackedUpFiles:
    """The files that the steps of one migration read and change. Every change can raise OSError."""

    def __init__(self, disk: Disk, backups: Mapping[str, str], begin: Callable[[], None]) -> None:
        """`backups` maps each folder whose files may change to the folder for their copies."""
        self.disk = disk
        self._backups = backups
        self._begin = begin
        self.is_incomplete = False
        """Whether something could not be read for now. The step then runs again at the next start."""

    def read(self, path: str) -> bytes | None:
        """Return None if the file is missing or cannot be read."""
        try:
            return self.disk.read_with_size_limit(path, _MAX_BYTES)
        except OSError as error:
            self._note_failed_read(error)
            return None

    def list_folder(self, folder: str) -> list[str]:
        """Return the paths in a folder; none if it is missing or cannot be read."""
        try:
            return [f"{folder}/{name}" for name in sorted(self.disk.listdir(folder))]
        except OSError as error:
            self._note_failed_read(error)
            return []

    def read_json(self, path: str) -> dict[str, Any] | None:
        """Return None if the file is missing, damaged or of a newer format."""
        try:
            fields = jsonline.decode_object(self.read(path) or b"")
            require_supported_format(fields)
        except jsonline.StrictJsonError, NewerFormatError:
            return None
        return fields

    def edit_json(self, path: str, convert: Callable[[dict[str, Any]], None]) -> None:
        """Let `convert` change a file's fields in place, and save them if it did."""
        fields = self.read_json(path)
        if fields is None:
            return
        before = jsonline.encode_strict_json(fields)
        try:
            convert(fields)
        except DAMAGE:
            return
        if jsonline.encode_strict_json(fields) != before:
            self.write_json(path, fields)

    def write_json(self, path: str, fields: Mapping[str, object]) -> None:
        self.write(path, jsonline.encode_strict_json(fields).encode())

    def write(self, path: str, data: bytes) -> None:
        self.prepare_change(path)
        write_durably(self.disk, path, data)

    def remove(self, path: str) -> None:
        if os.path.isfile(path):
            self.prepare_change(path)
            notify_test_of_race_point(WRITE_POINT)
            self.disk.unlink(path)

    def prepare_change(self, path: str = "") -> None:
        """Call this before a change that is not made through this object. `path` names a file to back up."""
        self._begin()
        if path:
            with suppress(FileNotFoundError):
                self.keep_copy(path, self.disk.read(path))

    def keep_copy(self, path: str, data: bytes) -> None:
        """Store `data` as the backup of a file, unless an earlier step or attempt has stored one."""
        folder = max((folder for folder in self._backups if paths.is_inside(path, folder)), key=len)
        copy = f"{self._backups[folder]}/{os.path.relpath(path, folder)}"
        if not self.disk.exists(copy):
            write_durably(self.disk, copy, data)

    def _note_failed_read(self, error: OSError) -> None:
        if error.errno not in _NOTHING_TO_READ:
            self.is_incomplete = True


def write_durably(disk: Disk, path: str, data: bytes, mode: int | None = None) -> None:
    """Replace or create a file, such that it survives a power cut before the next write begins."""
    notify_test_of_race_point(WRITE_POINT)
    folder = os.path.dirname(path)
    _make_folder_durably(disk, folder)
    # The migration's lock excludes other writers, and the next attempt reuses what a killed one has left.
    disk.replace(f"{path}.tmp.migration", path, data, mode)
    disk.flush_folder(folder)


def _make_folder_durably(disk: Disk, folder: str) -> None:
    if not disk.exists(folder):
        parent = os.path.dirname(folder)
        _make_folder_durably(disk, parent)
        paths.make_folder(disk, folder)
        disk.flush_folder(parent)
