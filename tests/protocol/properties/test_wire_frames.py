"""The wire's frames under all inputs: what is written is read back, however it is cut; no bytes break the reader."""

import json
from itertools import pairwise

import pytest
from hypothesis import given, strategies as st

from sot_tui.client import rpc
from sot_tui.client.rpc import DaemonFrame
from tests.system.fuzz.targets import read_frames

pytestmark = pytest.mark.bytes

texts = st.text(st.characters(exclude_categories=["Cs"]), max_size=20)
values = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**53), 2**53) | texts,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(texts, inner, max_size=3),
    max_leaves=6,
)
payloads = st.dictionaries(texts.filter(lambda key: key != "blob"), values, max_size=4)


def cut(data: bytes, places: list[int]) -> list[bytes]:
    at = [0, *sorted(place % (len(data) + 1) for place in places), len(data)]
    return [data[start:end] for start, end in pairwise(at)]


@given(payloads, st.text(max_size=10), st.integers(0, 2**53))
def test_frame_is_one_line_of_compact_json_in_the_wire_order(payload: dict[str, object], op: str, number: int) -> None:
    line = rpc.encode_frame(number, "req", op, payload)
    assert line.endswith(b"\n")
    assert line.count(b"\n") == 1
    found = json.loads(line)
    assert list(found) == ["v", "id", "kind", "op", "payload"]
    assert found["payload"] == payload
    assert line.startswith(b'{"v":1,"id":%d,"kind":"req","op":"' % number)


@given(
    st.lists(st.tuples(payloads, st.none() | st.binary(max_size=40)), max_size=6),
    st.lists(st.integers(min_value=0), max_size=8),
)
def test_frames_split_anywhere_read_the_same_and_no_blob_is_taken_for_a_frame(
    wanted: list[tuple[dict[str, object], bytes | None]], places: list[int]
) -> None:
    data = b""
    expected = []
    for number, (payload, blob) in enumerate(wanted):
        said = payload if blob is None else {**payload, "blob": {"len": len(blob)}}
        data += rpc.encode_frame(number, "evt", f"op{number}", said) + (blob or b"")
        expected.append(DaemonFrame("evt", f"op{number}", said, number))
    assert read_frames(*cut(data, places)) == expected
