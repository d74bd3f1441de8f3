"""One row of an emulated screen, and its forms: cells that change, a frozen copy, a row of history.

A wide character takes two cells, and no row is ever left with half of one.
"""

from __future__ import annotations

from sot_tui.wake.cells import BLANK, Cell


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


def from_history(_made: int, cells: tuple[Cell, ...], joined: int) -> Row:
    """Make a row of one that comes back from history."""
    row = Row(list(cells))
    row.wrapped, row.joined = joined > 0, joined
    return row
