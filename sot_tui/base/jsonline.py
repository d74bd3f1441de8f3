"""JSON encoding, and two decoders: a strict one, and one that is as lenient as jq.

An inbox line counts as mail only if `decode_strict_json` accepts it (FRM-14). That decoder must never accept input that
another parser could read differently, and it raises only `StrictJsonError`. It is built here because no JSON library
rejects duplicate keys, and the standard one accepts a byte-order mark, NaN and lone surrogates.

`decode_leniently_like_jq` is for display, so that sot-tui shows every line that the protocol's jq-based shell scripts
would show. It also accepts NaN, out-of-range numbers, over 127 levels of nesting, a leading byte-order mark and invalid
UTF-8.
"""

import json
import math
from collections.abc import Mapping
from typing import Any, NoReturn

from sot_tui.base.errors import RefusedError
lazy from sot_tui.base.text import UNSAFE_CODE_POINTS

MAX_DEPTH = 127
"""The deepest nesting of arrays and objects allowed (FRM-14)."""

MAX_DISPLAY_DEPTH = 256
"""The nesting limit for displayed lines, the same as jq's.

Relying on Python's recursion limit would make it vary from call to call.
"""

_MAX_SAFE_DIGITS = 308
"""An integer with at most this many digits fits in a double, so it needs no range check."""


class StrictJsonError(RefusedError):
    """The input is not exactly one strict JSON value. The message gives the reason."""


def decode_strict_json(data: bytes, *, unique_keys: bool = False) -> Any:
    """Decode a line (without its newline) as strict JSON, or raise StrictJsonError.

    With `unique_keys`, duplicate keys are rejected too. Otherwise the last one wins, as in every other inbox reader.
    """
    try:
        # Decoded to a str first, so that a byte-order mark or UTF-16 is an error.
        value = (_STRICT_UNIQUE if unique_keys else _STRICT).decode(data.decode("utf-8"))
    except UnicodeDecodeError as error:
        raise StrictJsonError("not UTF-8") from error
    except json.JSONDecodeError as error:
        raise StrictJsonError(f"not JSON: {error.msg} at character {error.pos}") from error
    except RecursionError as error:
        raise StrictJsonError(_TOO_DEEP) from error
    # Counting brackets is cheap, and nearly always shows that the depth need not be measured.
    if data.count(b"[") + data.count(b"{") > MAX_DEPTH and exceeds_nesting_depth(value, MAX_DEPTH):
        raise StrictJsonError(_TOO_DEEP)
    if b"\\u" in data:
        _reject_lone_surrogate(value)
    return value


def decode_object(data: bytes, *, unique_keys: bool = False) -> dict[str, Any]:
    """Like `decode_strict_json`, but also raise StrictJsonError if the value is not an object."""
    value = decode_strict_json(data, unique_keys=unique_keys)
    if not isinstance(value, dict):
        raise StrictJsonError("not an object")
    return value


def decode_leniently_like_jq(data: bytes) -> Any:
    """Decode JSON as leniently as jq does; None if jq would reject it.

    Invalid UTF-8 becomes U+FFFD, a byte-order mark is skipped, and NaN and out-of-range numbers are accepted. JSON null
    and values nested too deeply to encode again also give None, since neither can be displayed.
    """
    text = data.decode("utf-8", "replace").removeprefix("\ufeff")
    try:
        value = _LIKE_JQ.decode(text)
    except json.JSONDecodeError, RecursionError:
        return None
    if data.count(b"[") + data.count(b"{") > MAX_DISPLAY_DEPTH and exceeds_nesting_depth(value, MAX_DISPLAY_DEPTH):
        return None
    return value


def exceeds_nesting_depth(value: object, limit: int) -> bool:
    """Return whether arrays and objects are nested more than `limit` levels deep. Does not use recursion."""
    level = [value]
    for _ in range(limit + 1):
        children: list[object] = []
        flat = True
        for item in level:
            if isinstance(item, dict):
                children.extend(item.values())
                flat = False
            elif isinstance(item, list):
                children.extend(item)
                flat = False
        if flat:
            return False
        level = children
    return True


def encode_strict_json(value: object, indent: int | None = 2) -> str:
    """Encode a value as strict JSON, with a trailing newline.

    Characters that could control a terminal are escaped, which does not change the decoded value. Invalid UTF-8 bytes
    and lone surrogates become U+FFFD, because strict parsers reject them.
    """
    text = json.dumps(value, ensure_ascii=False, allow_nan=False, indent=indent)
    if text.isascii() and "\x7f" not in text:
        return text + "\n"
    unsafe = (UNSAFE_CODE_POINTS & map(ord, set(text))) - {0x0A}  # a raw newline can only be indentation
    if unsafe:
        text = text.translate({code: _escape_code_point(code) for code in unsafe})
    return text + "\n"


def encode_compact(value: object) -> str:
    """Encode a value as single-line JSON without extra spaces."""
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def get_str(fields: Mapping[str, object], key: str) -> str:
    """Return `fields[key]` if it is a string, otherwise an empty string."""
    value = fields.get(key)
    return value if isinstance(value, str) else ""


def _escape_code_point(code: int) -> str:
    if 0xD800 <= code < 0xE000:
        return "\ufffd"
    if code < 0x10000:
        return f"\\u{code:04x}"
    # JSON escapes a larger code point as a UTF-16 surrogate pair.
    return f"\\u{0xD800 + ((code - 0x10000) >> 10):04x}\\u{0xDC00 + (code & 0x3FF):04x}"


_TOO_DEEP = f"nested deeper than {MAX_DEPTH}"


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    result = dict(pairs)
    if len(result) != len(pairs):
        raise StrictJsonError("a key stands twice in one object")
    return result


def _reject_nan_or_infinity(word: str) -> NoReturn:
    raise StrictJsonError(f"{word} is no JSON number")


def _parse_finite_float(text: str) -> float:
    number = float(text)
    if math.isinf(number):
        raise StrictJsonError("a number is out of range")
    return number


def _parse_bounded_int(text: str) -> int:
    if len(text) > _MAX_SAFE_DIGITS:
        # This also protects int(), which raises its own error for thousands of digits.
        _parse_finite_float(text)
    return int(text)


def _parse_unbounded_int(text: str) -> float:
    return int(text) if len(text) <= _MAX_SAFE_DIGITS else float(text)


# Created once, because creating a decoder takes longer than decoding a line.
_STRICT = json.JSONDecoder(
    parse_constant=_reject_nan_or_infinity, parse_float=_parse_finite_float, parse_int=_parse_bounded_int
)
_STRICT_UNIQUE = json.JSONDecoder(
    object_pairs_hook=_reject_duplicate_keys,
    parse_constant=_reject_nan_or_infinity,
    parse_float=_parse_finite_float,
    parse_int=_parse_bounded_int,
)
_LIKE_JQ = json.JSONDecoder(parse_int=_parse_unbounded_int)


def _reject_lone_surrogate(value: object) -> None:
    # Valid UTF-8 has no surrogates, so one can only come from an escape. The encoder finds it at C speed.
    try:
        json.dumps(value, ensure_ascii=False).encode("utf-8")
    except UnicodeEncodeError as error:
        raise StrictJsonError("a surrogate stands alone") from error
    except RecursionError as error:
        raise StrictJsonError(_TOO_DEEP) from error
