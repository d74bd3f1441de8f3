"""Reads the numbered options of a Claude Code dialog from our terminal or from tmux, without typing."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.agents.doors import claude_choices
from sot_tui.agents.sessions import tmux_panes
from sot_tui.engine.rows.lane_client import LaneGone
from sot_tui.fleet.needs import is_about
from sot_tui.wake import choices
from sot_tui.wake.terminal import Terminal

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.agents.sessions.session import Session
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.wake.terminal import Screen

READS, PAUSE_SECS = 12, 0.08
"""The hook may fire a few frames before the dialog is drawn."""


class DialogLabels:
    """Reads the option labels of a permission dialog from a session's screen."""

    def __init__(self, environ: Mapping[str, str], rows: Callable[[], Rows | None], in_thread: InThread) -> None:
        self._environ, self._rows, self._in_thread = environ, rows, in_thread

    async def read(self, session: Session, subject: str) -> tuple[str, ...]:
        """Return the option labels of the dialog about `subject`, a command or file name.

        The result is empty if the dialog does not appear or its options are not numbered.
        """
        for _ in range(READS):
            if (screen := await self._screen(session)) is None:
                break
            offer = choices.offered(screen)
            if offer and is_about(offer.matter, subject):
                if not offer.numbered:
                    break
                if claude_choices.ends_with_refusal(offer.labels):
                    return offer.labels
            await asyncio.sleep(PAUSE_SECS)
        return ()

    async def _screen(self, session: Session) -> Screen | None:
        if session.tmux_socket and session.pane:
            return await self._in_thread(lambda: self._pane(session))
        rows = self._rows()
        if capsule := rows.lane(session.row) if rows and session.row else None:
            with suppress(LaneGone):
                return (await capsule.snapshot()).screen
        return None

    def _pane(self, session: Session) -> Screen | None:
        columns, lines = tmux_panes.capture(session.tmux_socket, session.pane, self._environ)
        if not lines:
            return None
        terminal = Terminal(columns, len(lines), history=0)
        terminal.feed("\r\n".join(lines).encode(errors="replace"), 0.0)
        return terminal.snapshot(0.0)
