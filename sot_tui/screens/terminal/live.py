"""A terminal that follows a row: live while it runs, its last screen after that, and live again when it runs again."""

from __future__ import annotations

import asyncio
from time import monotonic
from typing import TYPE_CHECKING

from textual import on, work
from textual.message import Message

from sot_tui.engine.client import NotLive
from sot_tui.screens.terminal.picture import TerminalPicture

if TYPE_CHECKING:
    from sot_tui.engine.client import Client, Viewer
    from sot_tui.fleet.values import RowSeen

AGAIN_SECS, AGAIN_TIMES = 0.3, 10
"""Tries at a row that is said to run and does not answer: its capsule may be coming, or going."""
PASSING_SECS = 0.15
"""A cursor that moves on sooner only passes by, and no terminal is opened until it rests."""
_RUNS = frozenset({"starting", "ready"})


class LiveTerminal(TerminalPicture):
    """It only looks, and changes nothing of the row."""

    class Copied(Message):
        """The program has copied a text while the user was typing to it."""

        def __init__(self, text: str) -> None:
            super().__init__()
            self.text = text

    def __init__(self, client: Client, *, id: str | None = None) -> None:  # noqa: A002  (Textual's own name)
        super().__init__(id=id)
        self._client = client
        self.row: RowSeen | None = None
        self.not_live: NotLive | None = None
        """Why nothing runs, once that is known."""
        self.is_opening = False
        self._turned_at = 0.0

    @property
    def typing(self) -> bool:
        """Tell whether keys go to the agent."""
        return False

    def attach(self, viewer: Viewer) -> None:
        """Show a live terminal, and listen for its copies."""
        super().attach(viewer)
        viewer.on_copied(lambda text: self._offer_copy(viewer, text))

    def _offer_copy(self, viewer: Viewer, text: str) -> None:
        """A program that the user only watches must not replace their clipboard, now or later."""
        if viewer is self._viewer and self.typing and self.app.app_focus and self.app.focused is self:
            self.post_message(self.Copied(text))

    def follow(self, row: RowSeen | None) -> None:
        """Show the terminal of a row as it stands now; None lets go of it."""
        was, self.row = self.row, row
        if (was and was.id) != (row and row.id):
            self.workers.cancel_group(self, "open")
            self.not_live, self.is_opening = None, row is not None
            self.show(None)
            if row is not None:
                self._open(row.id, PASSING_SECS if monotonic() - self._turned_at < PASSING_SECS else 0)
                self._turned_at = monotonic()
        elif row and was and not self.is_live and (row.phase != was.phase or (row != was and not self.is_opening)):
            self.is_opening = True
            self._open(row.id, 0)

    def try_again(self) -> None:
        """Ask a terminal once more that is said to run and has not answered."""
        if self.row and self.row.phase in _RUNS and not (self.is_live or self.is_opening):
            self.is_opening = True
            self._open(self.row.id, 0)

    @work(group="open", exclusive=True, exit_on_error=False)
    async def _open(self, row: str, after: float) -> None:
        await asyncio.sleep(after)
        found = await self._client.viewer(row)
        for _ in range(AGAIN_TIMES):
            if not isinstance(found, NotLive) or self.row is None or self.row.phase not in _RUNS:
                break
            await asyncio.sleep(AGAIN_SECS)
            found = await self._client.viewer(row)
        self.is_opening = False
        if isinstance(found, NotLive):
            self.not_live = found
            self.show(found.screen)
        else:
            self.not_live = None
            self.attach(found)
        self.post_message(self.Changed())

    @on(TerminalPicture.Closed)
    def _look_what_became_of_it(self, event: TerminalPicture.Closed) -> None:
        if event.viewer is self._viewer and self.row is not None:
            self.detach()
            self.is_opening = True
            self._open(self.row.id, 0)
