"""Divides the window between the agent list and the terminal, and assigns list entries to rows.

If the entries do not fit, the list saves space in this order:
- it drops the extra rows of inactive agents, then the blank rows;
- it drops the second rows of working agents, then those of agents that need the user;
- it collapses the inactive agents, then the working ones.

A collapsed group is one row that counts the hidden entries. Agents that need the user collapse last, and stay on top
while the rest scrolls.
"""

from __future__ import annotations

from collections import Counter
from enum import Enum, auto
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.overview import AgentListSection

if TYPE_CHECKING:
    from collections.abc import Sequence

BELOW_FROM, BESIDE_FROM = 60, 120
"""Minimum window widths for placing the terminal below the list, and beside it."""
PANEL_ROWS = 6
_LIST_CELLS, _TERMINAL_CELLS = (38, 78), 120
_TALL_ROWS, _PANEL_FROM = 36, 50
_MIN_TERMINAL_SIZE = (20, 5)
"""The minimum terminal size. Agents draw nothing useful in less."""
_SCROLLED_ROWS = 3
MAX_SUMMARY_ROWS = 3
"""The maximum number of rows for a need's summary."""
_TEXT_PANE_CELLS = 56
"""The width that a pane without a terminal keeps."""
_ROW_LIMITS = ((4, 2, 2), (4, 2, 1), (2, 2, 1))
"""Maximum rows per entry in each section while groups are separated by blank rows. The most generous comes first."""


