"""What a hook takes for its input, and what it refuses."""

import os
import tracemalloc
from pathlib import Path

import pytest

from sot_tui.base.clock import SystemClock
from sot_tui.hooks import hook_input
from sot_tui.hooks.hook_input import HookInput, InvalidHookInput
from tests.support.fake_system import JumpingClock
from tests.support.state_scene import scene

__all__ = ["scene"]


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"not json",
        b"[]",
        b'"text"',
        b'{"a":1}{"a":1}',
        b'{"a":NaN}',
        b'{"a":"\xff"}',
        b'\xef\xbb\xbf{"a":1}',
        b'{"a":1,"a":2}',
        b"{" * 200,
        b"\0" * 1000,
        b'{"a":' + b"[" * 200 + b"]" * 200 + b"}",
    ],
)
def test_input_that_is_not_one_strict_json_object_is_refused_with_a_reason(data: bytes) -> None:
    found = hook_input.parse_hook_input(data)
    assert isinstance(found, InvalidHookInput)
    assert found.reason


@pytest.mark.parametrize(
    ("escaped", "text"),
    [
        (rb"cut \ud83d", "cut \ufffd"),
        (rb"\udc00 lone", "\ufffd lone"),
        (rb"\uD83D\uDE00 whole", "\U0001f600 whole"),
        (rb"\\ud83d no escape", "\\ud83d no escape"),
        (rb"\\\ud83d after a backslash", "\\\ufffd after a backslash"),
        (rb"\ud83d\ud83d\ude00", "\ufffd\U0001f600"),
    ],
)
def test_half_of_a_character_that_an_agent_cut_is_replaced(escaped: bytes, text: str) -> None:
    found = hook_input.parse_hook_input(b'{"prompt":"' + escaped + b'"}')
    assert isinstance(found, HookInput)
    assert found.get_str("prompt") == text


def test_fields_of_the_wrong_type_count_as_missing() -> None:
    found = HookInput({"text": 7, "flag": "true", "below": [], "list": {"a": 1}, "mixed": [1, {"a": "b"}, None]})
    assert (found.get_str("text"), found.has_str("text"), found.is_field_true("flag")) == ("", False, False)
    assert found.get_object_field("below").get_str("x") == ""
    assert found.get_object_list_field("list") == []
    assert [one.get_str("a") for one in found.get_object_list_field("mixed")] == ["b"]
    assert HookInput({"text": ""}).has_str("text")


def _piped(data: bytes) -> int:
    reader, writer = os.pipe()
    os.write(writer, data)
    os.close(writer)
    return reader


def test_input_is_read_in_full_when_the_pipe_ends() -> None:
    assert hook_input.read_hook_input(_piped(b'{"a":1}'), SystemClock()) == b'{"a":1}'


def test_empty_or_unreadable_input_is_refused() -> None:
    assert isinstance(hook_input.read_hook_input(_piped(b""), SystemClock()), InvalidHookInput)
    closed = _piped(b"x")
    os.close(closed)
    assert isinstance(hook_input.read_hook_input(closed, SystemClock()), InvalidHookInput)


class _Late(JumpingClock):
    """A clock on which each look takes a second."""

    def monotonic(self) -> float:
        self.advance(1)
        return super().monotonic()


def test_input_received_by_the_deadline_is_used_if_the_pipe_never_closes() -> None:
    reader, writer = os.pipe()
    os.write(writer, b'{"a":1}')
    assert hook_input.read_hook_input(reader, _Late()) == b'{"a":1}'
    os.close(writer)
    os.close(reader)


def test_oversized_input_is_refused_and_read_to_its_end(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(hook_input, "MAX_INPUT_BYTES", 10)
    reader = _piped(b"x" * 50_000)
    assert isinstance(hook_input.read_hook_input(reader, SystemClock()), InvalidHookInput)
    assert os.read(reader, 1) == b""


@pytest.mark.parametrize(("size", "whole"), [(9, True), (10, True), (11, False)])
def test_input_of_exactly_the_maximum_length_is_accepted(
    monkeypatch: pytest.MonkeyPatch, size: int, *, whole: bool
) -> None:
    monkeypatch.setattr(hook_input, "MAX_INPUT_BYTES", 10)
    reader = _piped(b"x" * size)
    found = hook_input.read_hook_input(reader, SystemClock())
    os.close(reader)
    assert (found == b"x" * size) is whole
    assert isinstance(found, InvalidHookInput) is not whole


def test_no_more_input_is_read_once_the_deadline_is_reached(tmp_path: Path) -> None:
    (tmp_path / "x").write_bytes(b"x" * hook_input._CHUNK_BYTES * 9)
    reader = os.open(tmp_path / "x", os.O_RDONLY)
    assert hook_input.read_hook_input(reader, _Late()) == b"x" * hook_input._CHUNK_BYTES * 2
    os.close(reader)


@pytest.mark.guard
def test_same_tool_call_from_another_process_or_subagent_has_a_different_mark():
    call = {"tool_name": "Bash", "tool_input": {"command": "ls"}}
    events = [call, call | {"agent_id": "a"}, call | {"tool_name": "Read"}, call | {"tool_input": {"command": "rm"}}]
    assert len({HookInput(event).tool_call_hash({"CLAUDE_PID": pid}) for event in events for pid in "12"}) == 8


@pytest.mark.guard
@pytest.mark.shorten(hook_input, MAX_INPUT_BYTES=1 << 16)
def test_oversized_input_is_neither_used_nor_kept(scene):
    os.truncate(path := scene.write("input", "{}"), 64 << 20)
    tracemalloc.start()
    try:
        with path.open() as file:
            result = hook_input.read_hook_input(file.fileno(), scene.clock)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert isinstance(result, hook_input.InvalidHookInput)
    assert peak < 48 << 20
