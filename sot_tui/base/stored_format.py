"""The format version number in sot-tui's own files (docs/internals/engine.md).

A file without a number has format 1. A file with a newer format than this version supports is neither read nor
replaced. Trying either raises an OSError, so callers treat it like any other file that they cannot read or write.
"""

from __future__ import annotations

import errno

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping


KEY = "format"
FORMAT = 1


class NewerFormatError(OSError):
    """A file is in a format that this version does not know."""


def require_supported_format(fields: Mapping[str, object]) -> None:
    """Raise NewerFormatError if a file's `fields` have a format number that this version of sot-tui cannot read."""
    number = fields.get(KEY, 1)
    if type(number) is not int or not 1 <= number <= FORMAT:
        raise NewerFormatError(errno.ENOTSUP, f"a newer sot-tui wrote it (format {number!a:.20}); upgrade this one")


def add_format_version(fields: Mapping[str, object]) -> dict[str, object]:
    return {**fields, KEY: FORMAT}