class ListAndPaneLayout(NamedTuple):
    """How the window is divided between the agent list and the terminal pane."""

    kind: str
    """`beside`, `below`, `alone` (the list) or `whole` (the terminal)."""
    list_cells: int = 0
    """The list's width if it is beside the terminal, or its height if it is above."""
    panel: bool = False
    has_typing_room: bool = True
    """Whether the pane is large enough to type in. If not, typing uses the full screen."""

    def with_room_for_prompt_box(self) -> ListAndPaneLayout:
        """Return the layout to use while the user writes a prompt.

        In a short window, the agent list shrinks to make room.
        """
        is_low = self.kind == "below" and not self.has_typing_room
        return self._replace(list_cells=min(self.list_cells, _SCROLLED_ROWS)) if is_low else self

    def with_wider_list(self, wanted: int, width: int, *, shows_terminal: bool) -> ListAndPaneLayout:
        """Give the list up to `wanted` cells. Beside a terminal it takes no more than in the narrowest window."""
        limit = min((BESIDE_FROM if shows_terminal else width) - 2 - _TEXT_PANE_CELLS, width * 3 // 5)
        return self._replace(list_cells=max(self.list_cells, min(wanted, limit))) if self.kind == "beside" else self

    def with_room_for_edit(self, rows: int, height: int) -> ListAndPaneLayout:
        """Shrink a short window's list, if an edit of `rows` rows then fits in the `height` that they share."""
        cells = height - 1 - rows  # one row is the pane's header
        return self._replace(list_cells=cells) if _SCROLLED_ROWS <= cells < self.list_cells else self

    def get_focused_terminal_size(self, width: int, height: int) -> tuple[int, int]:
        """Return the (columns, rows) of a focused agent terminal, given the area that it shares with the list."""
        if self.kind == "beside":
            width, height = width - self.list_cells - 2, height - PANEL_ROWS * self.panel
        elif self.kind == "below" and self.has_typing_room:
            width, height = width - 1, height - self.list_cells
        return max(_MIN_TERMINAL_SIZE[0], width), max(_MIN_TERMINAL_SIZE[1], height - 1)  # one row is the pane's header


def choose_window_split(width: int, height: int, lines: int, needs: int) -> ListAndPaneLayout:
    """Decide how to divide the window between the agent list and the terminal pane.

    `lines` is the number of list entries, and `needs` the number of agents waiting for the user. In a short window, the
    terminal pane shrinks so that the list can show the waiting agents.
    """
    if width >= BESIDE_FROM:
        cells = max(_LIST_CELLS[0], min(_LIST_CELLS[1], width - _TERMINAL_CELLS - 2))
        return ListAndPaneLayout("beside", cells, panel=height >= _PANEL_FROM and cells >= BELOW_FROM)
    if width < BELOW_FROM:
        return ListAndPaneLayout("alone", has_typing_room=False)
    if height >= _TALL_ROWS:
        return ListAndPaneLayout("below", height * 2 // 5)
    max_rows = max((height - 4) // 2, min(needs + _SCROLLED_ROWS, height - 9))
    return ListAndPaneLayout("below", max(1, min(lines + 3, max_rows)), has_typing_room=False)


class ListRowKind(Enum):
    """The kind of a row in the agent list."""

    EMPTY = auto()
    HEADING = auto()
    PROJECT = auto()
    LINE = auto()
    FIRST = auto()
    SECOND = auto()
    """Any row of an entry after its first."""
    FOLD = auto()


class AgentListRow(NamedTuple):
    """One screen row of the agent list."""

    kind: ListRowKind
    section: AgentListSection = AgentListSection.QUIET
    key: str = ""
    """The key of the row's entry. For a collapsed group, that of the nearest hidden entry."""
    text: str = ""
    """A heading's words. For an entry, the project to name above it."""
    rows: int = 1
    """The number of rows that the entry wants or, once arranged, has."""
    part: int = 0
    """The index of this row within its entry."""


EMPTY = AgentListRow(ListRowKind.EMPTY)
_HEADINGS = (ListRowKind.HEADING, ListRowKind.PROJECT)
_LIMIT_INDEX = {AgentListSection.NEEDS: 0, AgentListSection.WORKING: 1}
"""A section's place in `_ROW_LIMITS`. The others share the last."""


def _find_tallest_layout_that_fits(sections: Sequence[list[AgentListRow]], height: int) -> list[AgentListRow]:
    """Lay out all entries in `height` rows, giving them as many extra rows and blank separators as fit."""
    for limits in _ROW_LIMITS:
        if len(slots := _flatten_sections_with_row_limits(sections, limits, spaced=True)) < height:
            return slots
    needs, unmerged, working, *rest = sections
    if any(line.rows > 1 for line in working):
        groups = (
            _flatten_sections_with_row_limits([needs], [2], spaced=False),
            _flatten_sections_with_row_limits([unmerged, working, *rest], [2, 2, 1], spaced=False),
        )
        if len(slots := [slot for group in groups if group for slot in (EMPTY, *group)]) <= height:
            return slots
    if len(slots := _flatten_sections_with_row_limits(sections, (4, 1, 1), spaced=True)) < height:
        return slots
    compact = _flatten_sections_with_row_limits(sections, (2, 1, 1), spaced=False)
    limits = (2, 1, 1) if len(compact) <= height else (1, 1, 1)
    spaced = _flatten_sections_with_row_limits(sections, limits, spaced=True)
    return spaced if len(spaced) < height else _flatten_sections_with_row_limits(sections, limits, spaced=False)


def _flatten_sections_with_row_limits(
    sections: Sequence[list[AgentListRow]], limits: Sequence[int], *, spaced: bool
) -> list[AgentListRow]:
    slots: list[AgentListRow] = []
    for section in sections:
        for at, line in enumerate(section):
            rows = min(line.rows, limits[_LIMIT_INDEX.get(line.section, -1)])
            is_apart = at == 0 or (
                slots[-1].kind not in _HEADINGS
                and line.section is AgentListSection.NEEDS
                and (max(rows, slots[-1].rows) > 1 or line.kind is ListRowKind.PROJECT)
            )
            if spaced and is_apart:
                slots.append(EMPTY)
            slots.append(line._replace(kind=ListRowKind.FIRST if rows > 1 else line.kind, rows=rows))
            slots += (line._replace(kind=ListRowKind.SECOND, rows=rows, part=part) for part in range(1, rows))
    return slots


class AgentListRowArranger:
    """Assigns list entries to screen rows, and remembers the scroll position of each part of the list."""

    def __init__(self) -> None:
        self._tops = {"needs": 0, "rest": 0}
        self.uncounted = ""
        """The key of the user's own entry, which is not counted as an agent."""
        self.held: frozenset[str] = frozenset()
        """The keys of the entries that stay in their old section while the user marks agents."""

    def arrange_rows(self, lines: Sequence[AgentListRow], height: int, selected: str | None) -> list[AgentListRow]:
        """Return the rows of the list to display: at most `height` of them, always including the selected entry."""
        needs, *others = (
            self._add_headings([line for line in lines if line.section is one]) for one in AgentListSection
        )
        rest = [line for part in others for line in part]
        if len(needs) + len(rest) <= height:
            return _find_tallest_layout_that_fits((needs, *others), height)
        if any(need.key == selected for need in needs):
            self._tops["rest"] = 0
            return self._choose_visible_rows("needs", needs + rest, height, selected)
        self._tops["needs"] = 0
        pinned = self._choose_visible_rows("needs", needs, max(min(1, height - 1), height - _SCROLLED_ROWS), None)
        return pinned + self._choose_visible_rows("rest", rest, height - len(pinned), selected)

    def _add_headings(self, lines: Sequence[AgentListRow]) -> list[AgentListRow]:
        rows = []
        if lines and lines[0].section is not AgentListSection.NEEDS and (text := self._format_heading(lines)):
            rows.append(AgentListRow(ListRowKind.HEADING, lines[0].section, text=text))
        for line in lines:
            if line.text:
                rows.append(AgentListRow(ListRowKind.PROJECT, line.section, text=line.text))
            rows.append(line)
        return rows

    def _format_heading(self, lines: Sequence[AgentListRow]) -> str:
        """Count a section's agents, as in "2 working". Those that no longer belong in it are counted separately."""
        held = sum(line.key in self.held for line in lines)
        count = sum(line.key != self.uncounted for line in lines) - held
        parts = [f"{count} {lines[0].section.label}"] if count > 0 else []
        return " · ".join(parts + [f"{held} held while you mark"] * bool(held))

    def _choose_visible_rows(
        self, part: str, slots: list[AgentListRow], room: int, selected: str | None
    ) -> list[AgentListRow]:
        if len(slots) <= room or room <= 0:
            return slots[: max(0, room)]
        at = next((at for at, slot in enumerate(slots) if slot.key and slot.key == selected), 0)
        if room < _SCROLLED_ROWS and selected is not None:
            return slots[at : at + room]
        top = self._tops[part] = max(0, min(max(self._tops[part], at - room + 2), at - 1, len(slots) - room))
        shown = slots[top : top + room]
        if top:
            shown[0] = self._build_hidden_entry_count_row(slots[top::-1], "↑")
        if top + room < len(slots):
            last = room - 1 - (room > 1 and shown[-2].kind in _HEADINGS)  # never show a heading without an entry
            shown[last:] = [self._build_hidden_entry_count_row(slots[top + last :], "↓")]
        return shown

    def _build_hidden_entry_count_row(self, hidden: list[AgentListRow], arrow: str) -> AgentListRow:
        counts = Counter(slot.section for slot in hidden if slot.key and slot.key != self.uncounted)
        parts = []
        for section, count in sorted(counts.items()):
            more = "more " if section is hidden[0].section and hidden[0].key else ""
            label = f"need{'s' * (count == 1)} you" if section is AgentListSection.NEEDS else section.label
            parts.append(f"{count} {more}{label}")
        nearest = next((slot.key for slot in hidden if slot.key), "")
        return AgentListRow(
            ListRowKind.FOLD,
            min(counts, default=AgentListSection.QUIET),
            nearest,
            f"{' · '.join(parts) or 'more'} {arrow}",
        )
