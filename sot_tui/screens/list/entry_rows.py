"""Fits an agent's list entry into screen rows. The functions are pure, so an unchanged row is laid out only once.

A finished task's state, size and age stand in columns. On other lines the title gets the width: states are shortened
and line counts dropped before it is cut.
"""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.overview import AgentListEntry, AgentListSection
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.changes.status_text import format_pull_request_number
from sot_tui.screens.list import layout, wording
from sot_tui.screens.widgets.lines import StyledTextSpan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.screens.list.entry_text import EntryText
    from sot_tui.screens.list.headings import Heading

MARGIN_CELLS = 4
"""The cursor, the state's symbol, the mark, and the gap before the pane."""
_AMPLE_TITLE_CELLS = 40
_MIN_SUMMARY_CELLS = 12
_AT_REST = frozenset({State.IDLE, State.DONE})
_STATE_CELLS = 14
_AGE_CELLS = 4
_STATE_COLUMN_FROM = 48
_SIZE_COLUMN_FROM = 58
_AGE_COLUMN_FROM = 62
"""The widths of the list from which it has these columns. Each leaves 30 cells for a title."""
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
    return "dim" if line.sort_key.section is AgentListSection.QUIET else ""


def _summary_style(line: AgentListEntry) -> str:
    if line.why:
        return ""
    return _title_style(line) or "second"


@lru_cache(_CACHED_ROWS)
def count_rows_needed_for_entry(line: AgentListEntry, text: EntryText, heading: Heading, list_width: int) -> int:
    """Return an entry's height.

    It depends on the summary's length only if the agent needs the user, because other summaries change too often.
    """
    room = list_width - MARGIN_CELLS
    if not text.summary or not (line.why or line.label.title):
        return 1
    if not line.why:
        return 2
    if line.has_result and line.sort_key.section is not AgentListSection.NEEDS:
        return 2 if line.label.title else 1  # as it will be once it is seen
    is_short = heading.width + 2 + show.cell_width(text.summary) + _measure(text.states[0] + text.age) <= room
    if is_short and not line.label.title and list_width >= layout.BELOW_FROM:
        return 1
    return 1 + min(len(list(show.wrap_text(text.summary, room - _measure(text.diff_stat)))), layout.MAX_SUMMARY_ROWS)


