"""The cells of an emulated screen: what one shows, how it looks, and how many columns a character takes.

The free-prompt rule and the dialog check read these cells, so each holds what they ask for, dim before all. A cell is a
frozen value and is shared by every place that shows the same: a palette makes each one once, and forgets what it made
before that grows without bound. Nothing here may raise on any text a program prints.
"""

from __future__ import annotations

import unicodedata
from typing import NamedTuple


class Cell(NamedTuple):
    """One column of one row, as a reader sees it."""

    data: str
    """The character, with what joins it; empty in the right half of a wide one."""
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
    """The address of its hyperlink."""


Look = tuple[str, str, bool, bool, bool, int, str, bool, bool, bool, bool, bool, str]
"""All of a cell but its character, in the order of the fields."""

BLANK = Cell(" ")
"""What was never written."""
PLAIN: Look = BLANK[1:]
"""How it looks where nothing was asked for."""

_NAMES = ("black", "red", "green", "yellow", "blue", "magenta", "cyan", "white")
NAMED = (*_NAMES, *(f"bright{name}" for name in _NAMES))
"""The sixteen colours that a theme may choose, by their number."""


def _cube() -> tuple[str, ...]:
    steps = (0x00, 0x5F, 0x87, 0xAF, 0xD7, 0xFF)
    cube = [f"{red:02x}{green:02x}{blue:02x}" for red in steps for green in steps for blue in steps]
    grays = [f"{level:02x}" * 3 for level in range(8, 248, 10)]
    return (*NAMED, *cube, *grays)


COLORS = _cube()
"""The 256 colours by their number, as xterm has them."""

_FRESH_CELLS = 4096
"""How many cells a palette makes before it forgets which it made: about 1 MiB of them."""
_CELL_BYTES = 256
_KNOWN_WIDTHS = 8192
"""How many characters' widths are remembered."""
_REGIONAL = ("\U0001f1e6", "\U0001f1ff")
"""The first and last letter of a flag."""
_DISPUTED = (
    (0x1160, 0x11FF), (0x2630, 0x2637), (0x268A, 0x268F), (0x3164, 0x3164), (0x4DC0, 0x4DFF), (0xD7B0, 0xD7FF),
    (0xFFA0, 0xFFA0), (0x1D300, 0x1D37F), (0x1F3FB, 0x1F3FF),
)  # fmt: skip
"""Letters and symbols whose width does not follow from Python's tables: parts of Hangul, trigrams, skin tones."""


class Style(dict[str, Cell]):
    """The cells of one look, by their character; one that is missing is made."""

    __slots__ = ("_palette", "erased", "look", "turns")

    def __init__(self, look: Look, erased: Cell, palette: Palette) -> None:
        self.look = look
        self.erased = erased
        """What an erase leaves under this style: its background and nothing else of it."""
        self.turns: dict[str, Style] = {}
        """Which style each selection of attributes leads to from here."""
        self._palette = palette

    def __missing__(self, data: str) -> Cell:
        self._palette.count(self)
        cell = self[data] = Cell._make((data, *self.look))
        return cell


class Palette:
    """Makes every cell of a terminal once."""

    def __init__(self) -> None:
        self.made = 0
        """How many cells were made so far; grows for good. It tells how many a stretch of history can hold alive."""
        self._fresh = 0
        self._styles: dict[Look, Style] = {}
        self._filled: dict[int, Style] = {}
        """The styles that hold something, by their identity: a forgotten one may still be in use."""
        self._erased: dict[str, Cell] = {}
        self.plain = self.style(PLAIN)

    def turn(self, style: Style, params: str, look: Look) -> Style:
        """Return the style of a look, and remember that these parameters lead to it from a style."""
        self.count(style)
        turned = style.turns[params] = self.style(look)
        return turned

    def with_link(self, style: Style, address: str) -> Style:
        """Return a style with another hyperlink. A new address counts as the cells that would take its memory."""
        look = (*style.look[:-1], address)
        if look not in self._styles:
            self.count(style, 1 + len(address) // _CELL_BYTES)
        return self.style(look)

    def count(self, style: Style, cells: int = 1) -> None:
        """Count what was made for a style, and forget what was made before when it is too much."""
        self.made += cells
        self._fresh += cells
        if self._fresh > _FRESH_CELLS:
            self._fresh = 0
            for filled in self._filled.values():
                filled.clear()
                filled.turns.clear()
            # Whoever uses a style goes on with it; what is made of it later are new objects with equal values.
            self._filled.clear()
            self._erased.clear()
            self._styles = {PLAIN: self.plain}
        self._filled[id(style)] = style

    def style(self, look: Look) -> Style:
        """Return the style of a look."""
        found = self._styles.get(look)
        if found is None:
            found = self._styles[look] = Style(look, self._blank(look[1]), self)
        return found

    def _blank(self, bg: str) -> Cell:
        if bg == BLANK.bg:
            return BLANK
        found = self._erased.get(bg)
        if found is None:
            found = self._erased[bg] = BLANK._replace(bg=bg)
        return found


class _Widths(dict[str, int]):
    """How many columns a character takes: 0, 1 or 2; less than 0 for one that is not shown."""

    def __missing__(self, char: str) -> int:
        if len(self) >= _KNOWN_WIDTHS:
            self.clear()
        found = self[char] = _width(char)
        return found


def _width(char: str) -> int:
    """Return what wcwidth says. Its tables take 2 MB, so Python's own answer wherever the two agree."""
    if _REGIONAL[0] <= char <= _REGIONAL[1]:
        return 1  # a flag is two letters, so that the pair takes two columns as agents and tmux count it
    kind = unicodedata.category(char)
    if char in "\u200d\ufe0e\ufe0f" or "\u0300" <= char <= "\u036f":
        return 0
    if (kind[0] in "LNPS" or kind in {"Zs", "Co"}) and not any(low <= ord(char) <= high for low, high in _DISPUTED):
        return 2 if unicodedata.east_asian_width(char) in {"W", "F"} else 1
    try:
        from wcwidth import wcwidth  # noqa: PLC0415
    except ImportError:  # an upgrade has removed it under a running row, which must not end for one character
        return 0 if kind[0] in "MC" else 1
    return wcwidth(char)


WIDTHS = _Widths()
"""How many columns each character takes."""
