"""Sanitizes untrusted text for display.

Any file, socket, screen or variable can contain control characters, direction overrides or huge lines. All text shown
to the user passes through here, so that it cannot control the terminal and has a bounded length. Output to a pipe or
file keeps the protocol's exact bytes, except for what begins an escape sequence, since it may still reach a terminal,
and message lines that look like another message's header.
"""

import sys
lazy import hashlib
lazy import re
lazy import unicodedata

# Control characters become their Unicode control pictures, such as ␛. The C1 controls have none.
_REPLACEMENTS: dict[int, int] = {code: 0x2400 + code for code in range(0x20)}
_REPLACEMENTS[0x7F] = 0x2421
_REPLACEMENTS.update(dict.fromkeys(range(0x80, 0xA0), 0xFFFD))
# Direction marks, embeddings, overrides and isolates, and separators that some terminals treat as newlines.
_REPLACEMENTS.update(
    dict.fromkeys(
        (0x061C, 0x200E, 0x200F, 0x2028, 0x2029, *range(0x202A, 0x202F), *range(0x2066, 0x206A), 0xFEFF), 0xFFFD
    )
)
# Tag characters and interlinear annotation marks are invisible and can hide text.
_REPLACEMENTS.update(dict.fromkeys((*range(0xFFF9, 0xFFFC), *range(0xE0000, 0xE0080)), 0xFFFD))
_REPLACEMENTS.update(dict.fromkeys(range(0xD800, 0xE000), 0xFFFD))

_ESCAPES = {code: _REPLACEMENTS[code] for code in (0x1B, *range(0x80, 0xA0))}

INDENT = "    "
"""The indent for an entry's continuation lines on a terminal."""

UNSAFE_CODE_POINTS = _REPLACEMENTS.keys()
"""Code points that can control a terminal, or hide or reorder text. They are never displayed unchanged."""
MAX_LINE_CHARS = 2000
"""The most characters of an untrusted line that are displayed. No screen is wider, and no summary needs more."""

ZERO_WIDTH_JOINER = "\u200d"
WORD_JOINER = "\u2060"
JOINERS = frozenset("\u200b\u200c\u200d")
"""The zero-width space, non-joiner and joiner."""
_SCRIPTS_WITH_JOINERS = (("\u0620", "\u109f"), ("\u1780", "\u18af"))
"""Arabic, the scripts of India, Thai, Lao, Tibetan and Myanmar; Khmer and Mongolian."""


def is_spelling_joiner(text: str, index: int) -> bool:
    """Return whether the character at `index` is one of `JOINERS` and part of ordinary spelling, as in Persian.

    It must touch a script that uses them. The second in a row never counts, because a run of them can hide text.
    """
    if text[index] not in JOINERS:
        return False
    before = text[index - 1] if index else ""
    after = text[index + 1 : index + 2]
    if before in JOINERS:
        return False
    return any(first <= char <= last for char in before + after for first, last in _SCRIPTS_WITH_JOINERS)


def compose(text: str) -> str:
    """Return text with its accents composed (NFC), so that a search finds a word however it was typed."""
    if text.isascii():
        return text
    return unicodedata.normalize("NFC", text)


def make_search_pattern(word: str) -> str:
    """Return a regular expression that finds a word on the screen, with its accents composed or not."""
    spellings = dict.fromkeys((word, compose(word), unicodedata.normalize("NFD", word)))
    pattern = "|".join(map(re.escape, spellings))
    # Claude Code prints a word joiner after each joiner.
    return f"(?:{pattern})".replace(ZERO_WIDTH_JOINER, f"{ZERO_WIDTH_JOINER}{WORD_JOINER}?")


def sanitize_line(text: str, limit: int = MAX_LINE_CHARS) -> str:
    """Replace control characters, surrogates and direction overrides with harmless visible symbols.

    Newlines and tabs are replaced too, so the result is one line. It is truncated to `limit` with an ellipsis.
    """
    truncated = text if len(text) <= limit else text[: max(0, limit - 1)] + "…"
    return truncated.translate(_REPLACEMENTS)


def sanitize_lines(text: str, limit: int = MAX_LINE_CHARS) -> str:
    """Sanitize each line of `text`, keeping the line breaks and expanding tabs to spaces."""
    lines = text.replace("\r\n", "\n").split("\n")
    return "\n".join(sanitize_line(line.replace("\t", "    "), limit) for line in lines)


def short_hash(text: str) -> str:
    """Return the first 16 hex digits of a string's SHA-256."""
    return hashlib.sha256(text.encode("utf-8", "backslashreplace")).hexdigest()[:16]


def sanitize_for_stdout(text: str, descriptor: int = 1) -> str:
    """Sanitize `text` for a terminal. Pipes and files get the exact bytes, but no escape sequence."""
    if _is_output_stream_a_tty(descriptor):
        return "\n".join(map(_replace_unsafe_chars, text.split("\n")))
    return text if text.isascii() and "\x1b" not in text else text.translate(_ESCAPES)


def sanitize_line_for_stdout(text: str) -> str:
    """Like `sanitize_for_stdout`, but on a terminal newlines are replaced too, so that the text stays one line."""
    return _replace_unsafe_chars(text) if _is_output_stream_a_tty(1) else text


def format_message_for_stdout(text: str) -> str:
    """Format a multi-line message for stdout so that its text cannot imitate the header of another message.

    On a terminal, the text is sanitized and continuation lines are indented. In a pipe, only lines that look like a
    header are indented and quoted.
    """
    if not _is_output_stream_a_tty(1):
        lines = enumerate(text.splitlines(keepends=True))
        return "".join(
            f"{INDENT}> {line}" if index and _looks_like_message_header(line) else line for index, line in lines
        )
    return f"\n{INDENT}".join(map(_replace_unsafe_chars, text.removesuffix("\n").split("\n"))) + "\n"


def _replace_unsafe_chars(text: str) -> str:
    return text.replace("\t", " ").translate(_REPLACEMENTS)


def _looks_like_message_header(line: str) -> bool:
    """Return whether a line starts like the header of a printed message: `[…] [`.

    Spaces and non-ASCII characters are ignored, because they may be invisible.
    """
    before, _, rest = line.partition("[")
    between, second, _ = rest.partition("]")[2].partition("[")
    return bool(second) and not any("!" <= char <= "~" for char in before + between)


def sanitize_for_stderr(text: str) -> str:
    return sanitize_for_stdout(text, 2)


def _is_output_stream_a_tty(descriptor: int) -> bool:
    stream = sys.stdout if descriptor == 1 else sys.stderr
    try:
        return stream is not None and stream.isatty()
    except OSError, ValueError:
        return False
