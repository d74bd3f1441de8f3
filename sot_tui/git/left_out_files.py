"""Remembers the files of a main checkout that the user has left out of a commit, so that the next omits them too.

Each checkout has one file in `tui/left-out/`.
"""

import os
from collections.abc import Collection, Iterable, Mapping

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import SotError
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.text import short_hash

_MAX_BYTES = 64 * 1024 * 1024
"""Enough for a folder of dependencies that git does not ignore."""


class LeftOutFiles:
    def __init__(self, disk: Disk, environ: Mapping[str, str], top: str) -> None:
        path = f"{paths.tui_state_folder(environ)}/left-out/{short_hash(os.path.realpath(top))}.json"
        self._file = JsonFile(disk, path, _MAX_BYTES)

    def read(self) -> tuple[str, ...]:
        """Raises SotError if the record is unreadable, since the files would otherwise be committed by default."""
        return self._file.read_or_default_only_if_missing(stored_as(tuple[str, ...], "files"), ())

    def replace(self, names: Iterable[str]) -> None:
        self._file.write_or_raise_user_error({"files": sorted(names)})


def has_files_to_commit(top: str, uncommitted: Collection[str]) -> bool:
    """Return whether a main checkout has an uncommitted file that the user has not left out."""
    if not uncommitted:
        return False
    try:
        left_out = LeftOutFiles(Disk(), os.environ, top).read()
    except SotError:
        return True  # the commit's plan reports the unreadable record
    return not set(left_out).issuperset(uncommitted)
