"""What Codex' servers ask, kept among the requests. Their connections belong to the thread that looks at sessions."""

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
    from sot_tui.engine.executors import InThread


class ServerDoor:
    """Follows the looks; `speak` runs work in that thread."""

    def __init__(self, requests: Requests, speak: InThread) -> None:
        self._requests, self._speak = requests, speak
        self._waiting: dict[tuple[Server, Asked], Waiting] = {}

    def seen(self, found: Sequence[tuple[Server, Asked]]) -> None:
        """Take what a look has found."""
        for gone in self._waiting.keys() - found:
            self._requests.remove(self._waiting.pop(gone))
        for server, asked in found:
            if (server, asked) not in self._waiting:
                name = needs.id_of(asked.thread, asked.turn, asked.item, asked.number)
                send = partial(self._send, server, asked)
                one = Waiting(name, asked.session, asked.asker, needs.SERVER, asked.since, asked.form, send)
                self._waiting[server, asked] = one
                self._requests.add(one)

    async def _send(self, server: Server, asked: Asked, reply: Reply) -> str:
        try:
            return "" if await self._speak(partial(server.answer, asked, reply)) else TOO_LATE
        except OSError:
            return NOT_KNOWN
