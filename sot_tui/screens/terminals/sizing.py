"""Gives a terminal the size of its area: the pane, a tile or the full screen.

Typing resizes it at once. Watching does so once the area has stayed the same for a moment, and only if the terminal's
own process agrees (`engine/terminals/capsule/windows.py`).
"""

import os
from time import monotonic

lazy from textual.timer import Timer

from sot_tui.base.records import Record
from sot_tui.screens.terminals.typing_session import can_type_to
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.terminals.view import TerminalView
lazy from sot_tui.screens.window_state import DashboardState

MIN_COLUMNS = 58
MIN_ROWS = 20
"""Watching never shrinks a terminal below this. The wake must find its input box, and a dialog must fit."""
SETTLE_SECS = 0.2
"""How long an area must keep its size, so that dragging its edge makes the program redraw only once."""
PASSING_SECS = 1.0
"""An agent that is selected for a shorter time than this was only passed in the list."""


class _SizeRequest(Record):
    """What a window has asked a watched terminal for. It asks again when any of this changes."""

    connection: int
    size: tuple[int, int]
    key_at: float


def keep_readable(area: tuple[int, int], current: tuple[int, int]) -> tuple[int, int]:
    """Return the (columns, rows) for a terminal of the `current` size in an area that may be too small for it."""
    columns = max(area[0], min(current[0], MIN_COLUMNS))
    rows = max(area[1], min(current[1], MIN_ROWS))
    return columns, rows


class TerminalSizer:
    """Resizes the terminals that one view shows. With `is_passed_by`, the view follows the list's cursor."""

    def __init__(self, view: TerminalView, dashboard: DashboardState, *, is_passed_by: bool) -> None:
        self._view = view
        self._dashboard = dashboard
        self._is_passed_by = is_passed_by
        self._watched: _SizeRequest | None = None
        self._timer: Timer | None = None

    @property
    def _window_name(self) -> str:
        """How a terminal tells this window from others."""
        return f"{self._dashboard.local.fleet.operator or 'a dashboard'} (window {os.getpid()})"

    def fit(self, entry: AgentListEntry | None, area: tuple[int, int], *, may_be_small: bool = False) -> None:
        """Resize the terminal of `entry`, which is None if no terminal is in sight.

        With `may_be_small`, typing gives it exactly the size of its area, however small that is.
        """
        view = self._view
        screen = view.current_snapshot
        size = keep_readable(area, (screen.columns, screen.lines) if screen else (MIN_COLUMNS, MIN_ROWS))
        if view.is_typing:
            self._watch(None)
            view.resize_for_typing(area if may_be_small else size, self._window_name)
        elif entry and view.snapshot and self._may_resize_watched(entry):
            self._watch(_SizeRequest(view.connection_number, size, self._dashboard.typed_at))
        else:
            self._watch(None)

    def _may_resize_watched(self, entry: AgentListEntry) -> bool:
        # A dialog would be drawn anew while the user reads it, and their answer would be refused as outdated.
        has_dialog = entry.agent.has_open_dialog(self._dashboard.get_machine(entry).now())
        return can_type_to(self._dashboard, entry) and not has_dialog

    def _watch(self, request: _SizeRequest | None) -> None:
        if request == self._watched:
            return
        self._watched = request
        if self._timer is not None:
            self._timer.stop()
            self._timer = None
        if request is not None:
            passing_secs = self._view.switched_at + PASSING_SECS - monotonic() if self._is_passed_by else 0
            self._timer = self._view.set_timer(max(SETTLE_SECS, passing_secs), self._resize_watched)

    def _resize_watched(self) -> None:
        request = self._watched
        if request is None or request.connection != self._view.connection_number:
            return
        idle_secs = max(0.0, monotonic() - request.key_at) if request.key_at else None
        self._view.resize_for_watching(request.size, self._window_name, idle_secs)
