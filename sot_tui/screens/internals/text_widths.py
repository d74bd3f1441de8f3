"""Makes Rich, and so Textual, measure Indic text as our terminal emulator does.

Rich gives a spacing mark no column, where tmux, xterm and the agents give it one. It also takes whatever follows a
zero-width joiner for part of an emoji. Text that is laid out by those widths has too little room. A terminal that needs
less, such as kitty, is handled in `screens/output/`.
"""

import unicodedata
from collections.abc import Iterator
from functools import cache
from itertools import groupby

from rich import cells
from rich._unicode_data import load as load_cell_table
from rich.segment import Segment

from sot_tui.base.text import ZERO_WIDTH_JOINER, is_spelling_joiner
from sot_tui.wake.cells import WIDTHS

_NON_JOINER = "\u200c"
_LAST_SPACING_MARK = 0x1FFFF

_rich_cell_len = cells._cell_len
_rich_split_graphemes = cells.split_graphemes
_rich_split_segment = Segment._split_cells


def correct_rich_widths() -> None:
    """Replace Rich's measuring functions for the whole process. Calling it again does no harm."""
    vars(cells).update(load_cell_table=_load_corrected_table, _cell_len=_measure, split_graphemes=_split_graphemes)
    Segment._split_cells = staticmethod(_split_segment)  # type: ignore[assignment]
    cells.get_character_cell_size.cache_clear()
    cells.cached_cell_len.cache_clear()


@cache
def _load_corrected_table(unicode_version: str = "auto") -> cells.CellTable:
    table = load_cell_table(unicode_version)
    widths = [corrected for entry in table.widths for corrected in _correct_range(*entry)]
    return table._replace(widths=widths)


def _correct_range(first: int, last: int, width: int) -> Iterator[tuple[int, int, int]]:
    """Yield the entries that replace one of Rich's: the first and last code point of a range, and their width."""
    if width or first > _LAST_SPACING_MARK:
        yield first, last, width
        return
    for corrected, group in groupby(range(first, last + 1), _measure_mark):
        codes = list(group)
        yield codes[0], codes[-1], corrected


def _measure_mark(code: int) -> int:
    return WIDTHS[chr(code)] if unicodedata.category(chr(code)) == "Mc" else 0


def _measure(text: str, unicode_version: str) -> int:
    return _rich_cell_len(_mask_spelling_joiners(text), unicode_version)


def _split_graphemes(text: str, unicode_version: str = "auto") -> tuple[list[cells.CellSpan], int]:
    return _rich_split_graphemes(_mask_spelling_joiners(text), unicode_version)


def _mask_spelling_joiners(text: str) -> str:
    """Return text of the same length in which only emoji are joined."""
    if ZERO_WIDTH_JOINER not in text:
        return text
    return "".join(_NON_JOINER if is_spelling_joiner(text, index) else char for index, char in enumerate(text))


def _split_segment(segment: Segment, cut: int) -> tuple[Segment, Segment]:
    """Split a segment at a column. Rich alone may leave the marks of the last letter on the wrong side."""
    left, right = _rich_split_segment(segment, cut)
    if not left.text or right.text.isascii():
        return left, right
    marks = 0
    while marks < len(right.text) and not cells.get_character_cell_size(right.text[marks]):
        marks += 1
    return left._replace(text=left.text + right.text[:marks]), right._replace(text=right.text[marks:])
