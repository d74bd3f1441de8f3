"""Reads and atomically writes sot-tui's own JSON files, each an object with a format version number.

A file without a number has format 1. Only a missing file counts as absent. One that is empty, damaged or unreadable is
an error, and is kept as `NAME.damaged-TIME` if it is replaced. One of a newer format is neither read nor replaced.
"""

import errno
import fcntl
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from sot_tui.base import jsonline, paths
from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
lazy from sot_tui.base.disk import Disk
lazy from sot_tui.base.json_values import decode_stored, decode_stored_or_none, encode_value

KEY = "format"
FORMAT = 1
_MAX_BYTES = 1 << 23


class NewerFormatError(OSError):
    """A file is in a format that this version does not know."""


def require_supported_format(fields: Mapping[str, object], latest: int = FORMAT) -> None:
    """Raise NewerFormatError if a file's `fields` have a format number that this version of sot-tui cannot read."""
    number = fields.get(KEY, 1)
    # `isinstance` would accept `true`.
    if type(number) is not int or not 1 <= number <= latest:
        raise NewerFormatError(errno.ENOTSUP, f"a newer sot-tui wrote it (format {number!a:.20}); upgrade this one")


def add_format_version(fields: Mapping[str, object]) -> dict[str, object]:
    return {**fields, KEY: FORMAT}


class DamagedFileError(OSError):
    """A file is not valid JSON, or does not have the expected shape."""


class JsonFile(Record):
    """A versioned JSON file, read through a `parse` function that gets the file's fields.

    That is usually `stored_as(kind)`. If it raises a lookup, type or value error, the file is reported as damaged.
    """

    disk: Disk
    path: str
    max_bytes: int = _MAX_BYTES
    is_versioned: bool = True
    """False if its `format` is a migration's number, which is then read and written like any other field."""

    def read[T](self, parse: Callable[[dict[str, Any]], T]) -> T:
        """Read and parse the file. Raises OSError, including DamagedFileError and NewerFormatError."""
        try:
            fields = jsonline.decode_object(self.disk.read_with_size_limit(self.path, self.max_bytes))
            if self.is_versioned:
                require_supported_format(fields)
                fields.pop(KEY, None)
            return parse(fields)
        except (jsonline.StrictJsonError, LookupError, TypeError, ValueError, AttributeError, OverflowError) as error:
            raise DamagedFileError(errno.EBADMSG, "it is damaged") from error

    def read_or_default[D, T](self, parse: Callable[[dict[str, Any]], T], fallback: D) -> T | D:
        """Read the file, or return `fallback` on any failure. For caches and data whose loss is harmless."""
        try:
            return self.read(parse)
        except OSError:
            return fallback

    def read_fields_or_empty(self) -> dict[str, Any]:
        """Return the file's unparsed fields, or an empty dict on any failure."""
        return self.read_or_default(lambda fields: fields, {})

    def read_or_default_only_if_missing[D, T](
        self, parse: Callable[[dict[str, Any]], T], missing: D, advice: str = ""
    ) -> T | D:
        """Read a file whose data must not be lost.

        Returns `missing` only if the file does not exist; other failures raise UnreadableError. `advice` tells the user
        what to do about a damaged file.
        """
        try:
            return self.read(parse)
        except FileNotFoundError:
            return missing
        except OSError as error:
            if advice and isinstance(error, DamagedFileError):
                raise UnreadableError(f"{self.path} is damaged; {advice}") from error
            raise UnreadableError(f"{self.path} could not be read: {error.strerror}") from error

    def write(self, fields: Mapping[str, object], parse: Callable[[dict[str, Any]], object] = dict) -> None:
        """Replace the file, creating its folder if needed; raises OSError. One that `parse` cannot read is kept."""
        try:
            self.read(parse)
        except NewerFormatError:
            raise
        except FileNotFoundError:
            pass
        except OSError:
            with suppress(OSError):  # the copy may exist from an earlier attempt
                self.disk.link(self.path, f"{self.path}.damaged-{int(self.disk.stat(self.path).st_mtime)}")
        paths.make_folder(self.disk, os.path.dirname(self.path))
        data = jsonline.encode_strict_json(add_format_version(fields) if self.is_versioned else fields).encode()
        self.disk.write_atomically(self.path, data)

    def write_or_raise_user_error(
        self, fields: Mapping[str, object], parse: Callable[[dict[str, Any]], object] = dict
    ) -> None:
        """Replace the file with `fields`. Unlike `write`, a failure raises UnreadableError, which names the file."""
        try:
            self.write(fields, parse)
        except OSError as error:
            raise UnreadableError(f"{self.path} could not be written: {error.strerror}") from error

    def raise_if_newer_format(self) -> None:
        """Raise NewerFormatError if a newer version wrote the file, which then must not be replaced or removed."""
        try:
            self.read(dict)
        except NewerFormatError:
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


def stored_as[T](kind: type[T], key: str = "") -> Callable[[dict[str, Any]], T]:
    """Return a `parse` function that decodes a file's field `key`, or else the whole file, as `kind`."""
    return lambda fields: decode_stored(kind, fields[key] if key else fields)


def decode_intact_entries[T](kind: type[T], data: object) -> dict[str, T]:
    """Decode the values of an object as `kind`, and leave out the damaged ones. Anything else has no entries."""
    entries = decode_stored_or_none(dict[str, object], data) or {}
    decoded = {key: decode_stored_or_none(kind, entry) for key, entry in entries.items()}
    return {key: entry for key, entry in decoded.items() if entry is not None}


class StateFile[T](Record):
    """Declares a file in the state folder that holds one value of type `kind`.

    `load` and `save` raise UnreadableError, whose message names the file. `read` and `write` raise OSError instead.
    """

    name: str
    kind: type[T]
    key: str = ""
    """The field that has the value. Without one, the value's own fields are those of the file."""
    empty: T | None = None
    """What a missing file holds. It defaults to `kind()`."""
    advice: str = ""
    """What the user can do if the file is damaged."""
    max_bytes: int = _MAX_BYTES

    def get_path(self, environ: Mapping[str, str]) -> str:
        return f"{paths.tui_state_folder(environ)}/{self.name}"

    def open(self, disk: Disk, environ: Mapping[str, str]) -> JsonFile:
        return JsonFile(disk, self.get_path(environ), self.max_bytes)

    def load(self, disk: Disk, environ: Mapping[str, str]) -> T:
        return self.open(disk, environ).read_or_default_only_if_missing(self.decode, self.get_empty(), self.advice)

    def load_or_empty(self, disk: Disk, environ: Mapping[str, str]) -> T:
        """Treat any failure like a missing file. For data whose loss is harmless."""
        return self.open(disk, environ).read_or_default(self.decode, self.get_empty())

    def save(self, disk: Disk, environ: Mapping[str, str], value: T) -> None:
        self.open(disk, environ).write_or_raise_user_error(self._encode(value), self.decode)

    def read(self, disk: Disk, environ: Mapping[str, str]) -> T:
        try:
            return self.open(disk, environ).read(self.decode)
        except FileNotFoundError:
            return self.get_empty()

    def write(self, disk: Disk, environ: Mapping[str, str], value: T) -> None:
        self.open(disk, environ).write(self._encode(value), self.decode)

    def get_empty(self) -> T:
        return self.kind() if self.empty is None else self.empty

    def decode(self, fields: dict[str, Any]) -> T:
        return stored_as(self.kind, self.key)(fields)

    def _encode(self, value: T) -> Mapping[str, object]:
        encoded = encode_value(value)
        return {self.key: encoded} if self.key else encoded
