"""Fits an agent's list entry into screen rows: those of a table if the list is wide enough, or else narrow ones."""

from collections.abc import Collection

from sot_tui.screens.list.rows import narrow, table
lazy from sot_tui.screens.list.arranging import AgentListRow
lazy from sot_tui.screens.list.rows.parts import Columns, EntryAppearance
lazy from sot_tui.screens.list.titles import LineTitle
lazy from sot_tui.screens.widgets.lines import StyledTextSpan

_MIN_TABLE_WIDTH = 54
_MIN_TABLE_TITLE_CELLS = 30
"""A table that would cut a title to less than this gives way to the narrow form."""


def choose_columns(titles: Collection[LineTitle], list_width: int, *, has_sizes: bool) -> Columns:
    """Divide the list's width. No summary plays a part, so the columns keep their places while agents work."""
    if list_width >= _MIN_TABLE_WIDTH:
        columns = table.choose_columns(titles, list_width, has_sizes=has_sizes)
        longest = max((title.width for title in titles), default=0)
        if columns.title >= min(longest, _MIN_TABLE_TITLE_CELLS):
            return columns
    return narrow.choose_columns(titles, list_width)


def count_rows_needed_for_entry(entry: EntryAppearance) -> int:
    if entry.columns.is_narrow:
        return narrow.count_rows_needed(entry)
    return table.count_rows_needed(entry)


def render_entry_row(entry: EntryAppearance, slot: AgentListRow) -> tuple[StyledTextSpan, ...]:
    """Render one screen row of an agent's list entry.

    The row is always exactly one cell narrower than the list, whatever untrusted text it contains.
    """
    if entry.columns.is_narrow:
        return narrow.render_rows(entry, slot.rows)[slot.part]
    return table.render_row(entry, slot)
