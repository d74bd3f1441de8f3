"""Converts typed values to and from JSON, for the socket (docs/reference/socket.md), workers and stored files.

A record is encoded by its field names, and an enum member by its name in lower case. Class names are never sent.
Decoding follows the field types strictly: an unknown key, a missing field or a wrong type is an error, so a command is
never run half understood. Windows and stored files decode with `lenient`, which skips another version's unknown keys.

Verbs use this module, so it never loads `typing`, and loads `dataclasses` only when it is given a dataclass.
"""

from __future__ import annotations

import sys
import types
from collections.abc import Mapping
from enum import Enum
from functools import cache

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from dataclasses import Field
    from typing import Any, TypeVar

    T = TypeVar("T")

OMITTED_IF_EMPTY = {"omitted_if_empty": True}
"""The metadata of a dataclass field that is encoded only when it has a value."""

_SCALARS = frozenset({str, int, float, bool, type(None)})
_MAX_TIME = 1 << 35
"""The largest integer that is accepted for a float. Most floats are times, and formatting a later one fails."""


class JsonDecodingError(ValueError):
    """A JSON value does not match the expected type."""


def encode_value(value: Any) -> Any:
    """Convert a value to plain JSON data."""
    if type(value) in _SCALARS:
        return value
    if isinstance(value, Enum):
        return value.name.lower()
    if _is_dataclass(value) and not isinstance(value, type):
        parts = ((field, getattr(value, field.name)) for field in _list_dataclass_fields(value.__class__))
        return {field.name: encode_value(part) for field, part in parts if part or field.metadata != OMITTED_IF_EMPTY}
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        return {name: encode_value(part) for name, part in zip(value._fields, value, strict=True)}
    if isinstance(value, list | tuple | set | frozenset):
        return [encode_value(part) for part in value]
    if hasattr(value, "items"):
        return {str(key): encode_value(part) for key, part in value.items()}
    return value


def encode_command(command: Any) -> dict[str, Any]:
    """Encode a command's fields as JSON. Fields at their default are omitted, as an older engine may not know them."""
    data = ((item, getattr(command, item.name)) for item in _list_dataclass_fields(command.__class__))
    return {item.name: _encode_argument(value) for item, value in data if value != item.default}


def _encode_argument(value: Any) -> Any:
    if type(value) is tuple:
        return [_encode_argument(item) for item in value]
    return encode_command(value) if _is_dataclass(value) else encode_value(value)


def decode_value(kind: Any, data: Any, *, lenient: bool = False) -> Any:
    """Build a value of the given type from JSON data. Raises JsonDecodingError if the data does not match."""
    if kind in {str, int, float, bool}:
        return _decode_scalar(kind, data)
    if isinstance(kind, type) and (_is_dataclass(kind) or hasattr(kind, "_fields")):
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
        return mapping if origin is dict else types.MappingProxyType(mapping)
    raise JsonDecodingError(f"{data!r} is no {getattr(kind, '__name__', kind)}")


def decode_stored(kind: type[T], data: object) -> T:
    """Decode a value from a file that another version may have written. `JsonFile` reports a mismatch as damage."""
    value: T = decode_value(kind, data, lenient=True)
    return value


def decode_stored_or_none(kind: type[T], data: object) -> T | None:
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
    names = _map_fields_to_is_required(kind)
    field_types = {}
    for base in reversed(kind.__mro__):
        for name, annotation in getattr(base, "__annotations__", {}).items():
            if name in names:
                field_types[name] = _evaluate_annotation(annotation, base.__module__)
    return field_types


def _evaluate_annotation(annotation: Any, module: str) -> Any:
    source = getattr(annotation, "__forward_arg__", annotation)  # `typing.NamedTuple` wraps the string
    if not isinstance(source, str):
        return source
    return eval(source, vars(sys.modules[module]), {"Mapping": Mapping})  # noqa: S307  (our source, never data)


def _is_dataclass(value: object) -> bool:
    return hasattr(value, "__dataclass_fields__")


@cache
def _list_dataclass_fields(kind: Any) -> tuple[Field[Any], ...]:
    from dataclasses import fields  # noqa: PLC0415  (see the module's docstring)

    return fields(kind)


@cache
def _map_fields_to_is_required(kind: Any) -> dict[str, bool]:
    """Map each field name of a dataclass or named tuple to whether it is required, that is, has no default."""
    if _is_dataclass(kind):
        from dataclasses import MISSING, fields  # noqa: PLC0415  (see the module's docstring)

        return {item.name: item.default is MISSING and item.default_factory is MISSING for item in fields(kind)}
    return {name: name not in kind._field_defaults for name in kind._fields}


def _decode_record(kind: Any, data: Any, *, lenient: bool) -> Any:
    """Build a dataclass or named tuple from an object. An error names the fields that lead to the bad value."""
    if not isinstance(data, dict):
        raise JsonDecodingError("it is not an object")
    known = _map_fields_to_is_required(kind)
    field_types = get_field_types(kind)
    unknown = data.keys() - known
    if unknown and not lenient:
        raise JsonDecodingError(f"unknown field {min(unknown)!r}")
    values = {}
    for name, required in known.items():
        if name in data:
            try:
                values[name] = decode_value(field_types[name], data[name], lenient=lenient)
            except JsonDecodingError as error:
                raise JsonDecodingError(f"{name}: {error}") from None
        elif required:
            raise JsonDecodingError(f"missing field {name!r}")
    return kind(**values)
