"""Differences between two fleets, sent to windows in other processes.

A fleet of a thousand agents takes half a megabyte, and most changes affect one agent. So a window gets the difference
from the last fleet that it received, at first from an empty one. `apply_fleet_delta(old, compute_fleet_delta(old, new))
== new` holds, including the order of every mapping. Unknown fields are skipped.

A pushed delta has only the changed fields of a record, under the key `patch`.
"""

from collections.abc import Mapping
from typing import Any

from msgspec.structs import astuple, fields

from sot_tui.base import json_values
from sot_tui.base.records import Record
from sot_tui.fleet.values.fleet import Fleet

HEARTBEAT_SECS = 4.0
LOCAL_HEARTBEAT_SECS = 2.0
"""The longest pause between two deltas, for a window on another machine and on this one."""


def compute_fleet_delta(old: Fleet, newer: Fleet, *, by_field: bool = False) -> dict[str, Any]:
    """Return the difference between two fleets; empty if they are equal.

    With `by_field`, a changed record is reduced to its changed fields, under the key `patch`.
    """
    result: dict[str, Any] = {}
    for key, before, after in zip(Fleet.__struct_encode_fields__, astuple(old), astuple(newer), strict=True):
        if isinstance(before, Mapping) and isinstance(after, Mapping):
            change = _compute_mapping_delta(before, after, by_field=by_field)
            if change:
                result[key] = change
        elif _values_differ(before, after):
            if by_field and isinstance(before, Record) and isinstance(after, Record):
                result.setdefault("patch", {})[key] = _encode_changed_fields(before, after)
            else:
                result[key] = json_values.encode_value(after)
    return result


def _encode_changed_fields(before: Any, after: Any) -> dict[str, Any]:
    encoded = json_values.encode_value(after)
    parts = zip(after.__struct_encode_fields__, astuple(before), astuple(after), strict=True)
    return {key: encoded[key] for key, old, new in parts if _values_differ(old, new)}


def _apply_record_patch(before: Any, patch: Any) -> Any:
    if not isinstance(before, Record) or not isinstance(patch, dict):
        raise json_values.JsonDecodingError("it is no change of a record")
    patched = json_values.decode_stored(type(before), json_values.encode_value(before) | patch)
    # The other fields keep their objects, since caches compare those by identity.
    names = zip(before.__struct_fields__, before.__struct_encode_fields__, strict=True)
    return before.replace(**{name: getattr(patched, name) for name, key in names if key in patch})


def _get_record_patches(delta: dict[str, Any]) -> dict[str, Any]:
    patches = delta.get("patch", {})
    if not isinstance(patches, dict):
        raise json_values.JsonDecodingError("its patch is no object")
    return patches


def _compute_mapping_delta(before: Mapping[str, Any], after: Mapping[str, Any], *, by_field: bool) -> dict[str, Any]:
    if before is after:
        return {}
    put = {key: value for key, value in after.items() if key not in before or _values_differ(before[key], value)}
    gone = [key for key in before if key not in after]
    delta: dict[str, Any] = {}
    patched = [key for key, value in put.items() if key in before and isinstance(value, Record)] if by_field else []
    if patched:
        delta["patch"] = {key: _encode_changed_fields(before[key], put.pop(key)) for key in patched}
    if put:
        delta["put"] = json_values.encode_value(put)
    if gone:
        delta["gone"] = gone
    # The receiver appends new keys to those that it keeps, so the order is sent only if it differs from that.
    order = list(after)
    if [*(key for key in before if key in after), *(key for key in put if key not in before)] != order:
        delta["order"] = order
    return delta


def _values_differ(value: object, other: object) -> bool:
    return value is not other and value != other


def apply_fleet_delta(old: Fleet, delta: Any) -> Fleet:
    """Return the fleet with a delta applied.

    Raises JsonDecodingError if the delta is malformed.
    """
    if not isinstance(delta, dict):
        raise json_values.JsonDecodingError("it is no change of a fleet")
    patches = _get_record_patches(delta)
    new: dict[str, Any] = {}
    for field, before in zip(fields(Fleet), astuple(old), strict=True):
        if field.encode_name in delta:
            if isinstance(before, Mapping):
                new[field.name] = _apply_mapping_delta(field.type, before, delta[field.encode_name])
            else:
                new[field.name] = json_values.decode_stored(field.type, delta[field.encode_name])
        if field.encode_name in patches:
            new[field.name] = _apply_record_patch(before, patches[field.encode_name])
    return old.replace(**new)


def _apply_mapping_delta(mapping_type: Any, before: Mapping[str, Any], delta: Any) -> Mapping[str, Any]:
    if not isinstance(delta, dict) or not delta.keys() <= {"put", "gone", "order", "patch"}:
        raise json_values.JsonDecodingError("it is no change of a mapping")
    gone = frozenset(json_values.decode_value(tuple[str, ...], delta.get("gone", [])))
    result = {key: value for key, value in before.items() if key not in gone}
    result.update(json_values.decode_value(mapping_type, delta.get("put", {}), lenient=True))
    result.update(
        {key: _apply_record_patch(before.get(key), patch) for key, patch in _get_record_patches(delta).items()}
    )
    if "order" in delta:
        order = json_values.decode_value(tuple[str, ...], delta["order"])
        if result.keys() != set(order) or len(result) != len(order):
            raise json_values.JsonDecodingError("its order names other keys than it has")
        result = {key: result[key] for key in order}
    return frozendict(result)
