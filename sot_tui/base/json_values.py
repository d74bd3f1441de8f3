"""Converts typed values to and from JSON, for the socket (docs/reference/socket.md), workers and stored files.

A record is encoded by its field names, and an enum member by its name in lower case. Class names are never sent.
A documented or stored form must not change, so `@json_keys` and `@none_as_zero` keep that form for a field whose
Python name or type is a better one.

Decoding follows the field types strictly: an unknown key, a missing field or a wrong type is an error, so a command is
never run half understood. Windows and stored files decode with `lenient`, which skips another version's unknown keys.

Verbs use this module, so it never loads `typing`, and loads `dataclasses` only when it is given a dataclass.
"""

import types
from collections.abc import Callable, Mapping
from enum import Enum
from functools import cache
from typing import Any, get_type_hints
lazy from dataclasses import MISSING, fields

import msgspec

from sot_tui.base.records import Record

_SCALARS = frozenset({str, int, float, bool, type(None)})
_MAX_TIME = 1 << 35
"""The largest integer that is accepted for a float. Most floats are times, and formatting a later one fails."""
_KEYS: dict[type, dict[str, str]] = {}
_NONE_AS_ZERO: dict[type, tuple[str, ...]] = {}


class JsonDecodingError(ValueError):
    """A JSON value does not match the expected type."""


def json_keys[T](**keys: str) -> Callable[[type[T]], type[T]]:
    """Give fields of a record, and of its subclasses, other keys in JSON: `@json_keys(service="duty")`."""

    def register(kind: type[T]) -> type[T]:
        _KEYS[kind] = keys
        return kind

    return register


def none_as_zero[T](*names: str) -> Callable[[type[T]], type[T]]:
    """Name the fields of a record that are `float | None` in Python, while JSON has `0.0` for None."""

    def register(kind: type[T]) -> type[T]:
        _NONE_AS_ZERO[kind] = names
        return kind

    return register


class JsonField(Record):
    """How one field of a record appears in JSON."""

    record: type
    name: str
    key: str
    is_required: bool
    is_omitted_if_empty: bool
    is_none_zero: bool

    @property
    def json_type(self) -> Any:
        return float if self.is_none_zero else get_field_types(self.record)[self.name]

    def encode(self, value: Any) -> Any:
        return 0.0 if value is None and self.is_none_zero else encode_value(value)

    def decode(self, data: Any, *, lenient: bool) -> Any:
        value = decode_value(self.json_type, data, lenient=lenient)
        return None if self.is_none_zero and value == 0 else value


@cache
def list_json_fields(kind: Any) -> tuple[JsonField, ...]:
    """Return the fields of a dataclass or named tuple, in their order."""
    keys = {name: key for base in reversed(kind.__mro__) for name, key in _KEYS.get(base, {}).items()}
    zeros = {*_NONE_AS_ZERO.get(base, ()) for base in kind.__mro__}
    omitted = getattr(kind, "OMITTED_IF_EMPTY", ())
    return tuple(
        JsonField(kind, name, keys.get(name, name), is_required, name in omitted, name in zeros)
        for name, is_required in _map_fields_to_is_required(kind).items()
    )


def encode_value(value: Any) -> Any:
    """Convert a value to plain JSON data."""
    if type(value) in _SCALARS:
        return value
    if isinstance(value, Enum):
        return value.name.lower()
    if isinstance(value, Record) or (_is_dataclass(value) and not isinstance(value, type)):
        parts = ((field, getattr(value, field.name)) for field in list_json_fields(value.__class__))
        return {field.key: field.encode(part) for field, part in parts if part or not field.is_omitted_if_empty}
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        kind: Any = type(value)
        return {field.key: field.encode(part) for field, part in zip(list_json_fields(kind), value, strict=True)}
    if isinstance(value, list | tuple | set | frozenset):
        return [encode_value(part) for part in value]
    if hasattr(value, "items"):
        return {str(key): encode_value(part) for key, part in value.items()}
    return value


def encode_command(command: Any) -> dict[str, Any]:
    """Encode a command's fields as JSON. Fields at their default are omitted."""
    specs = {spec.name: spec for spec in msgspec.structs.fields(command)}
    parts = ((field, getattr(command, field.name)) for field in list_json_fields(command.__class__))
    return {field.key: _encode_argument(part) for field, part in parts if part != specs[field.name].default}


def _encode_argument(value: Any) -> Any:
    if type(value) is tuple:
        return [_encode_argument(item) for item in value]
    return encode_command(value) if isinstance(value, Record) else encode_value(value)


