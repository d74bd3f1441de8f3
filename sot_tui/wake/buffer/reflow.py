"""Wraps lines anew for another width.

A *line* is what a program printed up to a line break. It takes several *rows* if the terminal wrapped it. Spaces at the
end of a line never get a row of their own, even if they have a background colour.
"""

from collections.abc import Iterator

from sot_tui.wake.buffer.screen_rows import GridRow
from sot_tui.wake.cells import BLANK, Cell


def measure_text(cells: list[Cell]) -> int:
    """Return the number of cells without the spaces at the end."""
    length = len(cells)
    while length and cells[length - 1].data == " ":
        length -= 1
    return length


def group_rows_by_line(rows: list[GridRow]) -> Iterator[range]:
    """Yield the indexes of each line's rows."""
    start = 0
    for stop, row in enumerate(rows, 1):
        if not row.joined or stop == len(rows):
            yield range(start, stop)
            start = stop


def join_rows(rows: list[GridRow]) -> list[Cell]:
    """Return the cells of one line, without the gaps that wide characters left at the right edge."""
    cells: list[Cell] = []
    for row in rows:
        if row.joined:
            length = max(row.joined, measure_text(row.cells))  # the gap may have been written to since
            cells += row.cells[:length]
            cells += [BLANK] * (length - len(row.cells))  # the scrollback stores no trailing spaces
        else:
            cells += row.cells
    return cells


def rewrap_line(rows: list[GridRow], columns: int, min_length: int = 0) -> list[GridRow]:
    """Return the rows of one line at another width, unpadded. Its first `min_length` cells are kept even if blank."""
    cells = join_rows(rows)
    is_unfinished = rows[-1].joined > 0
    length = len(cells) if is_unfinished else max(measure_text(cells), min_length)
    rewrapped = []
    start = 0
    while True:
        stop = start + columns
        if stop < length and not cells[stop].data:
            # A wide character moves to the next row whole, unless no row is wide enough for it.
            stop += -1 if columns > 1 else 1
        row = GridRow(cells[start:stop])
        rewrapped.append(row)
        if stop < length or is_unfinished:
            row.wrapped = True
            row.joined = len(row.cells)
        if stop >= length:
            return rewrapped
        start = stop


def rewrap_screen(rows: list[GridRow], columns: int, x: int, y: int) -> tuple[list[GridRow], int, int]:
    """Return a screen's rows at another width, and the new column and row of the cursor, which keeps its character."""
    rewrapped: list[GridRow] = []
    new_x = new_y = 0
    for indexes in group_rows_by_line(rows):
        line = rows[indexes.start : indexes.stop]
        if y not in indexes:
            rewrapped += rewrap_line(line, columns)
            continue
        new_x = len(join_rows(rows[indexes.start : y])) + x
        new_y = len(rewrapped)
        rewrapped += rewrap_line(line, columns, min_length=new_x)
        while new_y < len(rewrapped) - 1 and new_x >= rewrapped[new_y].joined:
            new_x -= rewrapped[new_y].joined
            new_y += 1
    return rewrapped, min(new_x, columns), new_y
