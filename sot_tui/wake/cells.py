"""The cells of an emulated screen: their characters, attributes and widths.

Each cell keeps the attributes that input box and dialog detection need, above all whether its text is dim. Cells are
immutable and shared: a `CellPalette` creates each distinct cell once, and clears its cache to limit memory use. Nothing
here may raise on any text that a program prints.
"""

import unicodedata
from operator import attrgetter
from typing import NamedTuple

lazy from wcwidth import wcwidth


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


CellAttributes = tuple[str, str, bool, bool, bool, int, str, bool, bool, bool, bool, bool, str]
"""All of a cell's fields except its character, in the same order."""

BLANK = Cell(" ")
"""A cell that was never written."""
PLAIN: CellAttributes = BLANK[1:]
"""The default attributes."""

_NAMES = ("black", "red", "green", "yellow", "blue", "magenta", "cyan", "white")
NAMED_COLORS = (*_NAMES, *(f"bright{name}" for name in _NAMES))
"""The sixteen colours that a theme defines, by index."""


def join_cell_text(cells: tuple[Cell, ...]) -> str:
    """Return the text of a screen row's cells as one string."""
    return "".join(map(attrgetter("data"), cells))


def _build_xterm_colors() -> tuple[str, ...]:
    steps = (0x00, 0x5F, 0x87, 0xAF, 0xD7, 0xFF)
    cube = [f"{red:02x}{green:02x}{blue:02x}" for red in steps for green in steps for blue in steps]
    grays = [f"{level:02x}" * 3 for level in range(8, 248, 10)]
    return (*NAMED_COLORS, *cube, *grays)


COLORS = _build_xterm_colors()
"""xterm's 256 colours, by index."""

_MAX_CACHED_CELLS = 4096
"""How many cells a palette creates before it clears its cache: about 1 MiB."""
_CELL_BYTES = 256
_MAX_CACHED_WIDTHS = 8192
"""Maximum number of character widths to cache."""
_REGIONAL_INDICATORS = ("\U0001f1e6", "\U0001f1ff")
"""The range of regional indicator symbols, two of which form a flag."""
_IRREGULAR_WIDTHS = (
    (0x1160, 0x11FF), (0x2630, 0x2637), (0x268A, 0x268F), (0x3164, 0x3164), (0x4DC0, 0x4DFF), (0xD7B0, 0xD7FF),
    (0xFFA0, 0xFFA0), (0x1D300, 0x1D37F), (0x1F3FB, 0x1F3FF),
)  # fmt: skip
"""Characters whose width does not follow from Python's Unicode tables: parts of Hangul, trigrams, skin tones."""


class CellStyle(dict[str, Cell]):
    """A cache from character to screen cell, for one set of text attributes. Missing cells are created on demand."""

    __slots__ = ("_palette", "attributes", "erased", "transitions")

    def __init__(self, attributes: CellAttributes, erased: Cell, palette: CellPalette) -> None:
        self.attributes = attributes
        self.erased = erased
        """The cell that erasing leaves in this style: a space with only its background colour."""
        self.transitions: dict[str, CellStyle] = {}
        """Caches the style that each SGR parameter string leads to from this one."""
        self._palette = palette

    def __missing__(self, data: str) -> Cell:
        self._palette.track_cache_size_and_evict(self)
        cell = self[data] = Cell._make((data, *self.attributes))
        return cell


class CellPalette:
    """Interns the cells and styles of one terminal, so that equal cells share one object."""

    def __init__(self) -> None:
        self.cells_created = 0
        """Total cells created so far; never reset. It bounds how many cells a range of history rows can keep alive."""
        self._cached_cells = 0
        self._styles: dict[CellAttributes, CellStyle] = {}
        self._filled: dict[int, CellStyle] = {}
        """The styles with cached contents, by `id`, since a style that was evicted may still be in use."""
        self._erased: dict[str, Cell] = {}
        self.plain = self.get_style(PLAIN)

    def cache_sgr_style_transition(self, style: CellStyle, params: str, attributes: CellAttributes) -> CellStyle:
        """Return the shared style for `attributes`, and cache it as the result of applying SGR `params` to `style`."""
        self.track_cache_size_and_evict(style)
        target = style.transitions[params] = self.get_style(attributes)
        return target

    def style_with_hyperlink(self, style: CellStyle, address: str) -> CellStyle:
        """Return `style` with its hyperlink set to `address`.

        The URL's length counts towards the cache's size limit, so that long URLs cannot use unbounded memory.
        """
        attributes = (*style.attributes[:-1], address)
        if attributes not in self._styles:
            self.track_cache_size_and_evict(style, 1 + len(address) // _CELL_BYTES)
        return self.get_style(attributes)

    def track_cache_size_and_evict(self, style: CellStyle, cells: int = 1) -> None:
        """Add `cells` to the running count of cached screen cells, and clear the caches if it exceeds the limit."""
        self.cells_created += cells
        self._cached_cells += cells
        if self._cached_cells > _MAX_CACHED_CELLS:
            self._cached_cells = 0
            for filled in self._filled.values():
                filled.clear()
                filled.transitions.clear()
            # Styles in use stay valid. Their later cells are new objects with equal values.
            self._filled.clear()
            self._erased.clear()
            self._styles = {PLAIN: self.plain}
        self._filled[id(style)] = style

    def get_style(self, attributes: CellAttributes) -> CellStyle:
        """Return the interned style for a set of attributes."""
        cached = self._styles.get(attributes)
        if cached is None:
            cached = self._styles[attributes] = CellStyle(attributes, self._get_blank_cell(attributes[1]), self)
        return cached

    def _get_blank_cell(self, bg: str) -> Cell:
        if bg == BLANK.bg:
            return BLANK
        cell = self._erased.get(bg)
        if cell is None:
            cell = self._erased[bg] = BLANK._replace(bg=bg)
        return cell


class _CharWidthCache(dict[str, int]):
    """A cache of character widths in columns: 0, 1 or 2, or negative for a character that is not shown."""

    def __missing__(self, char: str) -> int:
        if len(self) >= _MAX_CACHED_WIDTHS:
            self.clear()
        width = self[char] = _char_width(char)
        return width


def _char_width(char: str) -> int:
    """Return a character's width in columns, as wcwidth does, except for flags and spacing marks.

    The wcwidth tables take 2 MB, so `unicodedata` is used for the characters on which the two agree.
    """
    if _REGIONAL_INDICATORS[0] <= char <= _REGIONAL_INDICATORS[1]:
        return 1  # so that a flag (two of these) takes two columns, as in agents and tmux
    category = unicodedata.category(char)
    # The joiner, the variation selectors and the combining accents.
    if char in "\u200d\ufe0e\ufe0f" or "\u0300" <= char <= "\u036f":
        return 0
    # wcwidth gives a spacing mark (Mc) no column. The C library gives it one, and so do tmux, shells and agents.
    if (category[0] in "LNPS" or category in {"Zs", "Co", "Mc"}) and not any(
        low <= ord(char) <= high for low, high in _IRREGULAR_WIDTHS
    ):
        return 2 if unicodedata.east_asian_width(char) in {"W", "F"} else 1
    try:
        return wcwidth(char)
    except ImportError:  # an upgrade removed it under a running row, which must not crash over one character
        return 0 if category[0] in "MC" else 1


WIDTHS = _CharWidthCache()
"""The width in columns of each character."""
