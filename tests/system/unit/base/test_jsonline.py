"""Strict JSON: everything two readers could read differently is refused, and refused by one kind of error."""

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.base.jsonline import (
    StrictJsonError,
    decode_leniently_like_jq,
    decode_object,
    decode_strict_json,
    encode_strict_json,
)
from sot_tui.base.text import UNSAFE_CODE_POINTS


def nested(depth: int) -> bytes:
    return b"[" * depth + b"]" * depth


@pytest.mark.parametrize(
    ("data", "value"),
    [
        (b"{}", {}),
        (b' {"a" : [1, -0.5, 1e3, true, false, null, "x"]}\r', {"a": [1, -0.5, 1000.0, True, False, None, "x"]}),
        ('"né 🚢"'.encode(), "né 🚢"),
        (b'"\\ud83d\\udea2"', "🚢"),
        (b'"\\ufeff"', "\ufeff"),
        (b"123456789012345678901234567890", 123456789012345678901234567890),
        (b'{"a":1,"a":2}', {"a": 2}),
        (b"1e-999", 0.0),
        (b"9" * 308, int("9" * 308)),
    ],
    ids=lambda value: repr(value)[:40],
)
def test_strict_json_decodes_to_its_value(data: bytes, value: object) -> None:
    assert decode_strict_json(data) == value


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"", "not JSON: Expecting value at character 0"),
        (b"{} {}", "not JSON: Extra data at character 3"),
        (b"{'a':1}", "not JSON: "),
        (b'{"a":1,}', "not JSON: "),
        (b'{"a":01}', "not JSON: "),
        (b'"a\tb"', "not JSON: "),
        (b'"a\0b"', "not JSON: "),
        (b"\xef\xbb\xbf{}", "not JSON: "),
        ("{}".encode("utf-16"), "not UTF-8"),
        ("{}".encode("utf-16-le"), "not JSON: "),
        (b'"\xff"', "not UTF-8"),
        (b'"\xed\xa0\x80"', "not UTF-8"),
        (b'"\xc0\x80"', "not UTF-8"),
        (b"NaN", "NaN is no JSON number"),
        (b'{"a":[Infinity]}', "Infinity is no JSON number"),
        (b"-Infinity", "-Infinity is no JSON number"),
        (b"1e999", "a number is out of range"),
        (b"-1e999", "a number is out of range"),
        (b"9" * 400, "a number is out of range"),
        (b"9" * 5000, "a number is out of range"),
        (b'"\\ud800"', "a surrogate stands alone"),
        (b'{"a":{"\\udc00":1}}', "a surrogate stands alone"),
        (b'"\\udea2\\ud83d"', "a surrogate stands alone"),
        (nested(128), "nested deeper than 127"),
        (b'{"a":' * 128 + b"1" + b"}" * 128, "nested deeper than 127"),
        (nested(100_000), "nested deeper than 127"),
        (b"[" * 100_000, "nested deeper than 127"),
    ],
    ids=lambda value: repr(value)[:40],
)
def test_json_that_is_not_strict_is_refused_with_the_reason(data: bytes, why: str) -> None:
    with pytest.raises(StrictJsonError) as caught:
        decode_strict_json(data)
    assert caught.value.message.startswith(why)
    assert isinstance(caught.value, RefusedError)


def test_nesting_of_127_levels_is_accepted_and_breadth_does_not_count() -> None:
    assert decode_strict_json(nested(127)) is not None
    assert decode_strict_json(b'["[",' + nested(126) + b"]") is not None
    assert decode_strict_json(b"[" + b"[]," * 500 + b"[]]") == [[]] * 501


@pytest.mark.parametrize("data", [b'{"a":1,"a":1}', b'{"b":{"a":1,"\\u0061":2}}', b'[{"":0,"":0}]'])
def test_duplicate_key_is_refused_if_keys_must_be_unique(data: bytes) -> None:
    assert decode_strict_json(data) is not None
    with pytest.raises(StrictJsonError, match="a key stands twice"):
        decode_strict_json(data, unique_keys=True)


@pytest.mark.parametrize("data", [b"[]", b"null", b'"x"', b"1", b"true"])
def test_decode_object_refuses_any_other_value(data: bytes) -> None:
    with pytest.raises(StrictJsonError, match="not an object"):
        decode_object(data)


def test_decode_object_returns_an_object() -> None:
    assert decode_object(b'{"a":{"a":1}}', unique_keys=True) == {"a": {"a": 1}}


@pytest.mark.parametrize(
    ("data", "value"),
    [
        (b'{"a":"x\xffy"}', {"a": "x\ufffdy"}),
        (b"\xef\xbb\xbf{}", {}),
        (b'{"a":1e999}', {"a": float("inf")}),
        (b"9" * 308, int("9" * 308)),
        (b"9" * 309, float("inf")),
        (b"9" * 5000, float("inf")),
        (b'{"a":Infinity}', {"a": float("inf")}),
        (nested(400), decode_leniently_like_jq(nested(400))),
        (b"", None),
        (b"null", None),
        (b"{} {}", None),
        (b"garbage", None),
        (b'"a\tb"', None),
        (nested(100_000), None),
    ],
    ids=lambda value: repr(value)[:40],
)
def test_lenient_decode_matches_jq_for_json_that_is_not_strict(data: bytes, value: object) -> None:
    assert decode_leniently_like_jq(data) == value
    assert (decode_leniently_like_jq(data) is None) == (value is None)


# -- what we write ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "text",
    ["plain", "项目 né 🚢", "\x1b]0;x\x07", "a\x7fb\x9bc", "\u202eevil\u2066", "\ufeff\U000e0041\u2028", '"\\'],
    ids=["plain", "wide", "controls", "c1", "bidi", "tags", "quotes"],
)
def test_encoded_untrusted_text_reaches_a_reader_but_cannot_control_a_terminal(text: str) -> None:
    document = encode_strict_json({"k": [text]})
    assert decode_strict_json(document.encode()) == {"k": [text]}
    assert not set(map(ord, document)) - {0x0A} & UNSAFE_CODE_POINTS


@pytest.mark.parametrize("code", [0xDCFF, 0xD800], ids=["no-utf8", "half-a-pair"])
def test_encode_replaces_invalid_characters(code: int) -> None:
    assert decode_strict_json(encode_strict_json(f"a{chr(code)}b").encode()) == "a\ufffdb"


def test_encode_refuses_a_number_that_is_not_finite() -> None:
    with pytest.raises(ValueError, match="not JSON compliant"):
        encode_strict_json({"k": float("inf")})
