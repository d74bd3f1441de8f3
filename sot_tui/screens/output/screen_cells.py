"""Splits Textual's strips into one cell for each column, so that two frames can be compared.

Styles and cells are interned and compared by identity, so comparing two lines needs no Python-level loop. If a cache
evicts a style or cell, equal cells look different and are sent again, which is harmless.
"""

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import repeat
from operator import attrgetter

from rich import cells as rich_cells
lazy from rich.color import ColorSystem
lazy from textual.strip import Strip

from sot_tui.base.records import Record
from sot_tui.screens import letters
from sot_tui.screens.internals.widgets import get_sgr_codes

_SGR_PARAMETER = re.compile(r"[34]8;5;\d+|[34]8;2;\d+;\d+;\d+|\d+")
"""One attribute of a style sequence, such as `1` (bold), `38;5;208` or `48;2;0;0;255`."""
_FOREGROUND = re.compile(r"[39]\d\b")
"""An attribute that sets the text's colour, such as `31` or `38;5;208`."""
_BACKGROUND = re.compile(r"(4|10)\d\b")
"""An attribute that sets the background colour, such as `41` or `104`."""
_INVISIBLE_ON_SPACE = frozenset({"1", "2", "3"})
"""Bold, dim and italic."""
_FIRST_EMOJI = "\U0001f000"
_HAS_UNCERTAIN_WIDTH = attrgetter("has_uncertain_width")


class SgrStyle(Record, eq=False):
    """A text style as ANSI (SGR) escape parameters, split into the parts that a terminal can change separately."""

    attributes: str = ""
    foreground: str = "39"
    background: str = "49"
    underline_sequences: str = ""
    """Whole escape sequences for a curly or coloured underline."""
    link: str = ""


class OuterTerminalCell(Record, eq=False):
    """One column of the user's terminal. The right half of a wide character has no text."""

    text: str
    style: SgrStyle
    is_blank: bool = False
    """Whether the cell shows only its background colour, so that erasing can draw it."""
    has_uncertain_width: bool = False
    """Whether terminals disagree about its width, as they do for emoji and for letters with marks."""
    is_script_letter: bool = False
    """Whether it is a letter or a spacing mark beyond ASCII, which a terminal may shape with its neighbours."""


UNKNOWN_CELL = OuterTerminalCell(" ", SgrStyle())
"""Stands for content that is not known. It differs from every real cell."""


def split_into_cells(strip: Strip, color_system: ColorSystem) -> list[OuterTerminalCell]:
    """Split a rendered line (Textual strip) into one cell per column, styled as Textual itself would draw it."""
    cells: list[OuterTerminalCell] = []
    for text, style, _ in strip:
        if style is None:
            output_style = _parse_style("", "")
        else:
            output_style = _parse_style(get_sgr_codes(style, color_system), style.link or "")
        leading_marks, segment_cells = _split_styled_text_into_cells(text, output_style)
        if leading_marks and cells:  # they combine with the last character of the segment before
            at = -1 if cells[-1].text else -2
            cells[at] = make_cell(cells[at].text + leading_marks, cells[at].style)
        cells += segment_cells
    return cells


@lru_cache(16384)
def make_cell(text: str, style: SgrStyle) -> OuterTerminalCell:
    is_blank = text == " " and not style.link and _INVISIBLE_ON_SPACE.issuperset(re.findall(r"\d+", style.attributes))
    if text.isascii():
        return OuterTerminalCell(text, style, is_blank)
    is_spacing_mark = letters.is_spacing_mark(text[0])
    return OuterTerminalCell(
        text,
        style,
        has_uncertain_width=len(text) > 1 or text >= _FIRST_EMOJI or is_spacing_mark,
        is_script_letter=text[0].isalpha() or is_spacing_mark,
    )


def find_uncertain_words(line: Sequence[OuterTerminalCell], start: int, end: int) -> Iterator[tuple[int, int]]:
    """Yield the column range of each word between `start` and `end` that a terminal may draw at another width."""
    if not any(map(_HAS_UNCERTAIN_WIDTH, line[start:end])):
        return
    x = start
    while x < end:
        if not line[x].is_script_letter:
            x += 1
            continue
        first = x
        # The right half of a wide letter has no text.
        while x < end and (line[x].is_script_letter or not line[x].text):
            x += 1
        if any(map(_HAS_UNCERTAIN_WIDTH, line[first:x])):
            yield first, x


@lru_cache(1024)
def _split_styled_text_into_cells(text: str, style: SgrStyle) -> tuple[str, tuple[OuterTerminalCell, ...]]:
    """Split styled text into terminal cells. Return any leading zero-width characters separately, before the cells."""
    if text.isascii() and text.isprintable():
        return "", tuple(map(make_cell, text, repeat(style)))
    leading_marks = ""
    cells: list[OuterTerminalCell] = []
    for start, end, width in rich_cells.split_graphemes(text)[0]:
        if width:
            cells += [make_cell(text[start:end], style), *[make_cell("", style)] * (width - 1)]
        else:
            leading_marks += text[start:end]
    return leading_marks, tuple(cells)


@lru_cache(4096)
def _parse_style(codes: str, link: str) -> SgrStyle:
    parameters, _, underline = codes.partition("m")
    attributes = []
    foreground = "39"
    background = "49"
    for parameter in _SGR_PARAMETER.findall(parameters):
        if _FOREGROUND.match(parameter):
            foreground = parameter
        elif _BACKGROUND.match(parameter):
            background = parameter
        else:
            attributes.append(parameter)
    return SgrStyle(";".join(attributes), foreground, background, f"{underline}m" if underline else "", link)
