"""Reads the numbered options of a permission dialog from a sot-tui terminal or a tmux pane, without typing."""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sessions import tmux_panes
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleUnreachable
from sot_tui.fleet.needs import dialog_contains_text
from sot_tui.wake import choices
from sot_tui.wake.terminal import ScreenSnapshot, TerminalEmulator
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.terminals.row_manager import RowManager

MAX_READS = 20
PAUSE_SECS = 0.08
"""The hook fires before the dialog is drawn: by half a second, and at times by a whole second."""


class DialogLabelReader:
    """Reads the option labels of a permission dialog from a session's screen."""

    def __init__(
        self, environ: Mapping[str, str], rows: Callable[[], RowManager | None], in_thread: ThreadRunner
    ) -> None:
        self._environ = environ
        self._rows = rows
        self._in_thread = in_thread

    async def read_option_labels(self, session: Session, subject: str) -> tuple[str, ...]:
        """Return the option labels of the dialog about `subject`, a command or file name.

        The result is empty if the dialog does not appear or its options are not numbered.
        """
        for _ in range(MAX_READS):
            screen = await self._capture_screen(session)
            if screen is None:
                break
            parsed = choices.parse_dialog(screen)
            if parsed and dialog_contains_text(parsed.body, subject):
                if not parsed.numbered:
                    break
                if get_adapter(session.agent).is_dialog_complete(parsed.labels):
                    return parsed.labels
            await asyncio.sleep(PAUSE_SECS)
        return ()

    async def _capture_screen(self, session: Session) -> ScreenSnapshot | None:
        if session.tmux_socket and session.pane:
            return await self._in_thread(lambda: self._capture_tmux_pane(session))
        rows = self._rows()
        capsule = rows.get_capsule_client(session.row) if rows and session.row else None
        if capsule:
            with suppress(CapsuleUnreachable):
                return (await capsule.fetch_screen_snapshot()).screen
        return None

    def _capture_tmux_pane(self, session: Session) -> ScreenSnapshot | None:
        columns, lines = tmux_panes.capture_pane_lines(session.tmux_socket, session.pane, self._environ)
        if not lines:
            return None
        terminal = TerminalEmulator(columns, len(lines), history=0)
        terminal.feed("\r\n".join(lines).encode(errors="replace"), 0.0)
        return terminal.snapshot(0.0)
