"""Loads the screens that the first frame does not need, and opens those that their callers cannot import.

A screen normally opens another by importing it and calling `push_screen` or `wait_for`. A base class cannot import its
own subclasses, so it opens them through `desk.open`.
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

    from sot_tui.screens.desk import Desk

_FOLDER = Path(__file__).parent
FIRST_SHEETS = (_FOLDER / "app.tcss", _FOLDER / "list/nav.tcss")


def later_sheets() -> list[Path]:
    """Return the style sheets that the first frame does not need. The widgets' come first, so screens override them."""
    paths = (path for path in _FOLDER.rglob("*.tcss") if path not in FIRST_SHEETS)
    return sorted(paths, key=lambda path: (path.parent.name != "widgets", path))


async def import_all() -> None:
    """Import every screen and the whole engine now, so that an upgrade cannot mix two versions in a dashboard."""
    steps = preload.steps("sot_tui.screens.app")
    while await asyncio.to_thread(next, steps, None):  # in a thread, so that keys do not wait for imports
        pass


class Opener:
    """Opens screens on behalf of code that cannot import them without an import cycle."""

    def __init__(self, app: App[None], desk: Desk) -> None:
        self._app, self._desk = app, desk

    def recover(self) -> AwaitMount:
        """Open the dialog that clears the registry lock."""
        from sot_tui.screens.dialogs.recover import RecoverDialog

        return self._app.push_screen(RecoverDialog(self._desk, self._desk.fleet.lock))

    def new_message(self, *, to_all: bool = False) -> AwaitMount:
        """Open the dialog for a new message, to one recipient or to all agents."""
        from sot_tui.screens.messages import compose

        return self._app.push_screen((compose.to_all if to_all else compose.anew)(self._desk))

    def drafts(self) -> AwaitMount:
        from sot_tui.screens.messages.unsent import UnsentScreen

        return self._app.push_screen(UnsentScreen(self._desk))

    def mail_search(self) -> AwaitMount:
        from sot_tui.screens.messages.mail_search import SearchScreen

        return self._app.push_screen(SearchScreen(self._desk))

    def threads(self, owner: str) -> AwaitMount:
        """Open the list of an address's message threads."""
        from sot_tui.screens.messages.mail_search import ThreadsScreen

        return self._app.push_screen(ThreadsScreen(self._desk, owner))

    def sent(self, owner: str) -> AwaitMount:
        """Open the messages that an address has sent."""
        from sot_tui.screens.messages.mail_search import SentScreen

        return self._app.push_screen(SentScreen(self._desk, owner))

    def history(self, terminal: tuple[int, int], go_to: Callable[[str], None], *, finished: bool) -> AwaitMount:
        """Open past conversations, or finished work."""
        from sot_tui.screens.history.conversations import ConversationsScreen
        from sot_tui.screens.history.finished import FinishedScreen

        return self._app.push_screen((FinishedScreen if finished else ConversationsScreen)(self._desk, terminal, go_to))
