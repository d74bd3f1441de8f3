"""Where things stand: list and terminal in a window, and the lines of the list in its rows. Pure.

What gives way first in the list: the further rows of quiet agents, empty rows, the second rows of working agents and
then of needs, quiet agents, working ones. Needs fold last, and stay on top however far the rest is scrolled. Each fold
is one row that counts what it hides.
"""

from __future__ import annotations

from collections import Counter
from enum import Enum, auto
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.glance import Section

if TYPE_CHECKING:
    from collections.abc import Sequence

BELOW_FROM, BESIDE_FROM = 60, 120
"""Columns from which the terminal stands below the list, and beside it."""
PANEL_ROWS = 6
_LIST_CELLS, _TERMINAL_CELLS = (38, 78), 120
_TALL_ROWS, _PANEL_FROM = 36, 50
_LEAST = (20, 5)
"""A terminal is made no smaller: agents draw nothing of use on less."""
_SCROLLED_ROWS = 3
MOST_WORD_ROWS = 3
"""Rows that the words of a need may fill."""
_ROW_LIMITS = ((5, 3, 3), (4, 2, 2), (4, 2, 1), (2, 2, 1))
"""The rows that a line of each section may take while there are empty rows between the groups, the roomiest first."""


class Shape(NamedTuple):
    """How a window is shared."""

    kind: str
    """`beside`, `below`, `alone` (the list) or `whole` (the terminal)."""
    list_cells: int = 0
    """Columns of the list beside the terminal, rows above it."""
    panel: bool = False
    roomy: bool = True
    """Whether the pane has room to type in; else typing takes the whole screen."""

    def while_prompting(self) -> Shape:
        """Return the shape beside an open prompt box: in a low window the list gives its rows to the pane."""
        is_low = self.kind == "below" and not self.roomy
        return self._replace(list_cells=min(self.list_cells, _SCROLLED_ROWS)) if is_low else self

    def terminal(self, width: int, height: int) -> tuple[int, int]:
        """Return the size of a terminal that is typed into, where list and pane have so many cells together."""
        if self.kind == "beside":
            width, height = width - self.list_cells - 2, height - PANEL_ROWS * self.panel
        elif self.kind == "below" and self.roomy:
            width, height = width - 1, height - self.list_cells
        return max(_LEAST[0], width), max(_LEAST[1], height - 1)  # and the card


