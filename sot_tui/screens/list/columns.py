"""Pure functions that divide a list row's width between an agent's heading, summary and location.

Nothing is truncated while there is room. When space is short, the location is dropped first, and then the summary and
the title are shortened.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.labels import SEPARATOR
from sot_tui.screens import show

if TYPE_CHECKING:
    from sot_tui.fleet.labels import AgentLabel

_NAME_CELLS = 13
_ROOMY_FROM = 58
_MIN_TITLE_CELLS = 5
_MIN_HEADING_CELLS, _MIN_SUMMARY_CELLS = 18, 24
"""The widths that heading and summary keep before the kind of agent is dropped."""


class AgentNameAndTitle(NamedTuple):
    """An agent's sanitised name and title."""

    name: str
    title: str

    @property
    def width(self) -> int:
        """The untruncated width in cells."""
        return show.cell_width(self.name) + (len(SEPARATOR) + show.cell_width(self.title) if self.title else 0)

    def fit_to_width(self, cells: int) -> tuple[str, str]:
        """Return the name and the title, padded or shortened to `cells` in total.

        The title is "" if too little would fit.
        """
        rest = cells - show.cell_width(self.name)
        if not self.title or (self.width > cells and rest < len(SEPARATOR) + _MIN_TITLE_CELLS):
            return _shorten_name_keeping_machine_suffix(self.name, cells), ""
        return self.name, show.fit_to_width(SEPARATOR + self.title, rest)


def _shorten_name_keeping_machine_suffix(name: str, cells: int) -> str:
    """Shorten a name such as `shop/limits@atlas`, keeping the `@machine` part unless it would take most of the room."""
    project, at, machine = name.rpartition("@")
    room = cells - show.cell_width(at + machine)
    if show.cell_width(name) <= cells or not project or room < cells // 3:
        return show.fit_to_width(name, cells)
    return show.fit_to_width(project, room) + at + machine


class EntryRowCounts(NamedTuple):
    """The number of rows that a list entry needs for its heading, and for its summary below that."""

    heading: int
    words: int


def split_heading_over_two_rows(
    heading: AgentNameAndTitle, room: int, *, keep_whole: bool
) -> tuple[AgentNameAndTitle, str]:
    """Split an agent's name and title over two rows of the list.

    Return the heading for the first row, and the part of the title that goes on the second.
    """
    if keep_whole and show.cell_width(heading.title) <= room:
        return heading._replace(title=""), heading.title
    start, rest = wrap_into_rows(heading.title, room - show.cell_width(heading.name) - len(SEPARATOR), 2)
    return heading._replace(title=start), rest


def format_location_for_heading_row(label: AgentLabel, heading: AgentNameAndTitle, room: int, *, narrow: bool) -> str:
    """Return the agent's kind and location, padded to follow its name on the first row of a multi-row entry."""
    free = room - heading.width
    forms = ((label.kind_and_location, 0 if narrow else free), (label.short_kind_and_location, free))
    return _first_text_that_fits(
        *forms, (label.kind if narrow else label.short_kind_and_location, room - _MIN_HEADING_CELLS)
    )


def format_location_for_summary_row(label: AgentLabel, summary: str, room: int, *, briefly: bool, asks: bool) -> str:
    """Return the agent's kind and location to show beside its summary on one row, or "" if they do not fit.

    They may take space from a long summary, unless the summary is a question (`asks`).
    """
    cells = show.cell_width(summary) + 1
    reserved = cells if asks else min(cells, _MIN_SUMMARY_CELLS)
    return _first_text_that_fits(
        (label.kind_and_location, 0 if briefly else room - cells), (label.short_kind_and_location, room - reserved)
    )


def _first_text_that_fits(*forms: tuple[str, int]) -> str:
    texts = ((f"  {show.sanitize(form)}", cells) for form, cells in forms if form)
    return next((text for text, cells in texts if show.cell_width(text) <= cells), "")


def compute_shared_heading_width(longest: int, width: int, *, titled: bool) -> int:
    """Return the heading width shared by single-row entries, so that their summaries line up."""
    share = width * 2 // 5 if width > _ROOMY_FROM else width * 5 // 9 if titled else width // 3
    return max(_NAME_CELLS, min(longest + 1, share))


def choose_heading_width(heading: AgentNameAndTitle, summary: str, column: int, room: int, *, narrow: bool) -> int:
    """Return the width in cells for an agent's heading in a list row.

    This is normally `column`, the width shared by all rows. It grows if a long heading fits beside a short summary, and
    shrinks if a long summary fits beside a short heading.
    """
    free = room - show.cell_width(summary) - 2
    if heading.width >= column:
        return max(column, min(heading.width + 1, free))
    if narrow and free < heading.width:  # the summary is truncated either way, so short names keep their own column
        return max(heading.width + 1, _NAME_CELLS)
    return max(heading.width + 1, min(column, free + 1))


def wrap_into_rows(text: str, cells: int, rows: int) -> list[str]:
    """Wrap text into exactly `rows` rows. The last row holds all the rest, untruncated."""
    lines = []
    for _ in range(rows - 1):
        lines.append(next(show.wrap_text(text, cells)))
        text = text[len(lines[-1]) :].lstrip()
    return [*lines, text]
