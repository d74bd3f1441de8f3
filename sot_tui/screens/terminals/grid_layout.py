"""Decides how many tiles the grid has, and how they are arranged. No I/O.

A tile is large enough for a whole terminal. Only to show two agents, or all the marked ones, may tiles be lower than
that, and they then crop their terminals.
"""

import math

from sot_tui.base.records import Record
from sot_tui.screens.terminals.sizing import MIN_COLUMNS, MIN_ROWS

MIN_TILES = 2
_MAX_SIDE = 3
MAX_TILES = _MAX_SIDE**2
_FRAME_CELLS = 2
_MIN_CROPPED_ROWS = 8


class GridArea(Record):
    """The cells that the tiles share."""

    width: int
    height: int

    def count_tiles(self, marked: int) -> int:
        """Return the most tiles that the grid may have, if the user has marked this many agents."""
        across = _count_fitting(self.width, MIN_COLUMNS)
        whole = across * _count_fitting(self.height, MIN_ROWS)
        cropped = across * _count_fitting(self.height, _MIN_CROPPED_ROWS)
        return max(MIN_TILES, whole, min(marked, cropped))

    def count_columns(self, tiles: int) -> int:
        """Arrange the tiles in a square if they are then high enough, and otherwise in more columns."""
        square = math.ceil(math.sqrt(tiles))
        for_whole_tiles = math.ceil(tiles / _count_fitting(self.height, MIN_ROWS))
        return max(1, min(_count_fitting(self.width, MIN_COLUMNS), max(square, for_whole_tiles)))


def _count_fitting(cells: int, cells_in_tile: int) -> int:
    return max(1, min(_MAX_SIDE, cells // (cells_in_tile + _FRAME_CELLS)))
