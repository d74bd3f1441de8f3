"""The format number in our own files (decision 0046).

A file without a number is of format 1. A file with a higher number than its reader knows is neither read nor replaced.
That is raised as an OSError, so callers treat it like any other file that they cannot read or write.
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
"""Bytes of the largest file that we write."""


class Newer(OSError):
    """A file is in a format that this version does not know."""


def check(fields: Mapping[str, object]) -> None:
    """Raise Newer unless this version knows the format of these fields."""
    number = fields.get(KEY, 1)
    if type(number) is not int or not 1 <= number <= FORMAT:
        raise Newer(errno.ENOTSUP, f"a newer sot-tui wrote it (format {number!a:.20}); upgrade this one")


def numbered(fields: Mapping[str, object]) -> dict[str, object]:
    """Return fields with the format number added."""
    return {**fields, KEY: FORMAT}


def read(disk: Disk, path: str, limit: int = _LARGEST) -> dict[str, Any]:
    """Return a JSON file's fields without the number; raises OSError and NotStrict."""
    fields = jsonline.decode_object(disk.read_up_to(path, limit))
    check(fields)
    fields.pop(KEY, None)
    return fields


def protect(disk: Disk, path: str) -> None:
    """Raise Newer if the JSON file at this path must not be replaced or removed."""
    fields = {}
    with suppress(OSError, jsonline.NotStrict):  # what becomes of a damaged file is up to the caller
        fields = jsonline.decode_object(disk.read_up_to(path, _LARGEST))
    check(fields)


def write(disk: Disk, draft: str, path: str, fields: Mapping[str, object]) -> None:
    """Replace a JSON file in one step, by way of `draft`; raises OSError."""
    protect(disk, path)
    disk.replace(draft, path, jsonline.encode(numbered(fields)).encode())
