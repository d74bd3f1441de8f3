"""Keeps every row of the agent list with its entry, while the mouse pointer is over the list.

An entry that is gone leaves a gap. A new one goes to the end, below the heading of its section, or is counted in the
last row. Only the texts of headings and of counts change.
"""

from collections.abc import Mapping, Sequence

from sot_tui.screens.list.arranging import EMPTY, AgentListRow, AgentListRowArranger, ListRowKind, name_section


class HeldRows:
    """The rows as they were when the pointer came, and those that have been added below them since."""

    def __init__(self, rows: Sequence[AgentListRow], arranger: AgentListRowArranger) -> None:
        self._arranger = arranger
        self._rows = list(rows)
        if self._rows and self._rows[-1].kind is ListRowKind.FOLD:
            self._rows.pop()  # the count at the end is rebuilt each time, from all the entries that have no row

    def follow_changed_keys(self, new_keys: Mapping[str, str]) -> None:
        """Keep the rows of the entries whose keys have changed. `new_keys` maps old keys to new ones."""
        self._rows = [
            row.replace(key=new_keys.get(row.key, row.key), hidden=tuple(new_keys.get(key, key) for key in row.hidden))
            for row in self._rows
        ]

    def arrange_rows(self, entries: Sequence[AgentListRow], height: int) -> list[AgentListRow]:
        """Return at most `height` rows. Each of `entries` has the section in which it belongs now."""
        by_key = {entry.key: entry for entry in entries}
        self._append(self._list_entries_outside(self._rows, entries), height)
        # A list that has shrunk gives its last row to the count.
        shown = self._rows if len(self._rows) <= height else self._rows[: max(0, height - 1)]
        rows = [self._update_row(row, at, by_key) for at, row in enumerate(shown)]
        below = self._list_entries_outside(shown, entries)
        if not below:
            return rows
        count = self._arranger.count_hidden_entries(below, "↓", shown)
        if len(rows) < height:
            return [*rows, count]
        # No row is free, so the last heading takes the count.
        for at, row in reversed(list(enumerate(rows))):
            if row.kind is ListRowKind.HEADING:
                rows[at] = row.replace(text=f"{row.text} · {count.text}", hides_need=count.hides_need)
                break
        return rows

    @staticmethod
    def _list_entries_outside(rows: Sequence[AgentListRow], entries: Sequence[AgentListRow]) -> list[AgentListRow]:
        placed = {key for row in rows for key in (row.key, *row.hidden)}
        return [entry for entry in entries if entry.key not in placed]

    def _append(self, entries: Sequence[AgentListRow], height: int) -> None:
        for entry in entries:
            is_same_section = bool(self._rows) and self._rows[-1].section is entry.section
            heading = AgentListRow(ListRowKind.HEADING, entry.section, text=name_section(entry.section))
            headings = [] if is_same_section else [heading]
            rows_for_count = 0 if entry is entries[-1] else 1
            rows = min(entry.rows, height - len(self._rows) - len(headings) - rows_for_count)
            if rows < 1:
                return
            self._rows += [*headings, *(entry.replace(rows=rows, part=part) for part in range(rows))]

    def _update_row(self, row: AgentListRow, at: int, entries: Mapping[str, AgentListRow]) -> AgentListRow:
        if row.kind is ListRowKind.HEADING:
            keys = [key for key in self._list_keys_below_heading(at) if key in entries]
            return row.replace(text=self._arranger.format_heading(row.section, keys), hides_need=False)
        if row.kind is ListRowKind.FOLD:
            hidden = [entries[key] for key in row.hidden if key in entries]
            arrow = row.text[-1]
            return self._arranger.count_hidden_entries(hidden, arrow, self._rows) if hidden else EMPTY
        return row if row.key in entries else EMPTY

    def _list_keys_below_heading(self, at: int) -> list[str]:
        keys: list[str] = []
        for row in self._rows[at + 1 :]:
            if row.section is not self._rows[at].section:
                break
            keys += row.hidden or (row.key,)
        return keys
