"""A terminal widget that follows an agent: live while it runs, then its last screen, and live again on restart."""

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
"""Retry delay and count for a row that should be running but does not answer. Its capsule may be starting or exiting.
"""
PASSING_SECS = 0.15
"""Debounce delay: while the list cursor moves faster than this, no terminal is opened."""
_RUNS = frozenset({"starting", "ready"})


class LiveTerminal(TerminalPicture):
    """A read-only view of an agent's terminal that connects and reconnects by itself."""

    class Copied(Message):
        """The program has copied a text while the user was typing to it."""

        def __init__(self, text: str) -> None:
            super().__init__()
            self.text = text

    def __init__(self, client: Client, *, id: str | None = None) -> None:  # noqa: A002  (Textual's parameter name)
        super().__init__(id=id)
        self._client = client
        self.row: RowSeen | None = None
        self.not_live: NotLive | None = None
        """Why the terminal is not running, once that is known."""
        self.is_opening = False
        self._turned_at = 0.0

    @property
    def typing(self) -> bool:
        """Whether keys go to the agent."""
        return False

    def attach(self, viewer: Viewer) -> None:
        """Show a live terminal, and listen for its clipboard requests."""
        super().attach(viewer)
        viewer.on_copied(lambda text: self._offer_copy(viewer, text))

    def _offer_copy(self, viewer: Viewer, text: str) -> None:
        """Forward a clipboard request only while the user is typing here. A watched program must not copy."""
        if viewer is self._viewer and self.typing and self.app.app_focus and self.app.focused is self:
            self.post_message(self.Copied(text))

    def follow(self, row: RowSeen | None) -> None:
        """Show this row's terminal, connecting if needed. None disconnects."""
        previous, self.row = self.row, row
        if (previous and previous.id) != (row and row.id):
            self.workers.cancel_group(self, "open")
            self.not_live, self.is_opening = None, row is not None
            self.show(None)
            if row is not None:
                self._open(row.id, PASSING_SECS if monotonic() - self._turned_at < PASSING_SECS else 0)
                self._turned_at = monotonic()
        elif (
            row
            and previous
            and not self.is_live
            and (row.phase != previous.phase or (row != previous and not self.is_opening))
        ):
            self.is_opening = True
            self._open(row.id, 0)

    def try_again(self) -> None:
        """Reconnect to a terminal that should be running but has not answered."""
        if self.row and self.row.phase in _RUNS and not (self.is_live or self.is_opening):
            self.is_opening = True
            self._open(self.row.id, 0)

    @work(group="open", exclusive=True, exit_on_error=False)
    async def _open(self, row: str, delay: float) -> None:
        await asyncio.sleep(delay)
        viewer = await self._client.viewer(row)
        for _ in range(AGAIN_TIMES):
            if not isinstance(viewer, NotLive) or self.row is None or self.row.phase not in _RUNS:
                break
            await asyncio.sleep(AGAIN_SECS)
            viewer = await self._client.viewer(row)
        self.is_opening = False
        if isinstance(viewer, NotLive):
            self.not_live = viewer
            self.show(viewer.screen)
        else:
            self.not_live = None
            self.attach(viewer)
        self.post_message(self.Changed())

    @on(TerminalPicture.Closed)
    def _look_what_became_of_it(self, event: TerminalPicture.Closed) -> None:
        if event.viewer is self._viewer and self.row is not None:
            self.detach()
            self.is_opening = True
            self._open(self.row.id, 0)
