"""Decodes text files in the encodings that editors save.

UTF-8, UTF-16 and UTF-32 are detected. Latin-1 is indistinguishable from other 8-bit encodings, so it is rejected with
the line number and a conversion command. No character is ever guessed, dropped or replaced.
"""

import codecs

_BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF32_LE, "UTF-32"),  # must come before UTF-16, whose byte-order mark is a prefix of this one
    (codecs.BOM_UTF32_BE, "UTF-32"),
    (codecs.BOM_UTF16_LE, "UTF-16"),
    (codecs.BOM_UTF16_BE, "UTF-16"),
)
_SAMPLE_BYTES = 4096


def detect_encoding(data: bytes) -> str:
    """Detect a file's encoding from its byte-order mark, or from UTF-16's alternating zero bytes."""
    for mark, name in _BYTE_ORDER_MARKS:
        if data.startswith(mark):
            return name
    even = data[:_SAMPLE_BYTES:2]
    odd = data[1:_SAMPLE_BYTES:2]
    # In UTF-16, the high byte of every ASCII character is zero.
    for high, low, name in ((odd, even, "UTF-16LE"), (even, odd, "UTF-16BE")):
        if len(data) % 2 == 0 and high.count(0) > max(2, len(high) / 2, low.count(0) * 10):
            return name
    return "UTF-8"


def decode_text(data: bytes) -> str:
    """Decode a file and strip its byte-order mark. Raises ValueError with the line number and a suggested fix."""
    name = detect_encoding(data)
    try:
        return data.decode(name).removeprefix("\ufeff")
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(name, "replace").count("\n") + 1
        hint = " (from Latin-1 or Windows: iconv -f cp1252 -t utf-8)" if name == "UTF-8" else ""
        raise ValueError(f"line {line} is not {name}; save it as UTF-8{hint}") from error
