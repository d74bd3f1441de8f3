"""Closes a Codex sub-agent's dialog after its request was answered through the Codex server.

Codex leaves the dialog open, so the agent would again be listed as waiting for the user. The dialog is closed by
choosing No, which the server ignores. This works only in terminals that sot-tui started.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.agents.doors.effects import DENY
from sot_tui.engine.client import AnswerDialog
from sot_tui.wake.choices import ParsedDialog

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import EngineCore
    from sot_tui.engine.rows.dialogs import TerminalDialogController
    from sot_tui.engine.rows.row_manager import RowManager


class SubagentDialogCloser:
    """Closes the dialog that Codex leaves on screen after a sub-agent's request was answered through its server.

    Call `find_keypress_to_close_dialog` before sending the answer, so that the sub-agent's next request is not mistaken
    for this one.
    """

    def __init__(
        self, core: EngineCore, dialogs: TerminalDialogController, rows: Callable[[], RowManager | None]
    ) -> None:
        self._core, self._dialogs, self._rows = core, dialogs, rows

    async def find_keypress_to_close_dialog(self, session: str, subagent: str) -> AnswerDialog | None:
        """Return the command that closes a sub-agent's dialog by choosing No.

        Returns None unless the sub-agent has exactly one open request and its dialog is on screen.
        """
        fleet, rows = self._core.fleet, self._rows()
        row = next((line.row for line in fleet.sessions.values() if line.id == session and line.row), None)
        count = sum((request.session, request.asker) == (session, subagent) for request in fleet.requests.values())
        offer = await self._dialogs.read_parsed_dialog(rows, row, enlarge=True) if rows and row and count == 1 else None
        if row is None or not isinstance(offer, ParsedDialog) or offer.option_effects[-1] != DENY:
            return None
        details = [line.split() for line in offer.lines[1:] if line.strip()]
        is_its_dialog = bool(details) and details[0][:2] == ["Thread:", subagent]
        return AnswerDialog(row, offer.option_number_keys[-1], offer.lines) if is_its_dialog else None

    async def press_key_to_close_dialog(self, keypress: AnswerDialog) -> None:
        """Close a sub-agent's dialog by sending `keypress`, unless the screen now shows something else.

        Get `keypress` from `find_keypress_to_close_dialog`.
        """
        if rows := self._rows():
            await self._dialogs.answer_dialog(rows, keypress)
