"""Keeps the open requests of Codex's servers among the engine's requests."""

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
    """The connections belong to the thread that scans sessions; `speak` runs a function there."""

    def __init__(self, requests: Requests, speak: InThread, leftovers: SubagentDialogs) -> None:
        self._requests, self._speak, self._leftovers = requests, speak, leftovers
        self._waiting: dict[int, Waiting] = {}
        """By the identity of the `Asked`, which is not hashable. Each entry's `send` keeps that object alive."""

    def seen(self, found: Sequence[tuple[Server, Asked]]) -> None:
        """Add and remove requests, so that they match those that a scan has found."""
        for settled in self._waiting.keys() - {id(asked) for _, asked in found}:
            self._requests.remove(self._waiting.pop(settled))
        for server, asked in found:
            if id(asked) not in self._waiting:
                name = needs.id_of(asked.thread, asked.turn, asked.item, asked.number)
                send = partial(self._send, server, asked)
                request = Waiting(name, asked.session, asked.asker, needs.SERVER, asked.since, asked.form, send)
                self._waiting[id(asked)] = request
                self._requests.add(request)

    async def _send(self, server: Server, asked: Asked, reply: Reply) -> str:
        leftover = await self._leftovers.find(asked.session, asked.asker) if asked.asker else None
        try:
            if not await self._speak(partial(server.answer, asked, reply)):
                return TOO_LATE
        except OSError:
            return NOT_KNOWN
        if leftover:
            await self._leftovers.close(leftover)
        return ""
