"""Text files as editors save them (decision 0043).

UTF-8, UTF-16 and UTF-32 can be recognised. Latin-1 cannot be told from the other 8-bit encodings, so it is refused with
the line and a way to convert it. No letter is ever guessed, dropped or replaced.
"""

from __future__ import annotations

import codecs

_MARKS = (
    (codecs.BOM_UTF32_LE, "UTF-32"),  # before UTF-16, whose mark it starts with
    (codecs.BOM_UTF32_BE, "UTF-32"),
    (codecs.BOM_UTF16_LE, "UTF-16"),
    (codecs.BOM_UTF16_BE, "UTF-16"),
)
_SAMPLE_BYTES = 4096


def encoding(data: bytes) -> str:
    """Return the encoding of a file: by its byte-order mark, or by the zero in every second byte of UTF-16."""
    for mark, name in _MARKS:
        if data.startswith(mark):
            return name
    even, odd = data[:_SAMPLE_BYTES:2], data[1:_SAMPLE_BYTES:2]
    for high, low, name in ((odd, even, "UTF-16LE"), (even, odd, "UTF-16BE")):
        if len(data) % 2 == 0 and high.count(0) > max(2, len(high) / 2, low.count(0) * 10):
            return name
    return "UTF-8"


def text(data: bytes) -> str:
    """Return the text of a file, without its byte-order mark; raises ValueError with the line and the remedy."""
    name = encoding(data)
    try:
        return data.decode(name).removeprefix("\ufeff")
    except UnicodeDecodeError as error:
        line = data[: error.start].decode(name, "replace").count("\n") + 1
        how = " (from Latin-1 or Windows: iconv -f cp1252 -t utf-8)" if name == "UTF-8" else ""
        raise ValueError(f"line {line} is not {name}; save it as UTF-8{how}") from error
