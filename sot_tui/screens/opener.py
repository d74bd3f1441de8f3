"""Loads screens lazily after the first frame, and opens screens for code that cannot import them.

A screen normally opens another by importing it and calling `push_screen` or `wait_for`. A base class cannot import its
own subclasses, so it opens them through `window_state.open`.
"""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import TYPE_CHECKING

from sot_tui.base import preload

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.app import App
    from textual.widget import AwaitMount

    from sot_tui.screens.window_state import WindowState

_FOLDER = Path(__file__).parent
FIRST_STYLESHEETS = (_FOLDER / "app.tcss", _FOLDER / "list/nav.tcss")


def list_deferred_stylesheets() -> list[Path]:
    """Return the style sheets that the first frame does not need.

    Widget sheets come before screen sheets, so that a screen's rules override a widget's.
    """
    paths = (path for path in _FOLDER.rglob("*.tcss") if path not in FIRST_STYLESHEETS)
    return sorted(paths, key=lambda path: (path.parent.name != "widgets", path))


async def import_screens_and_engine() -> None:
    """Import every screen and the whole engine now.

    A module imported later could come from a newer version, if sot-tui is upgraded while the dashboard runs.
    """
    steps = preload.import_modules_one_by_one("sot_tui.screens.launch")
    while await asyncio.to_thread(next, steps, None):  # in a thread, so that keys do not wait for imports
        pass


class ScreenOpener:
    """Opens screens on behalf of code that cannot import them without an import cycle."""

    def __init__(self, app: App[None], window_state: WindowState) -> None:
        self._app, self._window_state = app, window_state

    def make_opener_for_machine(self, window_state: WindowState) -> ScreenOpener:
        """Return a `ScreenOpener` whose screens show the machine that `window_state` belongs to."""
        return ScreenOpener(self._app, window_state)

    def open_lock_recovery(self) -> AwaitMount:
        """Open the dialog that clears the registry lock."""
        from sot_tui.screens.dialogs.recover import LockRecoveryDialog

        return self._app.push_screen(LockRecoveryDialog(self._window_state, self._window_state.fleet.lock))

    def open_new_message(self, *, to_all: bool = False) -> AwaitMount:
        """Open the dialog for a new message, to one recipient or to all agents."""
        from sot_tui.screens.messages import compose

        return self._app.push_screen(
            (compose.compose_broadcast if to_all else compose.compose_new_message)(self._window_state)
        )

    def open_drafts(self) -> AwaitMount:
        from sot_tui.screens.messages.unsent import DraftsScreen

        return self._app.push_screen(DraftsScreen(self._window_state))

    def open_mail_search(self) -> AwaitMount:
        from sot_tui.screens.messages.mail_search import MailSearchScreen

        return self._app.push_screen(MailSearchScreen(self._window_state))

    def open_message_threads(self, owner: str) -> AwaitMount:
        """Open the list of an address's message threads."""
        from sot_tui.screens.messages.mail_search import ThreadListScreen

        return self._app.push_screen(ThreadListScreen(self._window_state, owner))

    def open_sent_messages(self, owner: str) -> AwaitMount:
        """Open the messages that an address has sent."""
        from sot_tui.screens.messages.mail_search import SentMessagesScreen

        return self._app.push_screen(SentMessagesScreen(self._window_state, owner))

    def open_history(
        self, terminal: tuple[int, int], go_to: Callable[[str], None], *, finished: bool, query: str = ""
    ) -> AwaitMount:
        """Open the screen that lists past conversations or finished work, optionally with a search already typed."""
        from sot_tui.screens.history.conversations import ConversationHistoryScreen
        from sot_tui.screens.history.finished import FinishedWorkScreen

        return self._app.push_screen(
            (FinishedWorkScreen if finished else ConversationHistoryScreen)(self._window_state, terminal, go_to, query)
        )
