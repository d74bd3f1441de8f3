"""Delivers prompts to Codex through its server, or through `codex queue` if it runs without one."""

from __future__ import annotations

import subprocess
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from sot_tui.agents.report import ERROR, IDLE
from sot_tui.agents.sessions import codex_turns
from sot_tui.agents.sessions.session import INTERRUPTED
from sot_tui.base.errors import Refused
from sot_tui.comm.facts import USER
from sot_tui.engine.doors.notices import by_command
from sot_tui.engine.prompts import route
from sot_tui.engine.prompts.delivery import Delivery, Status
from sot_tui.engine.prompts.route import Readiness
from sot_tui.hooks.hook_events import origin_of

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.agents.sessions.codex_server import Server
    from sot_tui.agents.sessions.session import Session
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.session_watch import SessionWatch
    from sot_tui.fleet.queue_file import Prompt

T = TypeVar("T")

ATTEMPT = "server:"

_STOPS = {"interrupted": route.ESC, "failed": route.ERROR}
_NO_SERVER = "its server does not answer"


class ServerRoute:
    """Delivers prompts to one thread on a Codex server."""

    def __init__(self, sessions: SessionWatch, thread: str) -> None:
        self._sessions, self._thread = sessions, thread
        self.attempt = ATTEMPT + thread

    async def look(self) -> Readiness:
        """Query the server, which is more up to date than the fleet."""
        try:
            turns = await self._call(codex_turns.latest_turns)
        except OSError:
            return Readiness(obstacle=_NO_SERVER)
        except Refused as refused:
            return Readiness(obstacle=refused.sentence)
        if turns is None:
            return Readiness(busy=True)
        by_user = [turn for turn in turns if origin_of(turn.prompt) == USER]
        return route.after((turn.id, _STOPS.get(turn.status, ""), turn.answer) for turn in turns[:1] + by_user[:1])

    async def deliver(self, prompt: Prompt) -> Delivery:
        """Start a turn with the prompt."""
        try:
            started = await self._call(partial(codex_turns.start, text=prompt.text, message_id=prompt.id))
        except Refused as refused:
            return Delivery(Status.FAILED, refused.sentence)
        except OSError:
            return Delivery(Status.UNKNOWN, _NO_SERVER)
        return Delivery(Status.DELIVERED if started else Status.NOT_NOW)

    async def recover(self, prompt: Prompt) -> Delivery | None:
        """Look for the prompt in the thread's turns. Return None if the server cannot tell yet."""
        if codex_turns.slash_command(prompt.text):
            return Delivery(Status.UNKNOWN, "Codex did not confirm it")
        try:
            has_message = await self._call(partial(codex_turns.has_message, message_id=prompt.id))
        except (OSError, Refused):
            return None
        return None if has_message is None else Delivery(Status.DELIVERED if has_message else Status.NOT_NOW)

    async def _call(self, function: Callable[[Server, str], T]) -> T:
        def call() -> T:
            server = next((server for server in self._sessions.servers() if server.has(self._thread)), None)
            if server is None:
                raise Refused(_NO_SERVER)
            return function(server, self._thread)

        return await self._sessions.speak(call)


class CommandRoute:
    """Delivers prompts with `codex queue`, to a session started with `--no-daemon` in another terminal."""

    attempt = "command"

    def __init__(self, session: Session, blocking: InThread) -> None:
        self._session, self._blocking = session, blocking

    async def look(self) -> Readiness:
        """Judge readiness from the state in the session's log."""
        report = self._session.report
        if (report.state, report.kind) == (IDLE, INTERRUPTED):
            return Readiness(obstacle="without a server, Codex takes the first prompt after Esc only in its terminal")
        return Readiness(busy=report.state not in {IDLE, ERROR})

    async def deliver(self, prompt: Prompt) -> Delivery:
        """Put a prompt into Codex's own queue, from which an idle session takes it within seconds."""
        if command := codex_turns.slash_command(prompt.text):
            return Delivery(Status.FAILED, f"Codex takes /{command[0]} only in its own terminal")
        try:
            taken = await self._blocking(partial(by_command, self._session, prompt.text))
        except subprocess.TimeoutExpired:
            return Delivery(Status.UNKNOWN, "Codex did not confirm it")
        except (OSError, ValueError):
            taken = False
        return Delivery(Status.DELIVERED) if taken else Delivery(Status.FAILED, "codex queue did not take it")
