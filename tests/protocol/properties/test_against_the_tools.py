"""Frames, hashes and counts beside the commands `jq` and `cksum`: two implementations of one rule, pinned together."""

import json
import subprocess

import pytest
from hypothesis import given, settings, strategies as st

from sot_tui.comm import cursor, frames

jq = pytest.mark.needs("jq")
cksum = pytest.mark.needs("cksum")

TEXTS = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\0"), max_size=40)
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(10**6), 10**6) | TEXTS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(TEXTS, inner, max_size=3),
    max_leaves=5,
)
BATCH = 200
"""Inputs for one start of a tool; a start takes longer than all of them."""


def _run(argv: list[str], data: bytes) -> bytes:
    return subprocess.run(argv, input=data, capture_output=True, check=True).stdout


@cksum
@settings(max_examples=60)
@given(st.binary(max_size=70_000) | st.binary(max_size=300))
def test_posix_cksum_matches_the_command_for_any_bytes(data: bytes) -> None:
    crc, length = _run(["cksum"], data).split()
    assert f"{cursor.posix_cksum(data)}-{len(data)}" == f"{crc.decode()}-{length.decode()}"


@jq
@settings(max_examples=15)
@given(st.lists(st.tuples(TEXTS, TEXTS, TEXTS, TEXTS, TEXTS), min_size=1, max_size=BATCH))
def test_frame_matches_the_bytes_that_jq_writes_for_any_texts(fields: list[tuple[str, str, str, str, str]]) -> None:
    ours = b"".join(frames.encode_frame(*words) for words in fields)
    said = "\n".join(json.dumps(dict(zip(("from", "to", "repo", "msg", "ts"), words, strict=True))) for words in fields)
    assert ours == _run(["jq", "-c", "."], said.encode())


@jq
@settings(max_examples=15)
@given(st.lists(st.dictionaries(st.sampled_from(["from", "to", "repo", "msg", "ts"]), VALUES), min_size=1, max_size=50))
def test_displayed_line_matches_what_jq_interpolates_for_any_object(objects: list[dict[str, object]]) -> None:
    program = r'"[\(.ts // "")] [\(.from // ""):\(.repo // "")] \(.msg // "")" | sub("\n+$"; "")'
    lines = [json.dumps(fields).encode() for fields in objects]
    expected = _run(["jq", "-r", program], b"\n".join(lines))
    assert b"".join(frames.format_message_for_poll(line) or b"" for line in lines) == expected


@jq
@settings(max_examples=15)
@given(st.lists(st.dictionaries(st.sampled_from(["from", "to", "n"]), st.sampled_from(["a", "b", "", None, 7, ["a"]]))))
def test_counting_follows_the_shells_rule_for_any_object(objects: list[dict[str, object]]) -> None:
    lines = [json.dumps(fields).encode() for fields in objects]
    expected = _run(["jq", "-c", 'select(.to == "a" and .from != "a")'], b"\n".join(lines)).count(b"\n")
    assert sum(frames.is_message_addressed_to(line, "a") for line in lines) == expected


@given(st.lists(st.binary(max_size=12).map(lambda line: line.replace(b"\n", b""))), st.binary(max_size=5), st.data())
def test_cursor_written_from_a_shown_line_points_just_after_it(
    lines: list[bytes], tail: bytes, data: st.DataObject
) -> None:
    """Whatever is filed behind it, a cursor that poll wrote neither skips nor repeats a line."""
    inbox = b"".join(line + b"\n" for line in lines) + tail.replace(b"\n", b"")
    shown = data.draw(st.integers(0, len(lines)))
    said = cursor.format_cursor(shown, lines[shown - 1]) if shown else "0"
    assert cursor.compute_read_position(said.encode(), inbox) == cursor.ReadPosition(shown, len(lines))
    assert inbox[cursor.find_line_start(inbox, shown, len(lines)) :] == b"\n".join(
        [*lines[shown:], tail.replace(b"\n", b"")]
    )