@lru_cache(_CACHED_ROWS)
def render_entry_row(entry: EntryAppearance, slot: layout.AgentListRow) -> tuple[StyledTextSpan, ...]:
    """Render one screen row of an agent's list entry.

    The row is always exactly one cell narrower than the list, whatever untrusted text it contains.
    """
    line = entry.line
    text = entry.text
    room = entry.list_width - MARGIN_CELLS
    bar = StyledTextSpan("▌" if entry.has_cursor else " ", "bar")
    # A later row of the entry: it holds a part of the summary and, if it is the last, the line counts.
    if slot.part:
        counts = () if line.has_result and entry.list_width >= _SIZE_COLUMN_FROM else text.diff_stat
        room -= _measure(counts)
        summary = _wrap_into_rows(text.summary, room, slot.rows - 1)[slot.part - 1]
        last = counts if slot.part == slot.rows - 1 else [StyledTextSpan(" " * _measure(counts))]
        return bar, StyledTextSpan(f"  {show.fit_to_width(summary, room)}", _summary_style(line)), *last
    # The first row: symbols, the heading, the summary if the entry has only this row, and the "tail" at the right end,
    # which holds the states, line counts and age.
    is_single = slot.kind is layout.ListRowKind.LINE
    summary = text.summary if is_single else ""
    reserved = _count_cells_kept_for_summary(entry, room) if summary else 0
    counts = text.diff_stat if is_single else ()
    tail = _format_columns(entry, room, counts) if line.has_result else _choose_tail(entry, room - reserved, counts)
    room -= _measure(tail)
    cells = _choose_heading_width(entry, room, reserved) if summary else room
    is_legible = room - cells > min(show.cell_width(summary), _MIN_SUMMARY_CELLS // 2)
    rest = StyledTextSpan(show.fit_to_width(f" {summary}" if is_legible else " ", room - cells), _summary_style(line))
    marked = StyledTextSpan("+" if entry.is_marked else " ", "count")
    symbol = StyledTextSpan(*wording.get_state_symbol_and_colour(line))
    return bar, symbol, marked, *_render_heading(entry, cells), rest, *tail


def _count_cells_kept_for_summary(entry: EntryAppearance, room: int) -> int:
    """Return how much of a single row its summary may take from a long title. An old answer takes nothing."""
    line = entry.line
    if line.has_result or (line.state in _AT_REST and not line.agent.planned):
        return 0
    share = room // 2 if line.why else room // 4
    wanted = min(show.cell_width(entry.text.summary) + 2, max(_MIN_SUMMARY_CELLS, share))
    return max(0, min(wanted, room - entry.heading.least_width))


def _format_columns(entry: EntryAppearance, room: int, counts: Sequence[StyledTextSpan]) -> Sequence[StyledTextSpan]:
    """Return a finished task's state, size and age. A state that is too long for its column takes from the title."""
    text = entry.text
    width = entry.list_width
    state = list(text.states[1])
    if width >= _SIZE_COLUMN_FROM:
        state += format_pull_request_number(entry.line)
    elif not state:
        return _choose_tail(entry, room, counts)
    columns = state
    if state and width >= _STATE_COLUMN_FROM:
        columns.append(StyledTextSpan(" " * (_STATE_CELLS - _measure(state))))
    if width >= _SIZE_COLUMN_FROM:
        columns += text.size
    if width >= _AGE_COLUMN_FROM:
        columns += text.age or [StyledTextSpan(" " * _AGE_CELLS)]
    # Where not even the state fits, its last words go. The most important come first.
    while columns and _measure(columns) > room - _MIN_SUMMARY_CELLS:
        columns.pop()
    return columns or text.states[2]


def _choose_tail(entry: EntryAppearance, room: int, counts: Sequence[StyledTextSpan]) -> Sequence[StyledTextSpan]:
    """Return the fullest form of the state, line counts and age that leaves the title its room."""
    long, short, sign = entry.text.states
    text = entry.text
    ample = max(entry.heading.least_width, min(entry.longest_heading, _AMPLE_TITLE_CELLS))
    age = text.age if text.is_age_notable else ()
    # Each form comes with the cells that it must leave for the title. A narrow list never uses the long form.
    forms = (
        ((*long, *counts, *text.age), ample if entry.list_width >= layout.BELOW_FROM else room + 1),
        ((*short, *counts, *age), ample),
        ((*short, *age), entry.heading.least_width),
        (short, entry.heading.least_width),
    )
    for tail, needed in forms:
        if _measure(tail) + needed <= room:
            return tail
    return sign if room > 2 * _measure(sign) else ()


def _choose_heading_width(entry: EntryAppearance, room: int, reserved: int) -> int:
    """Return the heading's width in a single row. Summaries line up, unless one of the two then has to be cut."""
    column = min(entry.longest_heading + 1, room - 1 - show.cell_width(entry.text.summary), room * 3 // 5)
    return min(room - reserved, max(entry.heading.width + 1, column))


def _render_heading(entry: EntryAppearance, cells: int) -> list[StyledTextSpan]:
    line = entry.line
    heading = entry.heading
    spare = max(cells // 2, cells - show.cell_width("".join(heading.parts)))
    prefix = show.fit_to_width(heading.prefix, min(show.cell_width(heading.prefix), spare))
    suffix = show.fit_to_width(heading.suffix, min(show.cell_width(heading.suffix), spare))
    cells -= show.cell_width(prefix)
    title = heading.fit_title(cells - show.cell_width(suffix))
    if not line.why:
        style = _title_style(line)
    elif line.state is State.BLOCKED:
        style = "blocked"
    else:
        style = "strong"
    suffix = show.fit_to_width(suffix, cells - show.cell_width(title))
    return [StyledTextSpan(prefix, "dim"), StyledTextSpan(title, style), StyledTextSpan(suffix, "dim")]


def _wrap_into_rows(text: str, cells: int, rows: int) -> list[str]:
    """Wrap text into exactly `rows` rows. The last row holds all the rest, untruncated."""
    lines = []
    for _ in range(rows - 1):
        lines.append(next(show.wrap_text(text, cells)))
        text = text[len(lines[-1]) :].lstrip()
    return [*lines, text]
