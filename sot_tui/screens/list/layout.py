"""Divides the window between the agent list and the terminal. No I/O."""

from sot_tui.base.records import Record
from sot_tui.screens.list.arranging import SCROLLED_ROWS
from sot_tui.screens.terminals.sizing import MIN_COLUMNS, MIN_ROWS

BELOW_FROM = 60
BESIDE_FROM = 120
"""Minimum window widths for placing the terminal below the list, and beside it."""
BAR_ROWS = 3
"""The top bar, the status line and the key line."""
_PANEL_ROWS = 6
_MIN_LIST_WIDTH = 26
_NARROW_LIST_WIDTH = 38
_WIDE_LIST_WIDTH = 78
"""Until the user moves the divider, the list has between these two widths. The first leaves the terminal 80 columns."""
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


class ListAndPaneLayout(Record):
    """How the window is divided between the agent list and the terminal pane."""

    kind: str
    """`beside`, `below`, `alone` (the list) or `whole` (the terminal)."""
    list_cells: int = 0
    """The list's width if it is beside the terminal, or its height if it is above."""
    panel: bool = False
    is_short: bool = False
    """Whether the window is so short that the list above the pane takes only the rows that it needs."""

    def with_room_for_prompt_box(self) -> ListAndPaneLayout:
        """Return the layout to use while the user writes a prompt.

        In a short window, the agent list shrinks to make room.
        """
        return self.replace(list_cells=min(self.list_cells, SCROLLED_ROWS)) if self.is_short else self

    def with_room_for_edit(self, rows: int, height: int) -> ListAndPaneLayout:
        """Shrink a short window's list, if an edit of `rows` rows then fits in the `height` that they share."""
        cells = height - _PANE_HEADER_ROWS - rows
        return self.replace(list_cells=cells) if SCROLLED_ROWS <= cells < self.list_cells else self

    def get_terminal_size(self, width: int, height: int) -> tuple[int, int]:
        """Return the (columns, rows) of the terminal's place in a window of this size.

        What comes and goes is not counted: a banner, the filter, a question or the prompt box only crops the terminal.
        """
        rows = height - BAR_ROWS - _PANE_HEADER_ROWS
        if self.kind == "beside":
            width -= self.list_cells + _DIVIDER_WIDTH
            if self.panel:
                rows -= _PANEL_ROWS
        elif self.kind == "below" and not self.is_short and rows - self.list_cells >= MIN_ROWS:
            # A lower pane crops the terminal anyway, so there it keeps the size that typing gives it.
            rows -= self.list_cells
        return max(_MIN_TERMINAL_WIDTH, width), max(_MIN_TERMINAL_HEIGHT, rows)


def choose_list_width(window_width: int, chosen: int | None) -> int:
    """Return the width of the list beside the pane. `chosen` is where the user has put the divider, if they have."""
    if chosen is None:
        return min(_WIDE_LIST_WIDTH, _NARROW_LIST_WIDTH + (window_width - BESIDE_FROM) // 2)
    return max(_MIN_LIST_WIDTH, min(chosen, window_width - _DIVIDER_WIDTH - MIN_COLUMNS))


def choose_window_split(
    width: int,
    height: int,
    entry_count: int = 0,
    need_count: int = 0,
    section_count: int = 0,
    *,
    list_width: int | None = None,
) -> ListAndPaneLayout:
    """Decide how to divide the window between the agent list and the terminal pane.

    Side by side, only the window's width and the user's `list_width` count, so the divider stays put. In a short
    window, the terminal pane shrinks so that the list can show the agents that need the user.
    """
    if width >= BESIDE_FROM:
        has_panel = height >= _PANEL_FROM and width >= _PANEL_FROM_WIDTH
        return ListAndPaneLayout("beside", choose_list_width(width, list_width), panel=has_panel)
    if width < BELOW_FROM:
        return ListAndPaneLayout("alone")
    if height >= _TALL_FROM:
        return ListAndPaneLayout("below", height * 2 // 5)
    half_height = (height - _FRAME_ROWS) // 2
    # The needs have their heading above them, and the scrolled rest below.
    height_for_needs = min(need_count + 1 + SCROLLED_ROWS, height - _ROWS_KEPT_FROM_NEEDS)
    max_height = max(half_height, height_for_needs)
    list_height = min(entry_count + max(section_count, _MIN_HEADING_ROWS), max_height)
    return ListAndPaneLayout("below", max(1, list_height), is_short=True)
