"""Reads and atomically writes sot-tui's own JSON files, each an object with a format version number."""

from __future__ import annotations

import errno
import fcntl
import os
from _thread import get_ident
from contextlib import contextmanager

from sot_tui.base import jsonline, paths, stored_format
from sot_tui.base.errors import UnreadableError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping
    from typing import Any, TypeVar

    from sot_tui.base.disk import Disk

    T = TypeVar("T")


class DamagedFileError(OSError):
    """A file is not valid JSON, or does not have the expected shape."""


class JsonFile(NamedTuple):
    """A versioned JSON file, read through a `parse` function that gets the file's fields.

    `parse` need not validate the fields: if it raises a lookup, type or value error, the file is reported as damaged.
    """

    disk: Disk
    path: str
    max_bytes: int = 1 << 23

    def read(self, parse: Callable[[dict[str, Any]], T]) -> T:
        """Read and parse the file. Raises OSError, including DamagedFileError and NewerFormatError."""
        try:
            fields = jsonline.decode_object(self.disk.read_with_size_limit(self.path, self.max_bytes))
            stored_format.require_supported_format(fields)
            fields.pop(stored_format.KEY, None)
            return parse(fields)
        except (jsonline.StrictJsonError, LookupError, TypeError, ValueError, AttributeError, OverflowError) as error:
            raise DamagedFileError(errno.EBADMSG, "it is damaged") from error

    def read_or_default(self, parse: Callable[[dict[str, Any]], T], fallback: T) -> T:
        """Read the file, or return `fallback` on any failure. For caches and data whose loss is harmless."""
        try:
            return self.read(parse)
        except OSError:
            return fallback

    def read_fields_or_empty(self) -> dict[str, Any]:
        """Return the file's unparsed fields, or an empty dict on any failure."""
        return self.read_or_default(lambda fields: fields, {})

    def read_or_default_only_if_missing(self, parse: Callable[[dict[str, Any]], T], missing: T) -> T:
        """Read a file whose data must not be lost.

        Returns `missing` only if the file does not exist; other failures raise UnreadableError.
        """
        try:
            return self.read(parse)
        except FileNotFoundError:
            return missing
        except OSError as error:
            raise UnreadableError(f"{self.path} could not be read: {error.strerror}") from error

    def write(self, fields: Mapping[str, object]) -> None:
        """Replace the file, creating its folder if needed; raises OSError."""
        self.raise_if_newer_format()
        paths.make_folder(self.disk, os.path.dirname(self.path))
        data = jsonline.encode_strict_json(stored_format.add_format_version(fields)).encode()
        self.disk.replace(f"{self.path}.tmp.{os.getpid()}.{get_ident()}", self.path, data)

    def write_or_raise_user_error(self, fields: Mapping[str, object]) -> None:
        """Replace the file with `fields`. Unlike `write`, a failure raises UnreadableError, which names the file."""
        try:
            self.write(fields)
        except OSError as error:
            raise UnreadableError(f"{self.path} could not be written: {error.strerror}") from error

    def raise_if_newer_format(self) -> None:
        """Raise NewerFormatError if a newer version wrote the file, which then must not be replaced or removed."""
        try:
            self.read(dict)
        except stored_format.NewerFormatError:
            raise
        except OSError:
            return  # the caller decides how to handle a damaged file

    @contextmanager
    def hold_lock(self, *, wait: bool = True) -> Iterator[None]:
        """Hold an exclusive cross-process lock during a read-modify-write. Raises OSError."""
        paths.make_folder(self.disk, os.path.dirname(self.path))
        with self.disk.opened(f"{self.path}.lock", os.O_RDWR | os.O_CREAT) as lock:
            self.disk.lock(lock, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
            yield


def expect_type(expected_type: type[T], value: object) -> T:
    """Return `value`, or raise TypeError if it is not an `expected_type`. For validating the fields of a `JsonFile`."""
    if not isinstance(value, expected_type):
        raise TypeError(expected_type)
    return value