def shape(width: int, height: int, lines: int, needs: int) -> Shape:
    """Return the shape of a window with so many lines in its list; a low pane gives way to `needs` of them."""
    if width >= BESIDE_FROM:
        cells = max(_LIST_CELLS[0], min(_LIST_CELLS[1], width - _TERMINAL_CELLS - 2))
        return Shape("beside", cells, panel=height >= _PANEL_FROM and cells >= BELOW_FROM)
    if width < BELOW_FROM:
        return Shape("alone", roomy=False)
    if height >= _TALL_ROWS:
        return Shape("below", height * 2 // 5)
    most = max((height - 4) // 2, min(needs + _SCROLLED_ROWS, height - 9))
    return Shape("below", max(1, min(lines + 3, most)), roomy=False)


class Kind(Enum):
    """What a row of the list is."""

    EMPTY = auto()
    HEADING = auto()
    LINE = auto()
    FIRST = auto()
    SECOND = auto()
    """Any row of a line after its first."""
    FOLD = auto()


class Slot(NamedTuple):
    """One row of the list."""

    kind: Kind
    section: Section = Section.QUIET
    key: str = ""
    """Its line; for a fold, the nearest that it hides."""
    words: str = ""
    rows: int = 1
    """How many rows its line wants; once arranged, how many it has."""
    part: int = 0
    """Which of them this is."""


EMPTY = Slot(Kind.EMPTY)


def _spread(sections: Sequence[list[Slot]], height: int) -> list[Slot]:
    """Return the roomiest arrangement of lines that all fit."""
    for limits in _ROW_LIMITS:
        if len(slots := _arranged(sections, limits, spaced=True)) < height:
            return slots
    needs, working, quiet = sections
    if any(line.rows > 1 for line in working):
        groups = (_arranged([needs], [2], spaced=False), _arranged([working, quiet], [2, 1], spaced=False))
        if len(slots := [slot for group in groups if group for slot in (EMPTY, *group)]) <= height:
            return slots
    if len(slots := _arranged(sections, (4, 1, 1), spaced=True)) < height:
        return slots
    compact = _arranged(sections, (2, 1, 1), spaced=False)
    limits = (2, 1, 1) if len(compact) <= height else (1, 1, 1)
    spaced = _arranged(sections, limits, spaced=True)
    return spaced if len(spaced) < height else _arranged(sections, limits, spaced=False)


def _arranged(sections: Sequence[list[Slot]], limits: Sequence[int], *, spaced: bool) -> list[Slot]:
    slots: list[Slot] = []
    for section, limit in zip(sections, limits, strict=True):
        for at, line in enumerate(section):
            rows = min(line.rows, limit)
            if spaced and (at == 0 or (line.section is Section.NEEDS and max(rows, slots[-1].rows) > 1)):
                slots.append(EMPTY)
            slots.append(line._replace(kind=Kind.FIRST if rows > 1 else line.kind, rows=rows))
            slots += (line._replace(kind=Kind.SECOND, rows=rows, part=part) for part in range(1, rows))
    return slots


class Rows:
    """Lays lines out in rows, and remembers how far each part is scrolled."""

    def __init__(self) -> None:
        self._tops = {"needs": 0, "rest": 0}
        self.uncounted = ""
        """The line that is no agent: the person's own."""

    def arrange(self, lines: Sequence[Slot], height: int, selected: str | None, *, narrow: bool) -> list[Slot]:
        """Return at most `height` rows, the selected line among them."""
        needs, working, quiet = ([line for line in lines if line.section is section] for section in Section)
        for part in (working, quiet):
            if count := sum(line.key != self.uncounted for line in part):
                part.insert(0, Slot(Kind.HEADING, part[0].section, words=f"{count} {part[0].section.name.lower()}"))
        rest = working + quiet
        if len(needs) + len(rest) <= height:
            needs = [need._replace(rows=max(need.rows, 1 + narrow)) for need in needs]
            return _spread((needs, working, quiet), height)
        if any(need.key == selected for need in needs):
            self._tops["rest"] = 0
            return self._window("needs", needs + rest, height, selected)
        self._tops["needs"] = 0
        pinned = self._window("needs", needs, max(min(1, height - 1), height - _SCROLLED_ROWS), None)
        return pinned + self._window("rest", rest, height - len(pinned), selected)

    def _window(self, part: str, slots: list[Slot], room: int, selected: str | None) -> list[Slot]:
        if len(slots) <= room or room <= 0:
            return slots[: max(0, room)]
        at = next((at for at, slot in enumerate(slots) if slot.key == selected), 0)
        if room < _SCROLLED_ROWS and selected is not None:
            return slots[at : at + room]
        top = self._tops[part] = max(0, min(max(self._tops[part], at - room + 2), at - 1, len(slots) - room))
        shown = slots[top : top + room]
        if top:
            shown[0] = self._fold(slots[top::-1], "↑")
        if top + room < len(slots):
            last = room - 1 - (room > 1 and shown[-2].kind is Kind.HEADING)  # no heading stands without a line
            shown[last:] = [self._fold(slots[top + last :], "↓")]
        return shown

    def _fold(self, hidden: list[Slot], arrow: str) -> Slot:
        counts = Counter(slot.section for slot in hidden if slot.key and slot.key != self.uncounted)
        told = []
        for section, count in sorted(counts.items()):
            more = "more " if section is hidden[0].section and hidden[0].key else ""
            what = f"need{'s' * (count == 1)} you" if section is Section.NEEDS else section.name.lower()
            told.append(f"{count} {more}{what}")
        nearest = next((slot.key for slot in hidden if slot.key), "")
        return Slot(Kind.FOLD, min(counts, default=Section.QUIET), nearest, f"{' · '.join(told) or 'more'} {arrow}")
