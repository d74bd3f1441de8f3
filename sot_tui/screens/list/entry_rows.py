"""Fits an agent's list entry into screen rows. The functions are pure, so an unchanged row is laid out only once."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.overview import AgentListSection
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.list import columns, layout, wording
from sot_tui.screens.list.columns import AgentNameAndTitle, EntryRowCounts
from sot_tui.screens.list.layout import AgentListRow, ListRowKind
from sot_tui.screens.widgets.lines import StyledTextSpan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.list.entry_text import EntryText

_FULL_LOCATION_FROM = 100
"""From this width on, a single-row entry shows its location in full."""
_MIN_SUMMARY_CELLS = 10
_AT_REST = frozenset({State.IDLE, State.ENDED})
_CACHED_ROWS = 256
"""More than any screen has."""


class EntryAppearance(NamedTuple):
    """Everything that determines how an agent is drawn in the list."""

    line: AgentListEntry
    text: EntryText
    name: str
    """The name to show, which is shortened for a worktree below its repository."""
    wanted_height: EntryRowCounts | None
    has_cursor: bool
    is_marked: bool
    list_width: int
    heading_column: int
    """The heading width that single-row entries share."""


def _sum_span_widths(pieces: Sequence[StyledTextSpan]) -> int:
    return sum(len(piece.text) for piece in pieces)


def _title_style(line: AgentListEntry) -> str:
    return "dim" if line.sort_key[0] is AgentListSection.QUIET else ""


def _summary_style(line: AgentListEntry) -> str:
    return "" if line.why else _title_style(line) or "second"


def _build_heading_spans(line: AgentListEntry, heading: AgentNameAndTitle, cells: int) -> list[StyledTextSpan]:
    name, title = heading.fit_to_width(cells)
    name_style = ("blocked" if line.state is State.BLOCKED else "strong") if line.why else _title_style(line)
    return [StyledTextSpan(name, name_style), StyledTextSpan(title, _title_style(line))]


@lru_cache(_CACHED_ROWS)
def count_rows_needed_for_entry(line: AgentListEntry, text: EntryText, list_width: int) -> EntryRowCounts | None:
    """Return how many rows an entry's heading and summary need, or None if it fits in one row.

    Only an agent that needs the user gets extra rows for its summary, because other summaries change too often.
    """
    label, room = line.label, list_width - 4
    summary, first_room = text.summary if line.why else "", room - _sum_span_widths(text.tail)
    if not label.title and show.cell_width(f"{label.name}  {summary}") <= first_room:
        return None
    is_wide = list_width >= layout.BELOW_FROM
    wraps = (
        is_wide
        and bool(label.title)
        and show.cell_width(f"{label.name_and_title}  {label.kind_and_location}") > first_room
    )
    if line.mark.name:  # the user chose this name, so it gets a row of its own rather than be cut
        pin, place = " *" * line.mark.pinned, label.kind_and_location if is_wide else label.kind
        wraps = show.cell_width(f"{label.name_and_title}{pin}  {place}".rstrip()) > first_room
    word_rows = len(list(show.wrap_text(summary, room - _sum_span_widths(text.diff_stat)))) if summary else 1
    return EntryRowCounts(1 + wraps, min(word_rows, layout.MAX_SUMMARY_ROWS))


@lru_cache(_CACHED_ROWS)
def render_entry_row(entry: EntryAppearance, slot: AgentListRow) -> tuple[StyledTextSpan, ...]:
    """Render one screen row of an agent's list entry.

    The row is always exactly one cell narrower than the list, whatever untrusted text it contains.
    """
    line, text, wanted, width = entry.line, entry.text, entry.wanted_height, entry.list_width - 1
    bar = StyledTextSpan("▌" if entry.has_cursor else " ", "bar")
    heading_rows = wanted.heading if wanted and sum(wanted) == slot.rows else 1
    if slot.part >= heading_rows:
        room = width - 3 - _sum_span_widths(text.diff_stat)
        summary = columns.wrap_into_rows(text.summary, room, slot.rows - heading_rows)[slot.part - heading_rows]
        last = (
            text.diff_stat if slot.part == slot.rows - 1 else [StyledTextSpan(" " * _sum_span_widths(text.diff_stat))]
        )
        return bar, StyledTextSpan(f"  {show.fit_to_width(summary, room)}", _summary_style(line)), *last
    name, title, pin = show.sanitize(entry.name), show.sanitize(line.label.title), " *" * line.mark.pinned
    heading = AgentNameAndTitle(name, title + pin) if title else AgentNameAndTitle(name + pin, "")
    tail, narrow = list(text.tail), entry.list_width < layout.BELOW_FROM
    tail[-1:-1] = text.diff_stat if slot.kind is ListRowKind.LINE and not narrow else []
    room = width - 3 - _sum_span_widths(tail)
    if slot.kind is ListRowKind.LINE:
        middle = _render_single_row(entry, heading, room)
    elif heading_rows > 1 and not slot.part:
        first = columns.split_heading_over_two_rows(heading, room, keep_whole=bool(line.mark.name))[0]
        middle = _build_heading_spans(line, first, room)
    elif heading_rows > 1:
        rest = columns.split_heading_over_two_rows(heading, room, keep_whole=bool(line.mark.name))[1]
        location = columns.format_location_for_heading_row(
            line.label, AgentNameAndTitle(rest, ""), width - 3, narrow=narrow
        )
        rest = show.fit_to_width(rest, width - 3 - show.cell_width(location))
        return bar, StyledTextSpan(f"  {rest}", _title_style(line)), StyledTextSpan(location, "dim")
    else:
        location = columns.format_location_for_heading_row(line.label, heading, room, narrow=narrow)
        middle = [
            *_build_heading_spans(line, heading, room - show.cell_width(location)),
            StyledTextSpan(location, "dim"),
        ]
    marked = StyledTextSpan("+" if entry.is_marked else " ", "count")
    return bar, StyledTextSpan(*wording.get_state_symbol_and_colour(line)), marked, *middle, *tail


def _render_single_row(entry: EntryAppearance, heading: AgentNameAndTitle, room: int) -> list[StyledTextSpan]:
    """Render an entry's heading, summary and location side by side in `room` cells."""
    line, summary, column, location = entry.line, entry.text.summary, entry.heading_column, ""
    narrow = entry.list_width < layout.BELOW_FROM
    if not narrow:
        briefly, asks = entry.list_width - 1 < _FULL_LOCATION_FROM, line.state is State.BLOCKED
        beside = room - (min(column, heading.width + 1) if asks else column)
        location = columns.format_location_for_summary_row(line.label, summary, beside, briefly=briefly, asks=asks)
        room -= show.cell_width(location)
    elif heading.title and not line.why and line.state in _AT_REST:  # the title is more useful than an old summary
        summary = summary if heading.width + _MIN_SUMMARY_CELLS <= room else ""
        column = max(column, heading.width + 1)
    cells = min(room, columns.choose_heading_width(heading, summary, column, room, narrow=narrow))
    shown = StyledTextSpan(show.fit_to_width(f" {summary}", room - cells), _summary_style(line))
    return [*_build_heading_spans(line, heading, cells), shown, StyledTextSpan(location, "dim")]
