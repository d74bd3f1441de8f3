"""A read-only view of an agent's terminal on another machine, fetched from that machine's daemon.

The screen polls while it is open, and reports when the machine does not answer. Only one request is in flight at a
time, so a slow machine delays nothing but this view.
"""

import asyncio

from textual import work
lazy from textual.app import ComposeResult

from sot_tui.base.clock import format_age
from sot_tui.engine.client import ReadRemoteScreen, RemoteAgentScreen
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import BaseScreen
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.widgets.reader import TextViewer
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine, StuckLockBanner
lazy from sot_tui.screens.window_state import MachineState

POLL_SECS = 2.0
"""The delay between a response and the next request."""


class RemoteTerminalScreen(BaseScreen[None]):
    """Shows the terminal of an agent on another machine."""

    KEY_CONTEXT = KeyContext.REMOTE_TERMINAL
    AUTO_FOCUS = "#far-text"

    def __init__(self, machine_state: MachineState, handle: str) -> None:
        super().__init__(machine_state)
        self.handle = handle
        self._last_result: RemoteAgentScreen | None = None
        self._fetched_at = 0.0

    def compose(self) -> ComposeResult:
        yield show.SanitizedTextWidget(id="far-head")
        yield StuckLockBanner(self.machine_state)
        yield TextViewer(id="far-text")
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.REMOTE_TERMINAL)

    def on_mount(self) -> None:
        self._show_header()
        self._poll_remote_screen()

    @work(group="far", exclusive=True, exit_on_error=False)
    async def _poll_remote_screen(self) -> None:
        viewed = self.machine_state.fleet.is_host
        while True:
            result = await self.machine_state.client.run_command(ReadRemoteScreen(self.handle, viewed))
            if not self.is_open:
                return
            viewed = viewed and bool(result.error)  # report the user's viewing only once
            if result.error and self._last_result is not None and self._last_result.lines:
                # Keep the last screen, labelled as old.
                result = RemoteAgentScreen(self._last_result.lines, result.error)
            else:
                self._fetched_at = self.machine_state.now()
            self._last_result = result
            self.get_cached_child("far-text", TextViewer).show_text("\n".join(result.lines), note=result.error)
            self.refresh_on_clock_tick()
            await asyncio.sleep(POLL_SECS)

    def refresh_on_clock_tick(self) -> None:
        """Update the label that says how long ago the remote screen was fetched."""
        if self.is_open:
            self._show_header()

    def _show_header(self) -> None:
        agent = self.machine_state.fleet.registry_entries.get(self.handle)
        result = self._last_result
        host = agent.host if agent is not None else ""
        if result is None:
            status = "loading …"
        elif result.error:
            status = (
                f"as of {format_age(self.machine_state.now() - self._fetched_at)} ago"
                if result.lines
                else "nothing to show"
            )
        else:
            status = "read-only"
        title = show.fill_markup_template(
            " [b]@$handle[/] on [b]$host[/]  [$faint]$status[/]", handle=self.handle, host=host, status=status
        )
        self.set_widget_text("far-head", title)

    def action_messages(self) -> None:
        self.app.push_screen(MessagesScreen(self.machine_state, self.handle, only_agent=True))
