"""The window protocol of each release still holds: commands, results and fleet fields may be added, but not changed.

A file in `data/window_protocol/` describes one release, with one entry for each value that crosses the socket.
To record a new release, run this file with that release's package first on the path:

    PYTHONPATH=RELEASE python tests/compat/test_window_protocol.py > tests/compat/data/window_protocol/COMMIT.json
"""

import json
import sys
from collections.abc import Mapping
from dataclasses import MISSING, fields, is_dataclass
from enum import Enum
from pathlib import Path
from types import NoneType, UnionType
from typing import NamedTuple, Union, get_args, get_origin

import pytest

from sot_tui.base import json_values
from sot_tui.engine import client
from sot_tui.fleet.values.fleet import Fleet

RELEASES = sorted((Path(__file__).parent / "data" / "window_protocol").glob("*.json"))
REMOVED_ON_PURPOSE = (
    # A conflict's resolution no longer keeps an acceptance.
    "fleet.decisions{}.resolution",
    "fleet.decisions{}.has_unread_resolution",
    # A commit holds only the words that its plan showed.
    *(
        f"{record}.shown.{name}"
        for record in ("result plan_merges.previews[]", "command queue_merges.requests[]")
        for name in ("subject", "task", "answer", "is_text_public")
    ),
)


def defaults_of(record):
    if is_dataclass(record):
        return {field.name: field.default for field in fields(record)}
    return {name: record._field_defaults.get(name, MISSING) for name in record._fields}


def describe(path, kind, default=MISSING):
    """Return the entries of a type and of everything in it, by path. Class names are left out: they are never sent.

    `default` is in its JSON form.
    """
    entry = {}
    parts = {}
    if get_origin(kind) in {Union, UnionType}:
        (kind,) = set(get_args(kind)) - {NoneType}
        entry["nullable"] = True
    if get_origin(kind) is Mapping:
        entry["type"] = "mapping"
        parts = describe(f"{path}{{}}", get_args(kind)[1])
    elif get_origin(kind) is tuple and get_args(kind)[-1] is ...:
        entry["type"] = "list"
        parts = describe(f"{path}[]", get_args(kind)[0])
    elif get_origin(kind) is tuple:
        entry["type"] = f"list of {len(get_args(kind))}"
        for index, part in enumerate(get_args(kind)):
            parts |= describe(f"{path}[{index}]", part)
    elif issubclass(kind, Enum):
        entry["type"] = "enum"
        parts = {f"{path}={json_values.encode_value(member)}": {"type": "value"} for member in kind}
    elif is_dataclass(kind) or hasattr(kind, "_fields"):
        entry["type"] = "record"
        for field, value in zip(json_values.list_json_fields(kind), defaults_of(kind).values(), strict=True):
            parts |= describe(
                f"{path}.{field.key}", field.json_type, value if value is MISSING else field.encode(value)
            )
    else:
        entry["type"] = kind.__name__
    if default is not MISSING:
        entry["default"] = default
    return {path: entry, **parts}


def protocol():
    entries = describe("fleet", Fleet)
    for name, kind in sorted(client.COMMANDS.items()):
        entries |= describe(f"command {name}", kind) | describe(f"result {name}", kind.spec.result)
    return entries


def is_kept(old, new):
    """Tell whether a value is unchanged, apart from keys that were added to its objects."""
    if isinstance(old, dict) and isinstance(new, dict) and old:
        return all(key in new and is_kept(value, new[key]) for key, value in old.items())
    return old == new


def breaks(released, current):
    """Return what would break a window or an engine of that release."""
    problems = []
    for path, old in released.items():
        new = current.get(path)
        if any(f"{path}.".startswith(f"{removed}.") for removed in REMOVED_ON_PURPOSE):
            continue
        if new is None:
            problems.append(f"{path} is gone")
        elif not is_kept(old, new) or old.get("nullable") != new.get("nullable"):
            problems.append(f"{path} was {old} and is {new}")
    for path in sorted(current.keys() - released.keys()):
        record, _, name = path.rpartition(".")
        if record in released and name.isidentifier() and "default" not in current[path]:
            problems.append(f"{path} is new and has no default")
    return problems


@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.stem)
def test_protocol_differs_from_each_release_only_by_additions(release):
    assert breaks(json.loads(release.read_text()), protocol()) == []


def test_every_listed_release_is_recorded():
    assert {"59f187a", "6117d3b6", "b35f239", "b0aee30", "049137a", "2d6cb4a", "473d09c", "d538620"} <= {
        path.stem for path in RELEASES
    }


def sample(members="ON OFF", **defaults):
    record = NamedTuple("Sample", [(name, Enum("Mode", members) if name == "mode" else int) for name in defaults])
    record._field_defaults.update({name: value for name, value in defaults.items() if value is not MISSING})
    return describe("sample", record)


@pytest.mark.parametrize(
    ("changed", "problem"),
    [
        (sample(mode=MISSING, size=1), ""),
        (sample(mode=MISSING, size=1, added=0), ""),
        (sample("ON OFF AUTO", mode=MISSING, size=1), ""),
        (sample(mode=MISSING, length=1), "sample.size is gone"),
        (sample(mode=MISSING, size=2), "sample.size was"),
        (sample(mode=MISSING, size=MISSING), "sample.size was"),
        (sample("ON DISABLED", mode=MISSING, size=1), "sample.mode=off is gone"),
        (sample(mode=MISSING, size=1, added=MISSING), "sample.added is new and has no default"),
    ],
)
def test_comparison_accepts_only_additions_to_a_record(changed, problem):
    problems = breaks(sample(mode=MISSING, size=1), changed)
    assert [text[: len(problem)] for text in problems] == ([problem] if problem else [])


if __name__ == "__main__":
    lines = (f"{json.dumps(path)}: {json.dumps(entry)}" for path, entry in protocol().items())
    sys.stdout.write("{\n" + ",\n".join(lines) + "\n}\n")
