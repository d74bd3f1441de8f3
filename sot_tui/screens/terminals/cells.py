"""Converts the cells of an agent's terminal to Textual strips (rendered lines), keeping each cell in its columns.

An agent's output is untrusted, so a cell shows one character with the marks that `screens/letters.py` allows. A
character is replaced if it could control the user's terminal, combine with its neighbour, or be wider or narrower than
its cell.

A line's width is then taken from its cells, never measured from its text. Terminals disagree on the width of combined
characters, and one wrong width would shift the rest of the line.
"""

import re
import unicodedata
from collections.abc import Callable, Sequence
from functools import lru_cache, reduce
from itertools import groupby
from operator import itemgetter

from rich.cells import cell_len
from rich.segment import Segment
from rich.style import Style
from textual.color import Color
from textual.filter import LineFilter
from textual.strip import Strip
lazy from rich.console import Console

from sot_tui.base.records import Record
from sot_tui.screens import letters
from sot_tui.screens.internals.widgets import get_color_system, set_sgr_codes
from sot_tui.screens.terminals.spacing_marks import SpreadRow, spread_row
from sot_tui.wake.cells import NAMED_COLORS, PLAIN
from sot_tui.wake.passthrough import sanitize_link
lazy from sot_tui.engine.client import Cell
lazy from sot_tui.screens.terminals.colours import OuterPalette, TerminalPalette

_REPLACED = "\ufffd"
_UNSAFE_CATEGORIES = frozenset({"Cc", "Cf", "Cn", "Cs", "Zl", "Zp"})
"""Unicode categories of control, invisible and unassigned characters. Private use is allowed: shell prompts need it."""
_SKIN_TONES = range(0x1F3FB, 0x1F400)
_REGIONAL_A = 0x1F1E6
_FIRST_EXTENDED_UNDERLINE = 3
"""The first underline kind (curly) that a Rich style cannot express."""
_META = "underline"
_DATA = itemgetter(0)
_ATTRIBUTES = itemgetter(slice(1, None))
_HEX_COLOUR = re.compile("[0-9a-f]{6}")


class StyledColumnRange(Record):
    """A range of columns with an overlay style, such as a selection. `end` is exclusive."""

    start: int
    end: int
    style: Style


@lru_cache(8192)
def sanitize_cell(data: str, columns: int) -> str:
    """Return a cell's text made safe to draw, in exactly `columns` columns."""
    if data.isascii() and len(data) == 1 and data.isprintable() and columns == 1:
        return data
    base = data[:1]
    marks = data[1:]
    code = ord(base) if base else 0x20
    if not base or base in letters.FILLERS:
        return " " * columns
    if unicodedata.category(base) in _UNSAFE_CATEGORIES or letters.is_attached(base):
        return _REPLACED + " " * (columns - 1)
    if 0 <= code - _REGIONAL_A < 26:  # two of them would be a flag, which terminals disagree about
        base = chr(ord("A") + code - _REGIONAL_A)
        marks = ""
    elif code in _SKIN_TONES:
        base = " "
        marks = ""
    text = reduce(letters.attach, filter(letters.is_attached, marks), base)
    for drawn in (text, base):
        width = cell_len(drawn)
        if width <= columns:
            return drawn + " " * (columns - width)
    return _REPLACED + " " * (columns - 1)


@lru_cache(8192)
def _is_single_safe_narrow_character(data: str) -> bool:
    return len(data) == 1 and sanitize_cell(data, 1) == data


def render_row(
    row: Sequence[Cell],
    columns: int,
    palette: TerminalPalette | OuterPalette | None,
    overlays: Sequence[StyledColumnRange] = (),
) -> Strip:
    """Render a terminal row as a strip with overlay styles, padded with the background colour."""
    end = min(columns, len(row))
    # The fast path, for most rows. One more cell is tested, in case the last one starts a wide character.
    if not overlays and all(map(_is_single_safe_narrow_character, set(map(_DATA, row[: end + 1])))):
        runs = groupby(row[:end], _ATTRIBUTES)
        segments = [Segment("".join(map(_DATA, run)), _cell_style(attributes, palette)) for attributes, run in runs]
    else:
        spread = spread_row(row, columns)
        end = min(columns, len(spread.cells))
        overlays = [_move_overlay(overlay, spread) for overlay in overlays]
        rendered = _render_cells(spread.cells, end, palette, overlays)
        segments = []
        for (style, alone), group in groupby(rendered, key=itemgetter(0, 2)):
            texts = [text for _, text, _ in group]
            segments += [Segment(text, style) for text in (texts if alone else ["".join(texts)])]
    if end < columns:
        segments.append(Segment(" " * (columns - end), _cell_style(PLAIN, palette)))
    return Strip(segments, columns)


def _move_overlay(overlay: StyledColumnRange, row: SpreadRow) -> StyledColumnRange:
    if not row.origins or overlay.start >= overlay.end:
        return overlay
    start = row.locate(overlay.start)
    # The space under a cursor may have been given to a mark.
    end = max(start + 1, row.locate(overlay.end))
    return StyledColumnRange(start, end, overlay.style)


