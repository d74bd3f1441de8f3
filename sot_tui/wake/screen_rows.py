"""One row of an emulated screen, and its forms: cells that change, a frozen copy, a row of history.

A wide character takes two cells, and no row is ever left with half of one. A line of a log stays the text that it
came as until somebody needs its cells: most scroll through screen and history unseen (decision 0054).
"""

from __future__ import annotations

from sot_tui.wake.attributes import SELECTION, selected
from sot_tui.wake.cells import BLANK, PLAIN, Cell, Look, Palette

Kept = tuple[int, tuple[Cell, ...] | str, int, Look]
"""A row of history: how many cells were made by then, its cells or its line, `Row.joined`, its line's first look."""


class Row:
    """One row: its cells, and their frozen copy where a reader has seen it and nothing has changed since."""

    __slots__ = ("cells", "frozen", "joined", "wrapped")

    def __init__(self, cells: list[Cell]) -> None:
        self.cells = cells
        self.frozen: tuple[Cell, ...] | None = None
        self.wrapped = False
        """Whether its text goes on in the next row."""
        self.joined = 0
        """How many of its cells are of a line that goes on in the next row; 0 where a reader would not say so."""

    def end(self) -> None:
        """Let its text go on in the next row no more."""
        self.wrapped = False
        self.joined = 0


class LogRow(Row):
    """A row whose cells are made of a line when they are first used."""

    __slots__ = ("_columns", "_palette", "line", "look")

    def __init__(self, line: str, look: Look, palette: Palette, columns: int) -> None:
        self.line: str | None = line
        """None once it has cells."""
        self.look, self._palette, self._columns = look, palette, columns
        self.frozen, self.wrapped, self.joined = None, False, 0

    def __getattr__(self, name: str) -> list[Cell]:
        """Fill `cells`, the one slot that may be empty."""
        if name != "cells" or self.line is None:
            raise AttributeError(name)
        cells = cells_of(self.line, self.look, self._palette)
        self.cells, self.line = cells + [BLANK] * (self._columns - len(cells)), None
        return self.cells


def cells_of(line: tuple[Cell, ...] | str, look: Look, palette: Palette) -> list[Cell]:
    """Return the cells of a line, which may still be narrow text and attributes that begin in a look."""
    if not isinstance(line, str):
        return list(line)
    style = palette.style(look)
    cells: list[Cell] = []
    for place, piece in enumerate(SELECTION.split(line)):
        if place % 2:
            style = selected(palette, style, piece)
        else:
            cells += map(style.__getitem__, piece)
    return cells


def part(cells: list[Cell], x: int) -> None:
    """Blank a wide character that stands across the left edge of a column."""
    if 0 < x < len(cells) and not cells[x].data:
        cells[x - 1] = cells[x] = BLANK


def freeze(row: Row, earlier: tuple[tuple[Cell, ...], ...], y: int) -> tuple[Cell, ...]:
    """Freeze a row: as the very object that an earlier reading had in its place, if that is equal."""
    now = tuple(row.cells)
    if y < len(earlier) and now == earlier[y]:
        now = earlier[y]
    row.frozen = now
    return now


def fit(row: Row, columns: int) -> None:
    """Cut a row to a width, or fill it."""
    cells = row.cells
    if len(cells) != columns:
        part(cells, columns)
        del cells[columns:]
        cells += [BLANK] * (columns - len(cells))
        row.frozen = None
    if row.joined > columns:
        row.joined = 0  # what its line went on with at the old edge is lost


def for_history(row: Row, made: int) -> Kept:
    """Return a row as history keeps it: its line, or its cells without most blanks behind its text."""
    if isinstance(row, LogRow) and row.line is not None:
        return made, row.line, row.joined, row.look
    cells = row.cells
    length = len(cells)
    step = length // 2
    while step > 2:
        if cells[length - step : length] == [BLANK] * step:
            length -= step
        step //= 2
    return made, tuple(cells[:length]), row.joined, PLAIN


def from_history(kept: Kept, palette: Palette) -> Row:
    """Make a row of one that comes back from history."""
    _, line, joined, look = kept
    row = Row(cells_of(line, look, palette))
    row.wrapped, row.joined = joined > 0, joined
    return row
