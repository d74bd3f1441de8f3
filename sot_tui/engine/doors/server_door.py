"""Mirrors the open requests of Codex's servers into the engine's pending requests."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from sot_tui.engine.doors.requests import NOT_KNOWN, TOO_LATE, Waiting
from sot_tui.fleet import needs

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.agents.doors.request_form import Reply
    from sot_tui.agents.sessions.codex_server import Asked, Server
    from sot_tui.engine.doors.requests import Requests
    from sot_tui.engine.doors.subagent_dialogs import SubagentDialogs
    from sot_tui.engine.executors import InThread


class ServerDoor:
    """Lists and answers the requests of Codex's servers.

    The connections belong to the thread that scans sessions, and `in_scan_thread` runs a function there.
    """

    def __init__(self, requests: Requests, in_scan_thread: InThread, subagent_dialogs: SubagentDialogs) -> None:
        self._requests, self._speak, self._leftovers = requests, in_scan_thread, subagent_dialogs
        self._waiting: dict[int, Waiting] = {}
        """Keyed by `id()` of the unhashable `Asked`. Each entry's `send` keeps that object alive."""

    def seen(self, open_requests: Sequence[tuple[Server, Asked]]) -> None:
        """Add and remove pending requests to match the result of a scan."""
        for settled in self._waiting.keys() - {id(server_request) for _, server_request in open_requests}:
            self._requests.remove(self._waiting.pop(settled))
        for server, server_request in open_requests:
            if id(server_request) not in self._waiting:
                request_id = needs.id_of(
                    server_request.thread, server_request.turn, server_request.item, server_request.number
                )
                send = partial(self._send, server, server_request)
                request = Waiting(
                    request_id,
                    server_request.session,
                    server_request.asker,
                    needs.SERVER,
                    server_request.since,
                    server_request.form,
                    send,
                )
                self._waiting[id(server_request)] = request
                self._requests.add(request)

    async def _send(self, server: Server, server_request: Asked, reply: Reply) -> str:
        leftover = (
            await self._leftovers.find(server_request.session, server_request.asker) if server_request.asker else None
        )
        try:
            if not await self._speak(partial(server.answer, server_request, reply)):
                return TOO_LATE
        except OSError:
            return NOT_KNOWN
        if leftover:
            await self._leftovers.close(leftover)
        return ""
