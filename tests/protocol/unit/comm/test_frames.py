"""The message frame: its bytes, its display, and the counting rule."""

import json

import pytest

from sot_tui.comm.frames import (
    ParsedInboxMessage,
    encode_frame,
    format_message_for_poll,
    is_message_addressed_to,
    parse_inbox_line,
)

TS = "2026-01-02T03:04:05Z"


def test_frame_is_compact_in_the_contracts_order_and_ends_with_a_newline() -> None:
    assert (
        encode_frame("a", "b", "r", "hi", TS)
        == b'{"from":"a","to":"b","repo":"r","msg":"hi","ts":"2026-01-02T03:04:05Z"}\n'
    )


@pytest.mark.parametrize(
    ("msg", "written"),
    [
        ("né — 项目 🚢", "né — 项目 🚢".encode()),
        ('quote " and \\ back', b'quote \\" and \\\\ back'),
        ("tab\t nl\n cr\r bs\b ff\f", b"tab\\t nl\\n cr\\r bs\\b ff\\f"),
        ("\0\x01\x1b[31m\x07\x0b\x1f", b"\\u0000\\u0001\\u001b[31m\\u0007\\u000b\\u001f"),
        ("del\x7f", b"del\\u007f"),
        ("/slash \u2028 \u0085", "/slash \u2028 \u0085".encode()),
        ("bad\udcffbyte", "bad\ufffdbyte".encode()),
        ("\ud800 \\u007f", "\ufffd \\\\u007f".encode()),
        ("", b""),
    ],
)
def test_special_body_is_encoded_as_jq_writes_it(msg: str, written: bytes) -> None:
    line = encode_frame("a", "", "r", msg, TS)
    assert line == b'{"from":"a","to":"","repo":"r","msg":"' + written + b'","ts":"2026-01-02T03:04:05Z"}\n'


def test_frame_stays_on_one_line_if_any_field_has_a_newline() -> None:
    assert encode_frame("a\n", "b\n", "r\r\n", "m\n", "t\n").count(b"\n") == 1


@pytest.mark.parametrize(
    ("line", "text"),
    [
        (encode_frame("b", "a", "beta", "first", TS), b"[2026-01-02T03:04:05Z] [b:beta] first\n"),
        (b'{"from":"x","msg":"line one\\nline two\\n"}', b"[] [x:] line one\nline two\n"),
        (b'{"from":"x","msg":"ends\\n\\n\\n"}', b"[] [x:] ends\n"),
        (b'{"from":"x","msg":"cr\\r\\nlf"}', b"[] [x:] cr\r\nlf\n"),
        (b'{"from":"x","msg":"a\\u0000b"}', b"[] [x:] ab\n"),
        (b'{"from":"x","msg":"a\0b"}', b"[] [x:] ab\n"),
        (b"{}", b"[] [:] \n"),
        (b'{"from":null,"repo":false,"msg":7,"ts":{"a":[true]}}', b'[{"a":[true]}] [:] 7\n'),
        (b'{"msg":"a\xffb"}', "[] [:] a\ufffdb\n".encode()),
        (b'{"msg":"\\ud800"}', "[] [:] \ufffd\n".encode()),
        (b'\xef\xbb\xbf{"msg":NaN}', b"[] [:] NaN\n"),
    ],
)
def test_json_object_is_shown_as_one_entry(line: bytes, text: bytes) -> None:
    assert format_message_for_poll(line) == text


@pytest.mark.parametrize("line", [b"", b"\n", b"garbage", b"[1,2]", b'"text"', b"null", b"7", b'{"from":"b"', b"{}{}"])
def test_line_that_is_not_one_json_object_is_skipped(line: bytes) -> None:
    assert format_message_for_poll(line) is None
    assert parse_inbox_line(line) is None
    assert not is_message_addressed_to(line, "a")


def test_parsing_tells_a_broadcast_from_a_line_to_nobody_by_its_to_field() -> None:
    assert parse_inbox_line(encode_frame("b", "", "r", "m", TS)) == ParsedInboxMessage("b", "", "r", "m", TS)
    assert parse_inbox_line(b'{"from":"b","to":7}') == ParsedInboxMessage("b", None, "", "", "")


@pytest.mark.parametrize(("depth", "is_shown"), [(255, True), (256, False), (985, False), (100_000, False)])
def test_nested_line_is_judged_by_its_depth_and_not_by_the_stack(depth: int, *, is_shown: bool) -> None:
    """jq's own reader takes 256 levels. What Python's stack takes is another number in each caller."""
    line = b'{"msg":' + b"[" * depth + b"]" * depth + b"}"

    def deeper(left: int) -> bytes | None:
        return format_message_for_poll(line) if not left else deeper(left - 1)

    for below in (0, 300):
        assert (deeper(below) is not None) is is_shown


@pytest.mark.parametrize(
    ("fields", "unread"),
    [
        ({"from": "b", "to": "a"}, True),
        ({"to": "a"}, True),
        ({"from": None, "to": "a"}, True),
        ({"from": ["a"], "to": "a"}, True),
        ({"from": "b", "to": ""}, False),
        ({"from": "a", "to": "a"}, False),
        ({"from": "b", "to": "A"}, False),
        ({"from": "b", "to": "ab"}, False),
        ({"from": "b", "to": ["a"]}, False),
        ({"from": "b", "to": {"a": "a"}}, False),
        ({"from": "b", "msg": "a"}, False),
    ],
)
def test_only_a_line_directed_by_another_sender_counts(fields: dict[str, object], *, unread: bool) -> None:
    assert is_message_addressed_to(json.dumps(fields).encode(), "a") is unread


@pytest.mark.parametrize(
    ("line", "unread"),
    [
        (b'{"\\u0074o":"\\u0061"}', True),
        (b'{"to":"","msg":"a broadcast copy that names the handle"}', False),
        (b'{"to":"b","to":"a"}', True),
        (b'{"to":"a","to":"b"}', False),
        (b'  {"to":"a"}  \r', True),
        (b'{"to":"a"} {"to":"a"}', False),
        (b'{"to":"a","n":NaN}', False),
        (b'{"to":"a","n":"\xff"}', False),
        (b'{"to":"a","n":' + b"[" * 126 + b"]" * 126 + b"}", True),
        (b'{"to":"a","n":' + b"[" * 127 + b"]" * 127 + b"}", False),
    ],
)
def test_only_strict_json_counts(line: bytes, *, unread: bool) -> None:
    assert is_message_addressed_to(line, "a") is unread
