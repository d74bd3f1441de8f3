"""Fits an agent's list entry into screen rows. The functions are pure, so an unchanged row is laid out only once.

The title gets the width: states are shortened and line counts dropped before it is cut.
"""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.list import layout, wording
from sot_tui.screens.widgets.lines import StyledTextSpan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.screens.list.entry_text import EntryText
    from sot_tui.screens.list.headings import Heading

MARGIN_CELLS = 4
"""The cursor, the state's symbol, the mark, and the gap before the pane."""
_AMPLE_TITLE_CELLS, _MIN_SUMMARY_CELLS = 40, 12
_AT_REST = frozenset({State.IDLE, State.DONE})
_CACHED_ROWS = 256
"""More than any screen has."""


class EntryAppearance(NamedTuple):
    """Everything that determines how an agent is drawn in the list."""

    line: AgentListEntry
    text: EntryText
    heading: Heading
    has_cursor: bool
    is_marked: bool
    list_width: int
    longest_heading: int


def _measure(pieces: Sequence[StyledTextSpan]) -> int:
    return sum(show.cell_width(piece.text) for piece in pieces)


def _title_style(line: AgentListEntry) -> str:
    return "dim" if line.sort_key[0] is AgentListSection.QUIET else ""


def _summary_style(line: AgentListEntry) -> str:
    return "" if line.why else _title_style(line) or "second"


@lru_cache(_CACHED_ROWS)
def count_rows_needed_for_entry(line: AgentListEntry, text: EntryText, heading: Heading, list_width: int) -> int:
    """Return an entry's height. Only a need's summary decides that, because other summaries change too often."""
    room = list_width - MARGIN_CELLS
    if not text.summary or not (line.why or line.label.title):
        return 1
    if not line.why:
        return 2
    is_short = heading.width + 2 + show.cell_width(text.summary) + _measure(text.states[0] + text.age) <= room
    if is_short and not line.label.title and list_width >= layout.BELOW_FROM:
        return 1
    return 1 + min(len(list(show.wrap_text(text.summary, room - _measure(text.diff_stat)))), layout.MAX_SUMMARY_ROWS)


@lru_cache(_CACHED_ROWS)
def render_entry_row(entry: EntryAppearance, slot: layout.AgentListRow) -> tuple[StyledTextSpan, ...]:
    """Render one screen row of an agent's list entry.

    The row is always exactly one cell narrower than the list, whatever untrusted text it contains.
    """
    line, text, room = entry.line, entry.text, entry.list_width - MARGIN_CELLS
    bar = StyledTextSpan("▌" if entry.has_cursor else " ", "bar")
    if slot.part:
        room -= _measure(text.diff_stat)
        summary = _wrap_into_rows(text.summary, room, slot.rows - 1)[slot.part - 1]
        last = text.diff_stat if slot.part == slot.rows - 1 else [StyledTextSpan(" " * _measure(text.diff_stat))]
        return bar, StyledTextSpan(f"  {show.fit_to_width(summary, room)}", _summary_style(line)), *last
    is_single = slot.kind is layout.ListRowKind.LINE
    summary = text.summary * is_single
    reserved = _count_cells_kept_for_summary(entry, room) if summary else 0
    tail = _choose_tail(entry, room - reserved, text.diff_stat if is_single else ())
    room -= _measure(tail)
    cells = _choose_heading_width(entry, room, reserved) if summary else room
    is_legible = room - cells > min(show.cell_width(summary), _MIN_SUMMARY_CELLS // 2)
    rest = StyledTextSpan(show.fit_to_width(f" {summary * is_legible}", room - cells), _summary_style(line))
    marked = StyledTextSpan("+" if entry.is_marked else " ", "count")
    symbol = StyledTextSpan(*wording.get_state_symbol_and_colour(line))
    return bar, symbol, marked, *_render_heading(entry, cells), rest, *tail


def _count_cells_kept_for_summary(entry: EntryAppearance, room: int) -> int:
    """Return how much of a single row its summary may take from a long title. An old answer takes nothing."""
    line = entry.line
    if line.state in _AT_REST and not line.agent.planned:
        return 0
    wanted = min(show.cell_width(entry.text.summary) + 2, max(_MIN_SUMMARY_CELLS, room // (2 if line.why else 4)))
    return max(0, min(wanted, room - entry.heading.least_width))


def _choose_tail(entry: EntryAppearance, room: int, counts: Sequence[StyledTextSpan]) -> Sequence[StyledTextSpan]:
    """Return the fullest form of the state, line counts and age that leaves the title its room."""
    (long, short, sign), text = entry.text.states, entry.text
    ample = max(entry.heading.least_width, min(entry.longest_heading, _AMPLE_TITLE_CELLS))
    age = text.age if text.is_age_notable else ()
    forms = (
        ((*long, *counts, *text.age), ample if entry.list_width >= layout.BELOW_FROM else room + 1),
        ((*short, *counts, *age), ample),
        ((*short, *age), entry.heading.least_width),
        (short, entry.heading.least_width),
    )
    return next(
        (tail for tail, needed in forms if _measure(tail) + needed <= room), sign if room > 2 * _measure(sign) else ()
    )


def _choose_heading_width(entry: EntryAppearance, room: int, reserved: int) -> int:
    """Return the heading's width in a single row. Summaries line up, unless one of the two then has to be cut."""
    column = min(entry.longest_heading + 1, room - 1 - show.cell_width(entry.text.summary), room * 3 // 5)
    return min(room - reserved, max(entry.heading.width + 1, column))


def _render_heading(entry: EntryAppearance, cells: int) -> list[StyledTextSpan]:
    line, heading = entry.line, entry.heading
    spare = max(cells // 2, cells - show.cell_width("".join(heading.parts)))
    prefix, suffix = (show.fit_to_width(text, min(show.cell_width(text), spare)) for text in heading[1:3])
    cells -= show.cell_width(prefix)
    title = heading.fit_title(cells - show.cell_width(suffix))
    style = ("blocked" if line.state is State.BLOCKED else "strong") if line.why else _title_style(line)
    suffix = show.fit_to_width(suffix, cells - show.cell_width(title))
    return [StyledTextSpan(prefix, "dim"), StyledTextSpan(title, style), StyledTextSpan(suffix, "dim")]


def _wrap_into_rows(text: str, cells: int, rows: int) -> list[str]:
    """Wrap text into exactly `rows` rows. The last row holds all the rest, untruncated."""
    lines = []
    for _ in range(rows - 1):
        lines.append(next(show.wrap_text(text, cells)))
        text = text[len(lines[-1]) :].lstrip()
    return [*lines, text]
