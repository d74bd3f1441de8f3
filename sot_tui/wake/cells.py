"""The cells of an emulated screen: their characters, attributes and widths.

The prompt and dialog checks read these cells, so each holds the attributes that they need, above all dim. Cells are
immutable and interned: a palette creates each distinct cell once, and clears its cache to bound memory. Nothing here
may raise on any text that a program prints.
"""

from __future__ import annotations

import unicodedata
from typing import NamedTuple


class Cell(NamedTuple):
    """One character position on a terminal screen, with its attributes."""

    data: str
    """The character and any combining characters. Empty in the right half of a wide character."""
    fg: str = "default"
    """`default`, one of the sixteen names (`red`, `brightred`), or six hexadecimal digits."""
    bg: str = "default"
    bold: bool = False
    dim: bool = False
    italic: bool = False
    underline: int = 0
    """0 none, 1 single, 2 double, 3 curly, 4 dotted, 5 dashed."""
    underline_color: str = "default"
    blink: bool = False
    reverse: bool = False
    hidden: bool = False
    strike: bool = False
    overline: bool = False
    link: str = ""
    """The URL of the cell's hyperlink."""


Look = tuple[str, str, bool, bool, bool, int, str, bool, bool, bool, bool, bool, str]
"""All of a cell's fields except its character, in the same order."""

BLANK = Cell(" ")
"""A cell that was never written."""
PLAIN: Look = BLANK[1:]
"""The default attributes."""

_NAMES = ("black", "red", "green", "yellow", "blue", "magenta", "cyan", "white")
NAMED = (*_NAMES, *(f"bright{name}" for name in _NAMES))
"""The sixteen colours that a theme defines, by index."""


def _cube() -> tuple[str, ...]:
    steps = (0x00, 0x5F, 0x87, 0xAF, 0xD7, 0xFF)
    cube = [f"{red:02x}{green:02x}{blue:02x}" for red in steps for green in steps for blue in steps]
    grays = [f"{level:02x}" * 3 for level in range(8, 248, 10)]
    return (*NAMED, *cube, *grays)


COLORS = _cube()
"""xterm's 256 colours, by index."""

_FRESH_CELLS = 4096
"""How many cells a palette creates before it clears its cache: about 1 MiB."""
_CELL_BYTES = 256
_KNOWN_WIDTHS = 8192
"""Maximum number of character widths to cache."""
_REGIONAL = ("\U0001f1e6", "\U0001f1ff")
"""The range of regional indicator symbols, two of which form a flag."""
_DISPUTED = (
    (0x1160, 0x11FF), (0x2630, 0x2637), (0x268A, 0x268F), (0x3164, 0x3164), (0x4DC0, 0x4DFF), (0xD7B0, 0xD7FF),
    (0xFFA0, 0xFFA0), (0x1D300, 0x1D37F), (0x1F3FB, 0x1F3FF),
)  # fmt: skip
"""Characters whose width does not follow from Python's Unicode tables: parts of Hangul, trigrams, skin tones."""


class Style(dict[str, Cell]):
    """The cells that share one set of attributes, by character. A missing cell is created on demand."""

    __slots__ = ("_palette", "erased", "look", "turns")

    def __init__(self, attributes: Look, erased: Cell, palette: Palette) -> None:
        self.look = attributes
        self.erased = erased
        """The cell that erasing leaves in this style: a space with only its background colour."""
        self.turns: dict[str, Style] = {}
        """Caches the style that each SGR parameter string leads to from this one."""
        self._palette = palette

    def __missing__(self, data: str) -> Cell:
        self._palette.count(self)
        cell = self[data] = Cell._make((data, *self.look))
        return cell


class Palette:
    """Interns the cells and styles of one terminal, so that equal cells share one object."""

    def __init__(self) -> None:
        self.made = 0
        """Total cells created so far; never reset. It bounds how many cells a range of history rows can keep alive."""
        self._fresh = 0
        self._styles: dict[Look, Style] = {}
        self._filled: dict[int, Style] = {}
        """The styles with cached contents, by `id`, since a style that was evicted may still be in use."""
        self._erased: dict[str, Cell] = {}
        self.plain = self.style(PLAIN)

    def turn(self, style: Style, params: str, attributes: Look) -> Style:
        """Return the style for `attributes`, and cache it as the result of applying SGR `params` to `style`."""
        self.count(style)
        target = style.turns[params] = self.style(attributes)
        return target

    def with_link(self, style: Style, address: str) -> Style:
        """Return `style` with a different hyperlink. A new URL counts towards the cache limit by its size."""
        attributes = (*style.look[:-1], address)
        if attributes not in self._styles:
            self.count(style, 1 + len(address) // _CELL_BYTES)
        return self.style(attributes)

    def count(self, style: Style, cells: int = 1) -> None:
        """Record that cells were created for a style, and clear the caches if they have grown too large."""
        self.made += cells
        self._fresh += cells
        if self._fresh > _FRESH_CELLS:
            self._fresh = 0
            for filled in self._filled.values():
                filled.clear()
                filled.turns.clear()
            # Styles in use stay valid. Their later cells are new objects with equal values.
            self._filled.clear()
            self._erased.clear()
            self._styles = {PLAIN: self.plain}
        self._filled[id(style)] = style

    def style(self, attributes: Look) -> Style:
        """Return the interned style for a set of attributes."""
        cached = self._styles.get(attributes)
        if cached is None:
            cached = self._styles[attributes] = Style(attributes, self._blank(attributes[1]), self)
        return cached

    def _blank(self, bg: str) -> Cell:
        if bg == BLANK.bg:
            return BLANK
        cell = self._erased.get(bg)
        if cell is None:
            cell = self._erased[bg] = BLANK._replace(bg=bg)
        return cell


class _Widths(dict[str, int]):
    """A cache of character widths in columns: 0, 1 or 2, or negative for a character that is not shown."""

    def __missing__(self, char: str) -> int:
        if len(self) >= _KNOWN_WIDTHS:
            self.clear()
        width = self[char] = _width(char)
        return width


def _width(char: str) -> int:
    """Return a character's width as wcwidth does. Its tables take 2 MB, so `unicodedata` is used where they agree."""
    if _REGIONAL[0] <= char <= _REGIONAL[1]:
        return 1  # so that a flag (two of these) takes two columns, as in agents and tmux
    category = unicodedata.category(char)
    if char in "\u200d\ufe0e\ufe0f" or "\u0300" <= char <= "\u036f":
        return 0
    if (category[0] in "LNPS" or category in {"Zs", "Co"}) and not any(
        low <= ord(char) <= high for low, high in _DISPUTED
    ):
        return 2 if unicodedata.east_asian_width(char) in {"W", "F"} else 1
    try:
        from wcwidth import wcwidth  # noqa: PLC0415
    except ImportError:  # an upgrade removed it under a running row, which must not crash over one character
        return 0 if category[0] in "MC" else 1
    return wcwidth(char)


WIDTHS = _Widths()
"""The width in columns of each character."""
