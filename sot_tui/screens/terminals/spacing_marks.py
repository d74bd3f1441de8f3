"""Finds room to draw the spacing marks that share a cell with their letter. No I/O.

Codex counts no column for some vowel signs, but the user's terminal may need one. So each such mark gets a column, and
the text after it moves right as far as the next gap. A row without enough gaps is drawn without the marks that do not
fit.
"""

from bisect import bisect_left
from collections.abc import Sequence
from functools import lru_cache
from itertools import pairwise
from operator import attrgetter

from sot_tui.base.records import Record
from sot_tui.screens import letters
from sot_tui.wake.cells import BLANK
lazy from sot_tui.engine.client import Cell

_DATA = attrgetter("data")


class SpreadRow(Record):
    """A terminal row as it is drawn."""

    cells: Sequence[Cell]
    origins: Sequence[int] = ()
    """The terminal's column that each cell comes from. Empty if no cell has moved."""

    def locate(self, column: int) -> int:
        """Return where a column of the terminal is drawn."""
        is_inside = bool(self.origins) and 0 <= column <= self.origins[-1]
        return bisect_left(self.origins, column) if is_inside else column


def spread_row(row: Sequence[Cell], columns: int) -> SpreadRow:
    """Return a row with a cell for each spacing mark, as far as `columns` columns have room."""
    if not any(map(_has_spacing_mark, set(map(_DATA, row)))):
        return SpreadRow(row)
    visible = [*row[:columns], *[BLANK] * (columns - len(row))]
    # One space must stay between two words.
    is_spare = [False, *(before.data == cell.data == " " for before, cell in pairwise(visible))]
    spare_columns = sum(is_spare)
    shift = 0
    cells: list[Cell] = []
    origins: list[int] = []
    for column, cell in enumerate(visible):
        parts = _split_at_spacing_marks(cell.data)
        is_wide = column + 1 < len(row) and not row[column + 1].data
        if is_spare[column]:
            spare_columns -= 1
            if shift:
                shift -= 1
                continue
        elif is_wide or shift + len(parts) - 1 > spare_columns:
            parts = (cell.data,)
        shift += len(parts) - 1
        cells += [cell._replace(data=part) for part in parts]
        origins += [column] * len(parts)
    return SpreadRow([*cells, *row[columns:]], origins)


@lru_cache(8192)
def _has_spacing_mark(data: str) -> bool:
    return any(map(letters.is_spacing_mark, data[1:]))


@lru_cache(8192)
def _split_at_spacing_marks(data: str) -> tuple[str, ...]:
    cuts = [index for index, char in enumerate(data) if index and letters.is_spacing_mark(char)]
    return tuple(data[start:end] for start, end in pairwise([0, *cuts, len(data)]))
