"""ASCII-only output, for terminals without Unicode or users who prefer it.

Screens always draw symbols, bars and borders in Unicode. This filter replaces each with ASCII of the same width just
before output, so no screen has to know. If the locale is not UTF-8, all other non-ASCII characters are replaced too,
including those in untrusted text.
"""

from functools import lru_cache

from rich.cells import cell_len
from rich.segment import Segment
from textual.filter import LineFilter
lazy from textual.color import Color

_REPLACEMENTS = {
    "◆": "!", "✓": "+", "✗": "x", "●": "*", "◌": "~", "○": "o", "◇": "@", "╌": "=", "◐": "%", "■": "#",
    "▌": ">", "·": ".", "…": ">", "–": "-", "—": "-", "≥": ">", "└": "`", "┃": "#", "−": "-", "▸": ">",
    "▾": "v",
    "→": ">", "←": "<", "↑": "^", "↓": "v", "“": '"', "”": '"', "‘": "'", "’": "'", "•": "*", "🔎": "/ ",
    "▔": "-", "▁": "_", "▀": "-", "▄": "_", "▏": "|", "▎": "|", "▍": "|", "▊": "|", "▕": "|", "▐": "|",
}  # fmt: skip
"""The ASCII replacement for each symbol that the dashboard draws. Every state keeps a distinct one."""
_LINES = range(0x2500, 0x2580)
_BLOCKS = range(0x2580, 0x25A0)
_HORIZONTAL = frozenset("─━┄┅┈┉╌╍═╴╶╸╺╼╾")
_VERTICAL = frozenset("│┃┆┇┊┋╎╏║╵╷╹╻╽╿")


class AsciiFilter(LineFilter):
    """Replaces the dashboard's symbols with ASCII. With `all_characters`, other non-ASCII text is replaced too."""

    def __init__(self, *, all_characters: bool) -> None:
        super().__init__()
        self._all_characters = all_characters

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:
        """Return a line's segments in ASCII, each with its width unchanged."""
        del background
        return [
            segment
            if segment.text.isascii()
            else Segment(to_ascii(segment.text, self._all_characters), segment.style, None)
            for segment in segments
        ]


@lru_cache(4096)
def to_ascii(text: str, all_characters: bool) -> str:
    """Replace non-ASCII symbols with ASCII of the same width."""
    return "".join(char if char.isascii() else _char_to_ascii(char, all_characters) for char in text)


def _char_to_ascii(char: str, all_characters: bool) -> str:
    """Replace a known symbol, a box-drawing character or a block. Any other character is kept, or becomes "?"."""
    known = _REPLACEMENTS.get(char)
    if known is not None:
        return known
    code = ord(char)
    if char in _HORIZONTAL:
        return "-"
    if char in _VERTICAL:
        return "|"
    if code in _LINES:
        return "+"
    if code in _BLOCKS:
        return "#"
    return "?" * cell_len(char) if all_characters else char
