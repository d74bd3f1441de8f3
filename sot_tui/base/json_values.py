"""Converts typed values to and from JSON, for the socket (docs/reference/socket.md), workers and stored files.

msgspec writes a record by its field names, and an enum member by its value. Class names are never sent. A documented
or stored form must not change, so `field(name=...)` keeps the key of a field that has a better name in Python.

Decoding follows the field types strictly: an unknown key, a missing field or a wrong type is an error, so a command is
never run half understood. Windows and stored files decode with `lenient`, which skips another version's unknown keys.

The text is left to the standard `json` module, because `msgspec.json` refuses a path that is not UTF-8.
"""

import json
from collections.abc import Iterator
from functools import cache
from typing import Any

import msgspec

from sot_tui.base.records import Record

_PLAIN = frozenset({str, int, bool, type(None)})
_MAX_TIME = 1 << 35
"""The largest integer that is accepted for a float. Most floats are times, and formatting a later one fails."""


class JsonDecodingError(ValueError):
    """A JSON value does not match the expected type."""


def encode_value(value: Any) -> Any:
    """Convert a value to plain JSON data."""
    data = json.loads(json.dumps(msgspec.to_builtins(value)))  # `to_builtins` alone leaves tuples
    for part, encoded in _pair_parts(value, data):
        if isinstance(part, Record):
            keys = _get_keys(type(part))
            for name in part.NONE_AS_ZERO:
                encoded[keys[name]] = getattr(part, name) or 0.0
            for name in part.OMITTED_IF_EMPTY:
                if not getattr(part, name):
                    del encoded[keys[name]]
    return data


def encode_command(command: Record) -> dict[str, Any]:
    """Encode a command's fields as JSON. Fields at their default are omitted."""
    data: dict[str, Any] = encode_value(command)
    for part, encoded in _pair_parts(command, data):
        if isinstance(part, Record):
            for field in msgspec.structs.fields(part):
                if getattr(part, field.name) == field.default:
                    encoded.pop(field.encode_name, None)
    return data


def decode_value(kind: Any, data: Any, *, lenient: bool = False) -> Any:
    """Build a value of the given type from JSON data. Raises JsonDecodingError if the data does not match."""
    try:
        value = msgspec.convert(data, kind)
    except (msgspec.ValidationError, UnicodeEncodeError) as error:  # the latter for a key that is not UTF-8
        raise JsonDecodingError(str(error)) from None
    for part, encoded in _pair_parts(value, data):
        if isinstance(part, Record):
            # `forbid_unknown_fields` is fixed for each class, but the same records are in commands and in files.
            if not lenient and (unknown := encoded.keys() - part.__struct_encode_fields__):
                raise JsonDecodingError(f"unknown field {min(unknown)!r}")
            for name in part.NONE_AS_ZERO:
                msgspec.structs.force_setattr(part, name, getattr(part, name) or None)
        elif isinstance(part, float) and isinstance(encoded, int) and abs(encoded) > _MAX_TIME:
            raise JsonDecodingError(f"{encoded} is too large")
    return value


def decode_stored[T](kind: type[T], data: object) -> T:
    """Decode a value from a file that another version may have written. `JsonFile` reports a mismatch as damage."""
    value: T = decode_value(kind, data, lenient=True)
    return value


def decode_stored_or_none[T](kind: type[T], data: object) -> T | None:
    """Like `decode_stored`, for an entry that is skipped if it is damaged."""
    try:
        return decode_stored(kind, data)
    except JsonDecodingError:
        return None


@cache
def _get_keys(kind: type[Record]) -> dict[str, str]:
    return dict(zip(kind.__struct_fields__, kind.__struct_encode_fields__, strict=True))


def _pair_parts(value: Any, data: Any) -> Iterator[tuple[Any, Any]]:
    """Yield a value and what is inside it, each with its JSON data. What is `_PLAIN` needs no second look."""
    pairs = [(value, data)]
    while pairs:
        value, data = pairs.pop()
        if type(value) in _PLAIN:
            continue
        yield value, data
        if isinstance(value, Record):
            pairs += [(getattr(value, name), data[key]) for name, key in _get_keys(type(value)).items() if key in data]
        elif isinstance(value, (dict, frozendict)):
            pairs += zip(value.values(), data.values(), strict=True)
        elif hasattr(value, "_fields"):
            raise TypeError(f"{type(value).__name__} must be a Record, since a named tuple has no keys in JSON")
        elif isinstance(value, (list, tuple)):
            pairs += zip(value, data, strict=True)
