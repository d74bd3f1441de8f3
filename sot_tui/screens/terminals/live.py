"""A widget that shows an agent's live terminal, keeps the last screen when it exits, and reconnects on a restart."""

import asyncio
from time import monotonic

from textual import on, work
from textual.message import Message

from sot_tui.engine.client import EngineClient, TerminalUnavailable, TerminalViewer
from sot_tui.fleet.terminals import ACTIVE_PHASES
from sot_tui.screens.terminals.picture import TerminalDisplay
from sot_tui.screens.terminals.searching import SearchableTerminalDisplay
lazy from sot_tui.fleet.values.terminals import RowSnapshot

RETRY_SECS = 0.3
RETRY_COUNT = 10
"""Retry delay and count for a row that should be running but does not answer. Its capsule may be starting or exiting.
"""
DEBOUNCE_SECS = 0.15
"""Debounce delay: while the list cursor moves faster than this, no terminal is opened."""


class AutoConnectingTerminalView(SearchableTerminalDisplay):
    """A read-only view of an agent's terminal that connects and reconnects by itself."""

    class Copied(Message):
        """Posted when the program in the terminal copies text to the clipboard while the user is typing to it."""

        def __init__(self, text: str) -> None:
            super().__init__()
            self.text = text

    def __init__(self, client: EngineClient, *, id: str | None = None) -> None:  # noqa: A002  (Textual's parameter name)
        super().__init__(id=id)
        self._client = client
        self.row: RowSnapshot | None = None
        self.not_live: TerminalUnavailable | None = None
        """Why the terminal is not running, once that is known."""
        self.is_opening = False
        self.switched_at = 0.0
        """When this view was last given another terminal, by the monotonic clock."""
        self.connection_number = 0
        """Counts the connections that this view has had."""

    def attach_viewer(self, viewer: TerminalViewer) -> None:
        """Show a live terminal, and listen for its clipboard requests."""
        super().attach_viewer(viewer)
        self.connection_number += 1
        viewer.on_copied(lambda text: self._forward_clipboard_request(viewer, text))

    def _forward_clipboard_request(self, viewer: TerminalViewer, text: str) -> None:
        """Pass on the program's request to copy text, but only while the user is typing in its terminal."""
        if viewer is not self._viewer or not self.is_typing or not self.app.app_focus:
            return
        # A tile of the grid gets the keys without ever having the focus.
        has_keyboard = self.app.focused is self if self.can_focus else self.screen.is_active
        if has_keyboard:
            self.post_message(self.Copied(text))

    def switch_to_agent_terminal(self, row: RowSnapshot | None, client: EngineClient | None = None) -> None:
        """Show an agent's terminal, connecting if needed, or disconnect if given None.

        For an agent on another machine, `client` is the connection to that machine's engine.
        """
        previous = self.row
        self.row = row
        # Terminals on different machines can have the same id.
        is_other_machine = client not in {None, self._client}
        self._client = client or self._client
        previous_id = previous.id if previous else None
        row_id = row.id if row else None
        if previous_id != row_id or (row and is_other_machine):
            self.workers.cancel_group(self, "open")
            self.not_live = None
            self.is_opening = row is not None
            self.show_static_screen(None)
            if row is not None:
                is_switching_quickly = not self.is_typing and monotonic() - self.switched_at < DEBOUNCE_SECS
                self._connect_to_agent_terminal(row.id, DEBOUNCE_SECS if is_switching_quickly else 0)
                self.switched_at = monotonic()
        elif row and previous and not self.is_live:
            # Try again when the terminal changes. Only a new phase interrupts an attempt that is under way.
            has_new_phase = row.phase != previous.phase
            if has_new_phase or (row != previous and not self.is_opening):
                self.is_opening = True
                self._connect_to_agent_terminal(row.id, 0)

    def retry_connection(self) -> None:
        """Connect again if the agent's terminal is running but this view is neither connected nor connecting."""
        if self.row and self.row.phase in ACTIVE_PHASES and not (self.is_live or self.is_opening):
            self.is_opening = True
            self._connect_to_agent_terminal(self.row.id, 0)

    @work(group="open", exclusive=True, exit_on_error=False)
    async def _connect_to_agent_terminal(self, row: str, delay: float) -> None:
        await asyncio.sleep(delay)
        viewer = await self._client.open_viewer(row)
        for _ in range(RETRY_COUNT):
            if not isinstance(viewer, TerminalUnavailable) or self.row is None or self.row.phase not in ACTIVE_PHASES:
                break
            await asyncio.sleep(RETRY_SECS)
            viewer = await self._client.open_viewer(row)
        self.is_opening = False
        if isinstance(viewer, TerminalUnavailable):
            self.not_live = viewer
            self.show_static_screen(viewer.screen)
        else:
            self.not_live = None
            self.attach_viewer(viewer)
        self.post_message(self.Changed())

    @on(TerminalDisplay.Closed)
    def _reconnect_after_close(self, event: TerminalDisplay.Closed) -> None:
        if event.viewer is self._viewer and self.row is not None:
            self.detach_viewer()
            self.is_opening = True
            self._connect_to_agent_terminal(self.row.id, 0)
