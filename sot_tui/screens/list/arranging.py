"""Assigns the entries of the agent list to screen rows.

If the entries do not fit, the list saves space in this order:
- it drops the second rows of agents at rest, then those of working agents, then those of agents that need the user;
- it collapses the inactive agents, then the working ones.

A collapsed group is one row that counts the hidden entries. Agents that need the user collapse last, and stay on top
while the rest scrolls.

Below, an "entry" is one agent or task, a "row" is one row of the screen, and a "need" is the entry of an agent that
needs the user. An entry is passed in as its first row, and is then expanded to as many rows as it gets.
"""

from __future__ import annotations

from collections import Counter
from enum import Enum, auto
from itertools import groupby
from operator import attrgetter
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.overview import AgentListSection

if TYPE_CHECKING:
    from collections.abc import Sequence

SCROLLED_ROWS = 3
"""The fewest rows in which a list can scroll: an entry, with a count of the hidden ones above and below it."""
_SETTLED = "dealt with"
MAX_SUMMARY_ROWS = 3
"""The maximum number of rows for a need's summary."""


class ListRowKind(Enum):
    """The kind of a row in the agent list."""

    EMPTY = auto()
    HEADING = auto()
    LINE = auto()
    """Any row of an entry."""
    FOLD = auto()
    """A count of hidden entries."""


class AgentListRow(NamedTuple):
    """One screen row of the agent list."""

    kind: ListRowKind
    section: AgentListSection = AgentListSection.QUIET
    key: str = ""
    """The key of the row's entry. For a collapsed group, that of the nearest hidden entry."""
    text: str = ""
    """The words of a heading, or of a count of hidden entries."""
    rows: int = 1
    """The number of rows that the entry wants or, once arranged, has."""
    part: int = 0
    """The index of this row within its entry."""


EMPTY = AgentListRow(ListRowKind.EMPTY)


class _RowLimits(NamedTuple):
    """The most rows that one entry may have, by its section."""

    needs: int
    working: int
    others: int

    def for_section(self, section: AgentListSection) -> int:
        if section is AgentListSection.NEEDS:
            return self.needs
        return self.working if section is AgentListSection.WORKING else self.others


_ROW_LIMITS = (
    _RowLimits(needs=4, working=2, others=2),
    _RowLimits(needs=4, working=2, others=1),
    _RowLimits(needs=4, working=1, others=1),
    _RowLimits(needs=2, working=1, others=1),
    _RowLimits(needs=1, working=1, others=1),
)
"""Each is tighter than the one before, in the order that the module's docstring gives."""


def name_section(section: AgentListSection) -> str:
    return "Needs you" if section is AgentListSection.NEEDS else section.label.capitalize()


def _expand_entries(entries: Sequence[AgentListRow], limits: _RowLimits) -> list[AgentListRow]:
    """Give each entry as many rows as it wants and `limits` allows."""
    rows: list[AgentListRow] = []
    for entry in entries:
        height = min(entry.rows, limits.for_section(entry.section))
        rows += (entry._replace(rows=height, part=part) for part in range(height))
    return rows


class AgentListRowArranger:
    """Assigns list entries to screen rows, and remembers the scroll position of each part of the list."""

    def __init__(self) -> None:
        self._tops = {"needs": 0, "rest": 0}
        self.uncounted = ""
        """The key of the user's own entry, which is not counted as an agent."""
        self.held: frozenset[str] = frozenset()
        """The keys of the entries that stay in their old section while the user marks agents."""
        self.settled: frozenset[str] = frozenset()
        """The keys of the entries that keep their places among the needs, although they no longer need the user."""

    def arrange_rows(self, entries: Sequence[AgentListRow], height: int, selected: str | None) -> list[AgentListRow]:
        """Return the rows of the list to display: at most `height` of them, always including the selected entry."""
        rows = self._add_headings(entries)
        if len(rows) <= height:
            layouts = (_expand_entries(rows, limits) for limits in _ROW_LIMITS)
            return next(expanded for expanded in layouts if len(expanded) <= height)
        rows = [row._replace(rows=1) if row.rows > 1 else row for row in rows]
        needs = [row for row in rows if row.section is AgentListSection.NEEDS]
        rest = rows[len(needs) :]
        # The list must scroll. With the cursor on an agent that needs the user, it scrolls as a whole. Otherwise those
        # agents stay on top and the rest scrolls below them.
        if any(need.key == selected for need in needs):
            self._tops["rest"] = 0
            return self._choose_visible_rows("needs", rows, height, selected)
        self._tops["needs"] = 0
        min_pinned_height = min(1, height - 1)  # one row, unless that would leave none for the selected entry
        pinned = self._choose_visible_rows("needs", needs, max(min_pinned_height, height - SCROLLED_ROWS), None)
        return pinned + self._choose_visible_rows("rest", rest, height - len(pinned), selected)

    def _add_headings(self, entries: Sequence[AgentListRow]) -> list[AgentListRow]:
        """Put a heading above each section. It counts the agents that no longer belong there."""
        rows = []
        for section, group in groupby(entries, attrgetter("section")):
            members = list(group)
            text = name_section(section)
            if self.settled.issuperset(entry.key for entry in members):
                text = _SETTLED.capitalize()
            held = len(self.held.intersection(entry.key for entry in members))
            if held:
                text += f" · {held} held while you mark"
            rows += [AgentListRow(ListRowKind.HEADING, section, text=text), *members]
        return rows

    def _choose_visible_rows(
        self, part: str, rows: list[AgentListRow], room: int, selected: str | None
    ) -> list[AgentListRow]:
        """Return the rows that are scrolled into view, at most `room`. `part` names the scroll position to update."""
        if len(rows) <= room or room <= 0:
            return rows[: max(0, room)]
        selected_at = next((index for index, row in enumerate(rows) if row.key and row.key == selected), 0)
        if room < SCROLLED_ROWS and selected is not None:
            return rows[selected_at : selected_at + room]
        # Scroll as little as possible, but keep the selection off the first and last rows, which count hidden entries.
        top = max(self._tops[part], selected_at - room + 2)
        top = max(0, min(top, selected_at - 1, len(rows) - room))
        self._tops[part] = top
        shown = rows[top : top + room]
        if top:
            shown[0] = self._build_hidden_entry_count_row(rows[top::-1], "↑")
        if top + room < len(rows):
            last = room - 1
            if room > 1 and shown[-2].kind is ListRowKind.HEADING:  # never show a heading without an entry
                last -= 1
            shown[last:] = [self._build_hidden_entry_count_row(rows[top + last :], "↓")]
        return shown

    def _build_hidden_entry_count_row(self, hidden: list[AgentListRow], arrow: str) -> AgentListRow:
        """Return a row such as "3 more working ↓". `hidden` starts with the row nearest to the visible ones."""
        counts = Counter(row.section for row in hidden if row.key and row.key != self.uncounted)
        parts = []
        for section, count in sorted(counts.items()):
            # "More" is for the section that is cut in the middle. A hidden part that starts with a heading is whole.
            more = "more " if section is hidden[0].section and hidden[0].key else ""
            label = section.label
            if section is AgentListSection.NEEDS:
                label = "needs you" if count == 1 else "need you"
                if self.settled.issuperset(row.key for row in hidden if row.key and row.section is section):
                    label = _SETTLED
            parts.append(f"{count} {more}{label}")
        nearest = next((row.key for row in hidden if row.key), "")
        return AgentListRow(
            ListRowKind.FOLD,
            min(counts, default=AgentListSection.QUIET),
            nearest,
            f"{' · '.join(parts) or 'more'} {arrow}",
        )
