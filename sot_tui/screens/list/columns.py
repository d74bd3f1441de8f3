"""Shares the width of a row among a line's heading, its words, and where it runs. Pure.

Nothing is cut while cells are free. Under pressure the place gives way first, then the ends of the words and the title.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.labels import SEPARATOR
from sot_tui.screens import show

if TYPE_CHECKING:
    from sot_tui.fleet.labels import Label

_NAME_CELLS = 13
_ROOMY_FROM = 58
_LEAST_TITLE_CELLS = 5
_LEAST_HEADING_CELLS, _LEAST_WORDS_CELLS = 18, 24
"""What a heading and the words keep before the kind of agent is left out."""


class Heading(NamedTuple):
    """A name and a title that are fit to be shown."""

    name: str
    title: str

    @property
    def width(self) -> int:
        """Return the cells that it takes uncut."""
        return show.width(self.name) + (len(SEPARATOR) + show.width(self.title) if self.title else 0)

    def fit(self, cells: int) -> tuple[str, str]:
        """Return the name and the rest in exactly so many cells; a title is left out rather than cut to a stub."""
        rest = cells - show.width(self.name)
        if not self.title or (self.width > cells and rest < len(SEPARATOR) + _LEAST_TITLE_CELLS):
            return show.fit(self.name, cells), ""
        return self.name, show.fit(SEPARATOR + self.title, rest)


class Height(NamedTuple):
    """The rows that a line wants for its heading, and for its words below that."""

    heading: int
    words: int


def split_title(heading: Heading, room: int, *, keep_whole: bool) -> tuple[Heading, str]:
    """Return as much of a heading as fits into one row, and the rest of its title, which may be all of it."""
    if keep_whole and show.width(heading.title) <= room:
        return heading._replace(title=""), heading.title
    start, rest = wrapped(heading.title, room - show.width(heading.name) - len(SEPARATOR), 2)
    return heading._replace(title=start), rest


def place_beside_heading(label: Label, heading: Heading, room: int, *, narrow: bool) -> str:
    """Return kind and place for the first of several rows, with the blanks before them."""
    free = room - heading.width
    forms = ((label.runs, 0 if narrow else free), (label.runs_briefly, free))
    return _first_that_fits(*forms, (label.agent if narrow else label.runs_briefly, room - _LEAST_HEADING_CELLS))


def place_beside_words(label: Label, words: str, room: int, *, briefly: bool, asks: bool) -> str:
    """Return kind and place for a line of one row, where `room` is what its heading leaves. They cut no question."""
    cells = show.width(words) + 1
    kept = cells if asks else min(cells, _LEAST_WORDS_CELLS)
    return _first_that_fits((label.runs, 0 if briefly else room - cells), (label.runs_briefly, room - kept))


def _first_that_fits(*forms: tuple[str, int]) -> str:
    texts = ((f"  {show.plain(form)}", cells) for form, cells in forms if form)
    return next((text for text, cells in texts if show.width(text) <= cells), "")


def common_column(longest: int, width: int, *, titled: bool) -> int:
    """Return the cells that the headings of one-row lines share, so that their words start below each other."""
    share = width * 2 // 5 if width > _ROOMY_FROM else width * 5 // 9 if titled else width // 3
    return max(_NAME_CELLS, min(longest + 1, share))


def heading_cells(heading: Heading, words: str, column: int, room: int, *, narrow: bool) -> int:
    """Return a heading's share of a row: the common column, unless one side needs what the other leaves free."""
    free = room - show.width(words) - 2
    if heading.width >= column:
        return max(column, min(heading.width + 1, free))
    if narrow and free < heading.width:  # the words are cut either way, so short names keep a column of their own
        return max(heading.width + 1, _NAME_CELLS)
    return max(heading.width + 1, min(column, free + 1))


def wrapped(words: str, cells: int, rows: int) -> list[str]:
    """Return words in exactly so many rows; the last one holds all the rest, still to be cut."""
    lines = []
    for _ in range(rows - 1):
        lines.append(next(show.folded(words, cells)))
        words = words[len(lines[-1]) :].lstrip()
    return [*lines, words]
