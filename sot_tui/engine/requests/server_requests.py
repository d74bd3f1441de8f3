"""Mirrors the open requests of Codex's servers into the engine's pending requests."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from sot_tui.engine.requests.pending import NOT_CONFIRMED, TOO_LATE, PendingRequest, PendingRequests
from sot_tui.fleet import needs
from sot_tui.fleet.values import SERVER

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.adapters.server import AgentServer, ServerRequest
    from sot_tui.agents.doors.request_form import ReplyToAgentRequest
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.engine.requests.subagent_dialogs import SubagentDialogCloser


class ServerRequestTracker:
    """Lists the pending requests of Codex's servers, and sends the user's answers back.

    The server connections may be used only from the worker thread that scans sessions. The constructor argument
    `in_scan_thread` runs a function in that thread.
    """

    def __init__(
        self, requests: PendingRequests, in_scan_thread: ThreadRunner, subagent_dialogs: SubagentDialogCloser
    ) -> None:
        self._requests, self._in_scan_thread, self._subagent_dialogs = requests, in_scan_thread, subagent_dialogs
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
        leftover = (
            await self._subagent_dialogs.find_keypress_to_close_dialog(server_request.session, server_request.asker)
            if server_request.asker
            else None
        )
        try:
            if not await self._in_scan_thread(partial(server.answer_request, server_request, reply)):
                return TOO_LATE
        except OSError:
            return NOT_CONFIRMED
        if leftover:
            await self._subagent_dialogs.press_key_to_close_dialog(leftover)
        return ""
