"""Assigns the entries of the agent list to screen rows.

If the entries do not fit, the list saves space in this order:
- it drops the further rows of entries. A table begins with agents at rest, then working agents, then those that need
  the user. A narrow list begins at its end, and keeps two rows for each need as long as the needs alone fit;
- it collapses the inactive agents, then the working ones.

A collapsed group is one row that counts the hidden entries. Agents that need the user collapse last, and stay on top
while the rest scrolls.

Below, an "entry" is one agent or task, a "row" is one row of the screen, and a "need" is the entry of an agent that
needs the user. An entry is passed in as its first row, and is then expanded to as many rows as it gets.
"""

from collections import Counter
from collections.abc import Collection, Sequence
from enum import Enum, auto
from itertools import groupby
from operator import attrgetter

from sot_tui.base.records import Record
from sot_tui.fleet.overview import AgentListSection

SCROLLED_ROWS = 3
"""The fewest rows in which a list can scroll: an entry, with a count of the hidden ones above and below it."""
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


class AgentListRow(Record):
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
    has_warning: bool = False
    """Whether the entry's second row says something that must not be missed."""
    hidden: tuple[str, ...] = ()
    """The keys of the entries that a collapsed group hides, nearest first."""
    hides_need: bool = False
    """Whether one of the entries that the row counts needs the user."""


EMPTY = AgentListRow(ListRowKind.EMPTY)


class _RowLimits(Record):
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


def _expand_entries(entries: Sequence[AgentListRow], heights: Sequence[int]) -> list[AgentListRow]:
    rows: list[AgentListRow] = []
    for entry, height in zip(entries, heights, strict=True):
        if entry.rows == 1:
            rows.append(entry)
        else:
            rows += (entry.replace(rows=height, part=part) for part in range(height))
    return rows


def _choose_table_heights(rows: Sequence[AgentListRow], height: int) -> list[int]:
    """Give each entry as many rows as it wants and the widest limits that fit allow."""
    for limits in _ROW_LIMITS if len(rows) < height else ():
        heights = [min(row.rows, limits.for_section(row.section)) for row in rows]
        if sum(heights) <= height:
            return heights
    return [1] * len(rows)


def _choose_narrow_heights(rows: Sequence[AgentListRow], height: int) -> list[int]:
    """Give each need a second row, even if other entries then collapse. Then hand out the rows that are free."""
    heights = [1] * len(rows)
    needs = [at for at, row in enumerate(rows) if row.section is AgentListSection.NEEDS]
    others = range(len(needs), len(rows))

    def grow(positions: Sequence[int], limit: int, free: int) -> None:
        if free <= 0:
            return
        growing = [at for at in positions if heights[at] < min(limit, rows[at].rows)]
        for at in growing[:free]:
            heights[at] += 1

    grow(needs, 2, height - len(needs) - min(len(others), SCROLLED_ROWS))
    warnings = [at for at in others if rows[at].has_warning]
    steps = [(needs, 3), (warnings, 2), (needs, 4), (needs, 5), (others, 2), (others, 3)]
    for positions, limit in steps:
        grow(positions, limit, height - sum(heights))
    return heights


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

    def arrange_rows(
        self, entries: Sequence[AgentListRow], height: int, selected: str | None, *, is_narrow: bool = False
    ) -> list[AgentListRow]:
        """Return the rows of the list to display: at most `height` of them, always including the selected entry."""
        rows = self._add_headings(entries)
        choose_heights = _choose_narrow_heights if is_narrow else _choose_table_heights
        rows = _expand_entries(rows, choose_heights(rows, height))
        if len(rows) <= height:
            return rows
        needs = [row for row in rows if row.section is AgentListSection.NEEDS]
        rest = rows[len(needs) :]
        if len(needs) <= height - SCROLLED_ROWS:
            self._tops["needs"] = 0  # so that no entry of several rows is cut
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
        rows = []
        for section, group in groupby(entries, attrgetter("section")):
            members = list(group)
            text = self.format_heading(section, [entry.key for entry in members])
            rows += [AgentListRow(ListRowKind.HEADING, section, text=text), *members]
        return rows

    def format_heading(self, section: AgentListSection, keys: Collection[str]) -> str:
        """Return the heading above these entries. It counts the agents that no longer belong there."""
        is_settled = section is AgentListSection.NEEDS and self.settled.issuperset(keys)
        text = "No longer needs you" if is_settled else name_section(section)
        held = len(self.held.intersection(keys))
        return f"{text} · {held} held while you mark" if held else text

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

    def count_hidden_entries(
        self, hidden: Sequence[AgentListRow], arrow: str, shown: Sequence[AgentListRow]
    ) -> AgentListRow:
        """Return the row that counts these entries, which need not follow the `shown` rows in the list's order."""
        is_continued = any(row.kind is ListRowKind.LINE and row.section is hidden[0].section for row in shown)
        heading = [] if is_continued else [AgentListRow(ListRowKind.HEADING, hidden[0].section)]
        return self._build_hidden_entry_count_row([*heading, *hidden], arrow)

    def _build_hidden_entry_count_row(self, hidden: list[AgentListRow], arrow: str) -> AgentListRow:
        """Return a row such as "3 more working ↓". `hidden` starts with the row nearest to the visible ones."""
        keys = tuple(row.key for row in hidden if row.key)
        needs = (row.key for row in hidden if row.key and row.section is AgentListSection.NEEDS)
        hides_need = not self.settled.issuperset(needs)
        counts = Counter(row.section for row in hidden if row.key and row.key != self.uncounted)
        parts = []
        for section, count in sorted(counts.items()):
            # "More" is for the section that is cut in the middle. A hidden part that starts with a heading is whole.
            more = "more " if section is hidden[0].section and hidden[0].key else ""
            label = section.label
            if section is AgentListSection.NEEDS:
                label = "needs you" if count == 1 else "need you"
                if not hides_need:
                    label = f"no longer {label}"
            parts.append(f"{count} {more}{label}")
        return AgentListRow(
            ListRowKind.FOLD,
            min(counts, default=AgentListSection.QUIET),
            keys[0] if keys else "",
            f"{' · '.join(parts) or 'more'} {arrow}",
            hidden=keys,
            hides_need=hides_need,
        )
