"""Truncates notification text and strips its Markdown.

The user's and the assistant's text share 8192 bytes. Each is guaranteed 4096 and may use what the other leaves. A text
that is too long loses its start (NFR-17). An agent's request for input is reduced to plain text of at most 160 bytes
(NFR-18). Limits count UTF-8 bytes, and cuts never split a character.

Every function terminates on any input, and `strip_markdown` is idempotent.
"""

import re
import unicodedata
from collections.abc import Iterator

from sot_tui.base import jsonline

BUDGET_BYTES = 8192
"""The limit for user and assistant text together (NFR-17)."""
RESERVED_BYTES = 4096
"""The share that is guaranteed to each of them (NFR-17)."""
MESSAGE_BYTES = 160
"""The limit for an input message, and for a body that was not generated (NFR-18)."""
COMPOSED_BYTES = 200
"""The limit for a generated body."""
ELLIPSIS = "…"

WHITESPACE = "\t\n\v\f\r \x85\xa0\u1680" + "".join(map(chr, range(0x2000, 0x200B))) + "\u2028\u2029\u202f\u205f\u3000"
"""Unicode's White_Space. `str.strip` would also remove U+001C to U+001F."""

_READ_BYTES = 8192
"""Only this much of a text is processed: far more than is ever shown, but small enough to be fast."""
_OPENS_AFTER = "([{>\"'"
_CLOSES_AFTER = ".,;:!?)]}\"'"
_MARKERS = ("**", "__", "~~", "*", "_")
_BLOCK_PREFIX = re.compile(
    rf"(?:(?:>|#{{1,6}}(?=[ \t\n\v\f\r])|[-*+](?=[{WHITESPACE}])|[0-9]+[.)](?=[{WHITESPACE}]))[{WHITESPACE}]*)*"
)
"""The Markdown quote, heading and list markers at the start of a line, such as `> 1. ` or `## `."""
_SURROGATE = re.compile("[\ud800-\udfff]")
_LETTER = re.compile(r"[^\W_]")
"""A letter or digit of any script, such as `é` or `7`."""
_WHITESPACE_RUN = re.compile(rf"[{WHITESPACE}]+")
_CONTROLS = dict.fromkeys((*range(0x20), *range(0x7F, 0xA0)), " ")


def utf8_size(text: str) -> int:
    return len(text) if text.isascii() else len(text.encode("utf-8", "surrogatepass"))


def replace_surrogates(text: str) -> str:
    """Replace lone surrogates with U+FFFD."""
    return text if text.isascii() else _SURROGATE.sub("\ufffd", text)


def has_control_chars(text: str) -> bool:
    """Return whether `text` contains a control character (Unicode category Cc)."""
    return any(char < " " or "\x7f" <= char < "\xa0" for char in text)


def keep_last_utf8_bytes(text: str, limit: int) -> str:
    """Return the last `limit` bytes of `text`, dropping a character that the cut would split."""
    data = text.encode("utf-8")
    if len(data) <= limit:
        return text
    return data[len(data) - limit :].decode("utf-8", "ignore")


def keep_first_utf8_bytes(text: str, limit: int) -> str:
    """Return the first `limit` bytes of `text`, dropping a character that the cut would split."""
    data = text.encode("utf-8")
    return text if len(data) <= limit else data[:limit].decode("utf-8", "ignore")


def trim_user_and_assistant_text_to_fit(user: str, assistant: str) -> tuple[str, str]:
    """Cut the start off the user's and the assistant's text until together they fit one byte limit.

    If one is short, the other may use the remaining bytes.
    """
    for_user = BUDGET_BYTES - min(utf8_size(assistant), RESERVED_BYTES)
    for_assistant = BUDGET_BYTES - min(utf8_size(user), RESERVED_BYTES)
    return keep_last_utf8_bytes(user, for_user), keep_last_utf8_bytes(assistant, for_assistant)


def truncate_end(text: str, limit: int) -> str:
    """Shorten `text` to `limit` bytes, cutting at a word boundary and ending with an ellipsis."""
    if utf8_size(text) <= limit:
        return text
    cut = keep_first_utf8_bytes(text, max(0, limit - utf8_size(ELLIPSIS)))
    space = cut.rfind(" ")
    return (cut[:space] if space > 0 else cut).rstrip(" ") + ELLIPSIS


def truncate_start(text: str, limit: int) -> str:
    """Shorten `text` to its last `limit` bytes, cutting at a word boundary and starting with an ellipsis."""
    if utf8_size(text) <= limit:
        return text
    cut = keep_last_utf8_bytes(text, max(0, limit - utf8_size(ELLIPSIS)))
    space = cut.find(" ")
    return ELLIPSIS + (cut[space + 1 :] if 0 <= space < len(cut) - 1 else cut).lstrip(" ")


