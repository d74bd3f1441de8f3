"""Any registry, read and written by any sequence of changes, stays what a plain dict would be."""

import json
from typing import Any

import pytest
from hypothesis import given, strategies as st

from sot_tui.comm.registry_json import parse_registry, serialize_registry

pytestmark = pytest.mark.bytes

SCALARS = (
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats(allow_nan=False, allow_infinity=False)
    | st.text(st.characters(), max_size=8)
)
VALUES = st.recursive(
    SCALARS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=4), inner, max_size=3),
    max_leaves=6,
)
KEYS = st.sampled_from(["a-box", "b-box", "c-box", "", 'q"', "é\n"]) | st.text(max_size=3)
BOOKS = st.dictionaries(KEYS, VALUES, max_size=5)
TOPS = st.dictionaries(st.text(max_size=3).filter(lambda key: key != "agents"), VALUES, max_size=2)
CHANGES = st.lists(st.tuples(KEYS, VALUES | st.just(...)), max_size=4)


@given(BOOKS, TOPS, st.lists(CHANGES, max_size=4), st.booleans(), st.sampled_from([None, 2]))
def test_registry_equals_a_plain_dict_after_any_sequence_of_changes(
    book: dict[str, Any], top: dict[str, Any], rounds: list[list[tuple[str, Any]]], ascii_only: bool, indent: int | None
) -> None:
    plain: dict[str, Any] = {**top, "agents": dict(book)}
    text = json.dumps(plain, ensure_ascii=ascii_only, indent=indent)
    data = text.encode("utf-8", "surrogatepass" if ascii_only else "replace")
    plain = json.loads(data)
    for changes in rounds:
        registry = parse_registry(data)
        assert registry is not None
        for key, value in changes:
            if value is ...:
                registry.entries_by_handle.pop(key, None)
                plain["agents"].pop(key, None)
            else:
                registry.entries_by_handle[key] = value
                plain["agents"][key] = value
        data = serialize_registry(registry)
        assert json.loads(data) == json.loads(json.dumps(plain))
        assert list(json.loads(data)["agents"]) == list(plain["agents"])
        assert data.endswith(b"}\n")
