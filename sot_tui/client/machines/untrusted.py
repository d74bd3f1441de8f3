"""Validates the JSON that a remote machine sends, and bounds its depth and numbers, before any other code uses it."""

import json
import re
from collections.abc import Mapping
from typing import Any

from sot_tui.base.text import sanitize_line
from sot_tui.client.machines.status import MachineUnreachable

REPLY_CHARS = 32 << 20
"""The longest reply, over all its parts, that is accepted from another machine."""
BANNER_BYTES = 1 << 16
"""How much a login may print before the daemon's first frame."""
NEED_FIELDS: Mapping[str, Any] = {
    **dict.fromkeys(("id", "kind", "name", "text"), str),
    **dict.fromkeys(("handle", "agent", "folder", "subagent", "words", "door", "where"), str | None),
    "several": bool,
    "answers": {"number": int, "label": str},
}
"""The fields of an entry of `sot-tui needs --json` that this machine reads."""
_MAX_DEPTH = 32
_MAX_INTEGER = 1 << 63
_MAX_FLOAT = float(1 << 35)
"""Most floats are times, and formatting a later one fails."""
_CONTROL_CHARACTERS = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]")
"""A control character other than tab, newline and carriage return."""


def parse_untrusted_json(text: str) -> Any:
    """Parse JSON from another machine, making control characters visible and bounding numbers. Raises ValueError."""
    try:
        return sanitize_json_value(json.loads(text))
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


def sanitize_json_value(value: Any, depth: int = 0) -> Any:
    """Return JSON data with its control characters made visible and its numbers within range. Raises ValueError.

    Tabs and line breaks are kept. Display code sanitizes most strings itself, but trusts fields such as ids, which
    normally come from the local engine. This function makes those fields safe when they come from another machine.
    """
    if isinstance(value, str):
        return _CONTROL_CHARACTERS.sub(lambda match: sanitize_line(match[0]), value)
    if isinstance(value, float):
        return max(-_MAX_FLOAT, min(value, _MAX_FLOAT)) if value == value else 0.0  # noqa: PLR0124  (NaN)
    if isinstance(value, int) and abs(value) >= _MAX_INTEGER:
        raise ValueError("a number is too large")
    if depth > _MAX_DEPTH:
        raise ValueError("it is nested too deeply")
    if isinstance(value, list):
        return [sanitize_json_value(item, depth + 1) for item in value]
    if isinstance(value, dict):
        return {sanitize_json_value(key): sanitize_json_value(item, depth + 1) for key, item in value.items()}
    return value


def validate_json_object_list(value: Any, fields: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Check that `value` is a list of JSON objects with the given fields, and return it.

    `fields` maps each field's name to its type, or to a nested mapping if the field is itself a list of objects. Raises
    MachineUnreachable if the check fails.
    """
    if not isinstance(value, list) or not all(isinstance(record, dict) for record in value):
        raise MachineUnreachable("what it sent is not understood: a list of objects was expected")
    for record in value:
        for name, kind in fields.items():
            if isinstance(kind, dict):
                validate_json_object_list(record.get(name), kind)
            elif not isinstance(record.setdefault(name, None), kind):
                raise MachineUnreachable(f"what it sent is not understood: `{name}` has the wrong type")
    return value
