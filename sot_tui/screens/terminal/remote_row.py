"""A read-only view of an agent's terminal on another machine, fetched from that machine's daemon.

The screen polls while it is open, and reports when the machine does not answer. Only one request is in flight at a
time, so a slow machine delays nothing but this view.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from textual import work

from sot_tui.base.clock import age_text
from sot_tui.engine.client import FarScreen, LookElsewhere
from sot_tui.fleet.values import Stance
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Place
from sot_tui.screens.messages.mail import MailScreen
from sot_tui.screens.widgets.reader import Reader
from sot_tui.screens.widgets.status_lines import KeyLine, LockBanner, MessageLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.screens.desk import Desk

AGAIN_SECS = 2.0
"""The delay between a response and the next request."""


class RemoteRowScreen(Place[None]):
    """Shows the terminal of an agent on another machine."""

    WHERE = Where.FAR
    AUTO_FOCUS = "#far-text"

    def __init__(self, desk: Desk, handle: str) -> None:
        super().__init__(desk)
        self.handle = handle
        self._found: FarScreen | None = None
        self._at = 0.0

    def compose(self) -> ComposeResult:
        yield show.Words(id="far-head")
        yield LockBanner(self.desk)
        yield Reader(id="far-text")
        yield MessageLine(self.desk)
        yield KeyLine(Where.FAR)

    def on_mount(self) -> None:
        self._show()
        self._look()

    @work(group="far", exclusive=True, exit_on_error=False)
    async def _look(self) -> None:
        viewed = self.desk.fleet.stance is Stance.HOST
        while True:
            result = await self.desk.client.do(LookElsewhere(self.handle, viewed))
            if not self.is_open:
                return
            viewed = viewed and bool(result.fault)  # report the user's viewing only once
            if result.fault and self._found is not None and self._found.lines:
                result = FarScreen(self._found.lines, result.fault)  # keep the last screen, labelled as old
            else:
                self._at = self.desk.now()
            self._found = result
            self.piece("far-text", Reader).read("\n".join(result.lines), note=result.fault)
            self.time_passed()
            await asyncio.sleep(AGAIN_SECS)

    def time_passed(self) -> None:
        """Update the age of the shown screen."""
        if self.is_open:
            self._show()

    def _show(self) -> None:
        agent, result = self.desk.fleet.agents.get(self.handle), self._found
        host = agent.host if agent is not None else ""
        if result is None:
            status = "loading …"
        elif result.fault:
            status = f"as of {age_text(self.desk.now() - self._at)} ago" if result.lines else "nothing to show"
        else:
            status = "read-only"
        title = show.ours(
            " [b]@$handle[/] on [b]$host[/]  [$faint]$told[/]", handle=self.handle, host=host, told=status
        )
        self.put("far-head", title)

    def action_open_mail(self) -> None:
        self.app.push_screen(MailScreen(self.desk, self.handle))
