"""Divides the window between the agent list and the terminal."""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple
from sot_tui.screens.list.arranging import SCROLLED_ROWS

BELOW_FROM = 60
BESIDE_FROM = 120
"""Minimum window widths for placing the terminal below the list, and beside it."""
PANEL_ROWS = 6
_MIN_LIST_WIDTH = 38
_MAX_LIST_WIDTH = 78
_MIN_RAIL_WIDTH = 18
_MAX_RAIL_WIDTH = 32
_TERMINAL_WIDTH = 80
"""The list grows beyond its minimum width only once the terminal beside it is this wide."""
_DIVIDER_WIDTH = 2
_TALL_FROM = 36
"""The minimum window height for reading a terminal below the list."""
_PANEL_FROM = 50
_PANEL_FROM_WIDTH = 182
_MIN_TERMINAL_WIDTH = 20
_MIN_TERMINAL_HEIGHT = 5
"""The minimum terminal size. Agents draw nothing useful in less."""
_PANE_HEADER_ROWS = 1
_FRAME_ROWS = 4
"""The rows that a short window keeps for its bars and the pane's header, before it halves the rest."""
_ROWS_KEPT_FROM_NEEDS = 9
"""The rows of a short window that the list does not grow into, however many agents need the user."""
_MIN_HEADING_ROWS = 3
"""A short window's list has room for at least this many headings, so that its height rarely changes."""


class ListAndPaneLayout(NamedTuple):
    """How the window is divided between the agent list and the terminal pane."""

    kind: str
    """`beside`, `below`, `alone` (the list) or `whole` (the terminal)."""
    list_cells: int = 0
    """The list's width if it is beside the terminal, or its height if it is above."""
    panel: bool = False
    has_reading_room: bool = True
    """Whether the pane is large enough to be entered for reading. If not, that uses the full screen."""
    has_rail: bool = False
    """Whether the rail stands in for the list."""

    def with_room_for_prompt_box(self) -> ListAndPaneLayout:
        """Return the layout to use while the user writes a prompt.

        In a short window, the agent list shrinks to make room.
        """
        is_low = self.kind == "below" and not self.has_reading_room
        return self._replace(list_cells=min(self.list_cells, SCROLLED_ROWS)) if is_low else self

    def with_room_for_edit(self, rows: int, height: int) -> ListAndPaneLayout:
        """Shrink a short window's list, if an edit of `rows` rows then fits in the `height` that they share."""
        cells = height - _PANE_HEADER_ROWS - rows
        return self._replace(list_cells=cells) if SCROLLED_ROWS <= cells < self.list_cells else self

    def get_focused_terminal_size(self, width: int, height: int) -> tuple[int, int]:
        """Return the (columns, rows) of a focused agent terminal, given the area that it shares with the list."""
        if self.kind == "beside":
            width = width - self.list_cells - _DIVIDER_WIDTH
            if self.panel:
                height -= PANEL_ROWS
        elif self.kind == "below" and self.has_reading_room:
            width = width - 1
            height = height - self.list_cells
        return limit_terminal_size(width, height - _PANE_HEADER_ROWS)


def limit_terminal_size(columns: int, rows: int) -> tuple[int, int]:
    return max(_MIN_TERMINAL_WIDTH, columns), max(_MIN_TERMINAL_HEIGHT, rows)


def choose_typing_layout(width: int) -> ListAndPaneLayout:
    """Give the terminal the window, less a rail if that leaves it a standard terminal's width."""
    rail_width = min(_MAX_RAIL_WIDTH, width // 5, width - _TERMINAL_WIDTH - _DIVIDER_WIDTH)
    if rail_width < _MIN_RAIL_WIDTH:
        return ListAndPaneLayout("whole")
    return ListAndPaneLayout("beside", rail_width, has_rail=True)


def choose_window_split(
    width: int, height: int, entry_count: int, need_count: int, section_count: int = 0
) -> ListAndPaneLayout:
    """Decide how to divide the window between the agent list and the terminal pane.

    Side by side, only the window's width counts, so the divider stays put. In a short window, the terminal pane shrinks
    so that the list can show the agents that need the user.
    """
    if width >= BESIDE_FROM:
        list_width = min(_MAX_LIST_WIDTH, _MIN_LIST_WIDTH + (width - BESIDE_FROM) // 2)
        return ListAndPaneLayout("beside", list_width, panel=height >= _PANEL_FROM and width >= _PANEL_FROM_WIDTH)
    if width < BELOW_FROM:
        return ListAndPaneLayout("alone", has_reading_room=False)
    if height >= _TALL_FROM:
        return ListAndPaneLayout("below", height * 2 // 5)
    half_height = (height - _FRAME_ROWS) // 2
    # The needs have their heading above them, and the scrolled rest below.
    height_for_needs = min(need_count + 1 + SCROLLED_ROWS, height - _ROWS_KEPT_FROM_NEEDS)
    max_height = max(half_height, height_for_needs)
    list_height = min(entry_count + max(section_count, _MIN_HEADING_ROWS), max_height)
    return ListAndPaneLayout("below", max(1, list_height), has_reading_room=False)
