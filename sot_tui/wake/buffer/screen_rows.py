"""The rows of an emulated screen, in three forms: mutable cells, a frozen copy, and a history entry.

A wide character takes two cells, and no row is ever left with half of one. A line of log output is stored as raw text
until its cells are needed, since most lines scroll through the screen and history unseen.
"""

from sot_tui.wake.attributes import SGR_PATTERN, apply_sgr_to_style
from sot_tui.wake.cells import BLANK, PLAIN, Cell, CellAttributes, CellPalette

HistoryEntry = tuple[int, tuple[Cell, ...] | str, int, CellAttributes]
"""A history entry: the palette's cell count at the time, cells or raw text, `joined`, and initial attributes."""


class GridRow:
    """One row of the emulated screen: its cells, and a cached immutable copy that is dropped when they change."""

    __slots__ = ("cells", "frozen", "joined", "wrapped")

    def __init__(self, cells: list[Cell]) -> None:
        self.cells = cells
        self.frozen: tuple[Cell, ...] | None = None
        self.wrapped = False
        """Whether its text wraps onto the next row."""
        self.joined = 0
        """How many of its cells belong to a line that continues on the next row. 0 if readers should not join them."""

    def copy(self) -> GridRow:
        row = GridRow(self.cells.copy())
        row.wrapped = self.wrapped
        row.joined = self.joined
        return row

    def clear_wrap_flag(self) -> None:
        """Mark the row as not wrapping onto the next one."""
        self.wrapped = False
        self.joined = 0


class LazyGridRow(GridRow):
    """A screen row that is stored as raw text until its cells are first accessed."""

    __slots__ = ("_columns", "_palette", "attributes", "line")

    def __init__(self, line: str, attributes: CellAttributes, palette: CellPalette, columns: int) -> None:
        self.line: str | None = line
        """None once the cells have been created."""
        self.attributes = attributes
        self._palette = palette
        self._columns = columns
        self.frozen = None
        self.wrapped = False
        self.joined = 0

    def __getattr__(self, name: str) -> list[Cell]:
        """Create `cells` on first access. It is the only slot that may be unset."""
        if name != "cells" or self.line is None:
            raise AttributeError(name)
        cells = line_to_cells(self.line, self.attributes, self._palette)
        self.cells = cells + [BLANK] * (self._columns - len(cells))
        self.line = None
        return self.cells


def line_to_cells(line: tuple[Cell, ...] | str, attributes: CellAttributes, palette: CellPalette) -> list[Cell]:
    """Return the cells of a stored line, rendering it first if it is raw single-width text with SGR sequences."""
    if not isinstance(line, str):
        return list(line)
    style = palette.get_style(attributes)
    cells: list[Cell] = []
    for index, piece in enumerate(SGR_PATTERN.split(line)):
        if index % 2:
            style = apply_sgr_to_style(palette, style, piece)
        else:
            cells += map(style.__getitem__, piece)
    return cells


def erase_split_wide_char(cells: list[Cell], x: int) -> None:
    """Erase a wide character that would be split by an edit starting or ending at column `x`."""
    if 0 < x < len(cells) and not cells[x].data:
        cells[x - 1] = cells[x] = BLANK


def snapshot_row(row: GridRow, earlier: tuple[tuple[Cell, ...], ...], y: int) -> tuple[Cell, ...]:
    """Return a screen row's cells as a tuple, and cache it on the row.

    If row `y` of the previous snapshot `earlier` has the same cells, its tuple is reused.
    """
    frozen = tuple(row.cells)
    if y < len(earlier) and frozen == earlier[y]:
        frozen = earlier[y]
    row.frozen = frozen
    return frozen


def resize_row(row: GridRow, columns: int) -> None:
    """Truncate or pad a row to `columns` cells."""
    cells = row.cells
    if len(cells) != columns:
        erase_split_wide_char(cells, columns)
        del cells[columns:]
        cells += [BLANK] * (columns - len(cells))
        row.frozen = None
    if row.joined > columns:
        row.joined = 0  # the text up to the old edge was truncated


def row_to_history_entry(row: GridRow, cells_created: int) -> HistoryEntry:
    """Convert a screen row to its compact scrollback form: raw text, or cells without most trailing spaces."""
    if isinstance(row, LazyGridRow) and row.line is not None:
        return cells_created, row.line, row.joined, row.attributes
    cells = row.cells
    length = len(cells)
    # Halving drops most trailing blanks with a few comparisons.
    step = length // 2
    while step > 2:
        if cells[length - step : length] == [BLANK] * step:
            length -= step
        step //= 2
    return cells_created, tuple(cells[:length]), row.joined, PLAIN


def fits_in_row(entry: HistoryEntry, columns: int) -> bool:
    """Return whether a history entry ends its line, and is at most `columns` wide."""
    _, line, joined, _ = entry
    length = len(SGR_PATTERN.sub("", line)) if isinstance(line, str) else len(line)
    return not joined and length <= columns


def history_entry_to_row(entry: HistoryEntry, palette: CellPalette) -> GridRow:
    """Convert a line stored in the scrollback back to a screen row."""
    _, line, joined, attributes = entry
    row = GridRow(line_to_cells(line, attributes, palette))
    row.wrapped = joined > 0
    row.joined = joined
    return row
