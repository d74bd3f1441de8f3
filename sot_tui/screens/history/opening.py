"""Opens the two history screens, each of which can switch to the other."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from sot_tui.screens.history.conversations import ConversationHistoryScreen
from sot_tui.screens.history.finished import FinishedWorkScreen

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.app import App

    from sot_tui.screens.window_state import WindowState


def open_history(
    app: App[None], terminal: tuple[int, int], go_to: Callable[[str], None], machine: WindowState, *, finished: bool
) -> None:
    """Open a machine's past conversations or finished work."""
    screen = FinishedWorkScreen if finished else ConversationHistoryScreen
    app.push_screen(
        screen(machine, terminal, go_to, partial(open_history, app, terminal, go_to, finished=not finished))
    )