def _render_cells(
    row: Sequence[Cell], end: int, palette: TerminalPalette | OuterPalette | None, overlays: Sequence[StyledColumnRange]
) -> list[tuple[Style, str, bool]]:
    """Return (style, text, needs its own segment) for each character in a terminal row, up to column `end`.

    A character gets its own Rich segment if it could otherwise combine with its neighbour.
    """
    rendered: list[tuple[Style, str, bool]] = []
    at = 0
    last = len(row)
    last_attributes: tuple[object, ...] = ()
    base_style = Style.null()
    while at < end:
        cell = row[at]
        data = cell.data
        is_wide = bool(data) and at + 1 < last and not row[at + 1].data
        width = 2 if is_wide else 1
        if cell[1:] != last_attributes:
            last_attributes = cell[1:]
            base_style = _cell_style(last_attributes, palette)
        style = base_style
        for span in overlays:
            if span.start < at + width and at < span.end:
                style += span.style
        if not data or (is_wide and at + 1 >= end):  # half of a wide character whose other half is not drawn
            rendered.append((style, " ", False))
            at += 1
        else:
            text = sanitize_cell(data, width)
            rendered.append((style, text, not (text.isascii() or (len(text) == 1 and not is_wide))))
            at += width
    return rendered


@lru_cache(4096)
def _cell_style(attributes: tuple[object, ...], palette: TerminalPalette | OuterPalette | None) -> Style:
    """Return the Rich style for a cell's attributes. Without a palette, the user's terminal colours are used."""
    fg, bg, bold, dim, italic, underline, underline_color, blink, reverse, hidden, strike, overline, link = attributes
    kind = int(str(underline))
    meta = (
        {_META: f"{kind};{underline_color}"}
        if kind >= _FIRST_EXTENDED_UNDERLINE or (kind and underline_color != "default")
        else None
    )
    foreground = _parse_color(str(fg))
    background = _parse_color(str(bg))
    if palette is not None:
        foreground, background = palette.resolve_cell_colours(foreground, background)
    # Attributes that are off are left as None, which Rich treats as "not set".
    return Style(
        color=_to_rich_color(foreground),
        bgcolor=_to_rich_color(background),
        bold=bool(bold) or None,
        dim=bool(dim) or None,
        italic=bool(italic) or None,
        underline=(kind not in {0, 2}) or None,
        underline2=(kind == 2) or None,
        blink=bool(blink) or None,
        reverse=bool(reverse) or None,
        conceal=bool(hidden) or None,
        strike=bool(strike) or None,
        overline=bool(overline) or None,
        link=sanitize_link(str(link)) or None,
        meta=meta,
    )


def _parse_color(name: str) -> int | Color | None:
    if name in NAMED_COLORS:
        return NAMED_COLORS.index(name)
    return Color.parse(f"#{name}") if _HEX_COLOUR.fullmatch(name) else None


def _to_rich_color(colour: int | Color | None) -> str | None:
    if isinstance(colour, int):
        return f"color({colour})"
    return None if colour is None else colour.hex


def get_row_text_and_character_columns(row: Sequence[Cell]) -> tuple[str, list[int]]:
    """Return the text of a row, and the column of each of its characters."""
    text: list[str] = []
    columns: list[int] = []
    for column, cell in enumerate(row):
        text.append(cell.data)
        columns += [column] * len(cell.data)
    return "".join(text), columns


class UnderlineStyleFilter(LineFilter):
    """Draws curly, dotted, dashed and coloured underlines, which Rich styles cannot express.

    It runs just before output and sets the style's escape sequence directly. A plain underline is requested first, as a
    fallback for terminals without these kinds.
    """

    def __init__(self, console: Callable[[], Console], *, colours: bool) -> None:
        super().__init__()
        self._console = console
        self._colours = colours

    def apply(self, segments: list[Segment], background: Color) -> list[Segment]:
        """Return a line's segments with extended underlines applied. Other segments are unchanged."""
        del background
        return [
            segment
            if segment.style is None or _META not in segment.style.meta
            else Segment(segment.text, self._add_underline_codes(segment.style), segment.control)
            for segment in segments
        ]

    @lru_cache(256)  # noqa: B019  (the single instance lives as long as the app)
    def _add_underline_codes(self, style: Style) -> Style:
        kind, _, color = str(style.meta[_META]).partition(";")
        system = get_color_system(self._console())
        drawn = style.copy()
        if system is None:
            return drawn
        codes = f"{Strip.render_ansi(style, system)}m\x1b[4:{int(kind)}"
        if self._colours:
            codes += _underline_colour_code(color)
        set_sgr_codes(drawn, codes)
        return drawn


def _underline_colour_code(color: str) -> str:
    if color in NAMED_COLORS:
        return f"m\x1b[58:5:{NAMED_COLORS.index(color)}"
    if not _HEX_COLOUR.fullmatch(color):
        return ""
    return "m\x1b[58:2::" + ":".join(str(int(color[at : at + 2], 16)) for at in (0, 2, 4))
