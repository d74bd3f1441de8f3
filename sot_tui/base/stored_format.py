"""The format version number in our own files (decision 0046).

A file without a number has format 1. A file with a newer format than this version supports is neither read nor
replaced. That raises an OSError, so callers treat it like any other file that they cannot read or write.
"""

from __future__ import annotations

import errno
from contextlib import suppress

from sot_tui.base import jsonline
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.base.disk import Disk

KEY = "format"
FORMAT = 1
_LARGEST = 1 << 23
"""The size of the largest file that we write."""


class Newer(OSError):
    """A file is in a format that this version does not know."""


def check(fields: Mapping[str, object]) -> None:
    """Raise NewerFormatError unless this version supports the format number in `fields`."""
    number = fields.get(KEY, 1)
    if type(number) is not int or not 1 <= number <= FORMAT:
        raise Newer(errno.ENOTSUP, f"a newer sot-tui wrote it (format {number!a:.20}); upgrade this one")


def numbered(fields: Mapping[str, object]) -> dict[str, object]:
    return {**fields, KEY: FORMAT}


def read(disk: Disk, path: str, limit: int = _LARGEST) -> dict[str, Any]:
    """Return a JSON file's fields without the format number. Raises OSError or StrictJsonError."""
    fields = jsonline.decode_object(disk.read_up_to(path, limit))
    check(fields)
    fields.pop(KEY, None)
    return fields


def protect(disk: Disk, path: str) -> None:
    """Raise NewerFormatError if a newer version wrote the file, which then must not be replaced or removed."""
    fields = {}
    with suppress(OSError, jsonline.NotStrict):  # the caller decides how to handle a damaged file
        fields = jsonline.decode_object(disk.read_up_to(path, _LARGEST))
    check(fields)


def write(disk: Disk, temp_path: str, path: str, fields: Mapping[str, object]) -> None:
    """Replace a JSON file atomically through `temp_path`. Raises OSError."""
    protect(disk, path)
    disk.replace(temp_path, path, jsonline.encode(numbered(fields)).encode())
