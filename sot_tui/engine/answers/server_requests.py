"""Mirrors the open requests of Codex's servers into the engine's pending requests.

After a sub-agent's request is answered through the server, Codex leaves its dialog open, so the agent would again be
listed as waiting. It is closed by choosing No, which the server ignores. This works only in our own terminals.
"""

from collections.abc import Callable, Sequence
from functools import partial

from sot_tui.agents.channels.effects import DENY
from sot_tui.engine.answers.pending import NOT_CONFIRMED, TOO_LATE, PendingRequest, PendingRequests
from sot_tui.engine.client import AnswerDialog
from sot_tui.fleet import needs
from sot_tui.fleet.values.requests import SERVER
from sot_tui.wake.choices import ParsedDialog
lazy from sot_tui.agents.adapters.server import AgentServer, ServerRequest
lazy from sot_tui.agents.channels.request_form import ReplyToAgentRequest
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.terminals.dialogs import TerminalDialogController
lazy from sot_tui.engine.terminals.row_manager import RowManager


class ServerRequestTracker:
    """Lists the pending requests of Codex's servers, and sends the user's answers back.

    The server connections may be used only from the worker thread that scans sessions. The constructor argument
    `in_scan_thread` runs a function in that thread.
    """

    def __init__(
        self, requests: PendingRequests, in_scan_thread: ThreadRunner, subagent_dialogs: SubagentDialogCloser
    ) -> None:
        self._requests = requests
        self._in_scan_thread = in_scan_thread
        self._subagent_dialogs = subagent_dialogs
        self._pending: dict[int, PendingRequest] = {}
        """Keyed by `id()` of the unhashable `ServerRequest`. Each entry's `send` keeps that object alive."""

    def sync_with_open_requests(self, open_requests: Sequence[tuple[AgentServer, ServerRequest]]) -> None:
        """Update the dashboard's list of pending requests to match the requests that Codex servers are waiting on."""
        for settled in self._pending.keys() - {id(server_request) for _, server_request in open_requests}:
            self._requests.remove(self._pending.pop(settled))
        for server, server_request in open_requests:
            if id(server_request) not in self._pending:
                request_id = needs.make_attention_item_id(
                    server_request.thread, server_request.turn, server_request.item, server_request.number
                )
                send = partial(self._send_reply, server, server_request)
                request = PendingRequest(
                    request_id,
                    server_request.session,
                    server_request.asker,
                    SERVER,
                    server_request.since,
                    server_request.form,
                    send,
                )
                self._pending[id(server_request)] = request
                self._requests.add(request)

    async def _send_reply(self, server: AgentServer, server_request: ServerRequest, reply: ReplyToAgentRequest) -> str:
        leftover = None
        if server_request.asker:
            leftover = await self._subagent_dialogs.find_keypress_to_close_dialog(
                server_request.session, server_request.asker
            )
        try:
            if not await self._in_scan_thread(server.answer_request, server_request, reply):
                return TOO_LATE
        except OSError:
            return NOT_CONFIRMED
        if leftover:
            await self._subagent_dialogs.press_key_to_close_dialog(leftover)
        return ""


class SubagentDialogCloser:
    """Closes the dialog that Codex leaves on screen after a sub-agent's request was answered through its server.

    Call `find_keypress_to_close_dialog` before sending the answer, so that the sub-agent's next request is not mistaken
    for this one.
    """

    def __init__(
        self, core: EngineCore, dialogs: TerminalDialogController, rows: Callable[[], RowManager | None]
    ) -> None:
        self._core = core
        self._dialogs = dialogs
        self._rows = rows

    async def find_keypress_to_close_dialog(self, session: str, subagent: str) -> AnswerDialog | None:
        """Return the command that closes a sub-agent's dialog by choosing No.

        Returns None unless the sub-agent has exactly one open request and its dialog is on screen.
        """
        fleet = self._core.fleet
        rows = self._rows()
        row = next((known.row for known in fleet.sessions.values() if known.id == session and known.row), None)
        count = sum((request.session, request.asker) == (session, subagent) for request in fleet.requests.values())
        if not rows or not row or count != 1:
            return None
        dialog = await self._dialogs.read_parsed_dialog(rows, row, enlarge=True)
        if not isinstance(dialog, ParsedDialog) or dialog.option_effects[-1] != DENY:
            return None
        # A sub-agent's dialog names it in the first line below the title.
        details = [line.split() for line in dialog.lines[1:] if line.strip()]
        if not details or details[0][:2] != ["Thread:", subagent]:
            return None
        return AnswerDialog(row, dialog.option_number_keys[-1], dialog.lines)

    async def press_key_to_close_dialog(self, keypress: AnswerDialog) -> None:
        """Close a sub-agent's dialog by sending `keypress`, unless the screen now shows something else.

        Get `keypress` from `find_keypress_to_close_dialog`.
        """
        rows = self._rows()
        if rows:
            await self._dialogs.answer_dialog(rows, keypress)