def decode_value(kind: Any, data: Any, *, lenient: bool = False) -> Any:
    """Build a value of the given type from JSON data. Raises JsonDecodingError if the data does not match."""
    if kind in {str, int, float, bool}:
        return _decode_scalar(kind, data)
    if isinstance(kind, type) and (_is_dataclass(kind) or hasattr(kind, "__match_args__")):
        return _decode_record(kind, data, lenient=lenient)
    if isinstance(kind, type) and issubclass(kind, Enum):
        members = [item for item in kind if item.name.lower() == data]
        if not members:
            raise JsonDecodingError(f"{data!r} is not one of {', '.join(map(encode_value, kind))}")
        return members[0]
    if kind is object:
        return data
    origin = getattr(kind, "__origin__", None)
    args: tuple[Any, ...] = getattr(kind, "__args__", ())
    if isinstance(kind, types.UnionType):
        return _decode_optional(args, data, lenient=lenient)
    if origin is tuple:
        return _decode_tuple(args, data, lenient=lenient)
    if origin in {Mapping, dict} and args[0] is str:
        mapping = _decode_mapping(args[1], data, lenient=lenient)
        return mapping if origin is dict else frozendict(mapping)
    raise JsonDecodingError(f"{data!r} is no {getattr(kind, '__name__', kind)}")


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


def _decode_scalar(kind: Any, data: Any) -> Any:
    if kind is float and isinstance(data, int) and not isinstance(data, bool) and abs(data) <= _MAX_TIME:
        return float(data)
    # To Python a bool is an int, but `true` is no number in JSON.
    if isinstance(data, kind) and (kind is bool or not isinstance(data, bool)):
        return data
    raise JsonDecodingError(f"{data!r} is no {kind.__name__}")


def _decode_tuple(kinds: tuple[Any, ...], data: Any, *, lenient: bool) -> tuple[Any, ...]:
    if not isinstance(data, list):
        raise JsonDecodingError("it is no list")
    if kinds[1:] == (...,):
        return tuple(decode_value(kinds[0], item, lenient=lenient) for item in data)
    if len(data) != len(kinds):
        raise JsonDecodingError(f"it has not {len(kinds)} parts")
    return tuple(decode_value(kind, item, lenient=lenient) for kind, item in zip(kinds, data, strict=True))


def _decode_mapping(kind: Any, data: Any, *, lenient: bool) -> dict[str, Any]:
    if not isinstance(data, dict):
        raise JsonDecodingError("it is no object")
    return {key: decode_value(kind, item, lenient=lenient) for key, item in data.items()}


def _decode_optional(kinds: tuple[Any, ...], data: Any, *, lenient: bool) -> Any:
    """Decode `X | None`. Any wider union is an error, because the data does not name its type."""
    if data is None and type(None) in kinds:
        return None
    others = [kind for kind in kinds if kind is not type(None)]
    if len(others) != 1:
        raise JsonDecodingError("it cannot be told which type is meant")
    return decode_value(others[0], data, lenient=lenient)


@cache
def get_field_types(kind: Any) -> dict[str, Any]:
    """Evaluate a record's field annotations. Their module must import each name but `Mapping` at run time."""
    return get_type_hints(kind)


def _is_dataclass(value: object) -> bool:
    return hasattr(value, "__dataclass_fields__")


def _map_fields_to_is_required(kind: Any) -> dict[str, bool]:
    """Map each field name of a dataclass or named tuple to whether it is required, that is, has no default."""
    if _is_dataclass(kind):
        return {item.name: item.default is MISSING and item.default_factory is MISSING for item in fields(kind)}
    if issubclass(kind, Record):
        return {item.name: item.required for item in msgspec.structs.fields(kind)}
    return {name: name not in kind._field_defaults for name in kind._fields}


def _decode_record(kind: Any, data: Any, *, lenient: bool) -> Any:
    """Build a dataclass or named tuple from an object. An error names the fields that lead to the bad value."""
    if not isinstance(data, dict):
        raise JsonDecodingError("it is not an object")
    fields = list_json_fields(kind)
    if not lenient:
        unknown = data.keys() - {field.key for field in fields}
        if unknown:
            raise JsonDecodingError(f"unknown field {min(unknown)!r}")
    values = {}
    for field in fields:
        if field.key in data:
            try:
                values[field.name] = field.decode(data[field.key], lenient=lenient)
            except JsonDecodingError as error:
                raise JsonDecodingError(f"{field.key}: {error}") from None
        elif field.is_required:
            raise JsonDecodingError(f"missing field {field.key!r}")
    return kind(**values)