def normalize_input_request_text(text: str) -> str:
    """Reduce an agent's request for input to plain text of at most 160 bytes. The function is idempotent."""
    text = _cap_markdown_input_size(text)
    # Truncating or stripping can expose new Markdown, so repeat until nothing changes.
    while (stripped := truncate_end(_flatten_markdown_to_one_line(text), MESSAGE_BYTES)) != text:
        text = stripped
    return text


def is_normalized_input_request_text(text: str) -> bool:
    """Return whether an agent's request for input is already plain text of at most 160 bytes."""
    return utf8_size(text) <= MESSAGE_BYTES and truncate_end(_flatten_markdown_to_one_line(text), MESSAGE_BYTES) == text


def strip_markdown(text: str) -> str:
    """Return `text` as one line without Markdown, repeating until nothing changes.

    The loop ends because each pass removes characters, or turns control characters into spaces.
    """
    text = _cap_markdown_input_size(text)
    while (stripped := _flatten_markdown_to_one_line(text)) != text:
        text = stripped
    return text


def _cap_markdown_input_size(text: str) -> str:
    text = text.encode("utf-8", "ignore").decode("utf-8")
    if utf8_size(text) <= _READ_BYTES:
        return text
    # Test for JSON before cutting, because a cut document would no longer be recognized.
    return "" if _is_json(text) else keep_first_utf8_bytes(text, _READ_BYTES)


def _flatten_markdown_to_one_line(text: str) -> str:
    if _is_json(text):
        return ""
    line = _WHITESPACE_RUN.sub(" ", " ".join(_strip_markdown_lines(text)))
    return "" if _is_json(line) else line


def _strip_markdown_lines(text: str) -> Iterator[str]:
    for raw in text.split("\n"):
        line = raw.strip(WHITESPACE)
        if not line or line.startswith(("```", "~~~")):
            continue  # drop code fences but keep their contents
        prefix = _BLOCK_PREFIX.match(line)
        if prefix:
            line = line[prefix.end() :]
        line = _strip_links(line.strip(WHITESPACE)).replace("`", "")
        line = _WHITESPACE_RUN.sub(" ", line)
        for marker in _MARKERS:
            if marker in line:
                line = _strip_emphasis(line, marker)
        line = line.translate(_CONTROLS).strip(WHITESPACE)
        if line:
            yield line


def _is_json(text: str) -> bool:
    """Return whether the whole text is a JSON object or array. Such text is not worth showing in a notification."""
    text = text.strip(WHITESPACE)
    if len(text) < 2 or text[0] not in "{[":
        return False
    try:
        jsonline.decode_strict_json(text.encode("utf-8"))
    except jsonline.StrictJsonError:
        return False
    return True


def _strip_links(line: str) -> str:
    """Replace each `[text](url)` and `![text](url)` with its text."""
    parts: list[str] = []
    at = 0
    while True:
        opened = line.find("[", at)
        middle = line.find("](", opened + 1) if opened >= 0 else -1
        closed = line.find(")", middle + 2) if middle >= 0 else -1
        if closed < 0:
            return "".join((*parts, line[at:]))
        is_image = opened > at and line[opened - 1] == "!"
        link_start = opened - 1 if is_image else opened
        parts += (line[at:link_start], line[opened + 1 : middle])
        at = closed + 1


def _strip_emphasis(line: str, marker: str) -> str:
    """Remove Markdown emphasis written with `marker`, such as `**`, from a line, keeping the emphasised text.

    The line's whitespace must already be collapsed. If an opening marker is never closed, the rest of the line is left
    as it is, which guarantees that the loop ends.
    """
    punctuation = "".join(char for char in set(line) if unicodedata.category(char).startswith("P"))
    closer = re.compile(rf"(?<=[^{WHITESPACE}]){re.escape(marker)}(?=\Z|[{WHITESPACE}{re.escape(punctuation)}])")
    at = line.find(marker)
    while at >= 0:
        after = at + len(marker)
        if not _is_opening_emphasis_marker(line, at, after):
            at = line.find(marker, at + 1)
            continue
        word_start = line.rfind(" ", 0, at) + 1
        word_end = f"{line} ".find(" ", at)
        if _looks_like_code(line[word_start:word_end], marker):
            at = line.find(marker, word_end)
            continue
        closed = closer.search(line, after)
        if closed is None:
            return line
        line = line[:at] + line[after : closed.start()] + line[closed.end() :]
        at = line.find(marker, at)
    return line


def _is_opening_emphasis_marker(line: str, at: int, after: int) -> bool:
    followed = after < len(line) and line[after] not in WHITESPACE
    return followed and (at == 0 or line[at - 1] in WHITESPACE or line[at - 1] in _OPENS_AFTER)


def _looks_like_code(word: str, marker: str) -> bool:
    """Return whether a word with an emphasis marker is a name, path or glob, like `__init__.py` or `**/*.ts`."""
    word = word.rstrip(_CLOSES_AFTER)
    if len(word) > 2 * len(marker) and word.startswith(marker) and word.endswith(marker):
        return not _LETTER.search(word, len(marker), len(word) - len(marker))
    return any(char in word for char in "/\\.")
