"""The socket at which hooks wait for answers (docs/doors.md), and Claude Code's plugin waits for prompts.

A request is taken only from a process below the agent of the session that it names, lives as long as its connection,
and is answered on that connection alone. Nothing that is sent here answers or prompts anything.
"""

from __future__ import annotations

import asyncio
import json
import os
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.agents.doors import hook_forms
from sot_tui.agents.sessions.session import moment, text
from sot_tui.base import jsonline, paths, peers, processes
from sot_tui.base.errors import Refused, Unreadable
from sot_tui.engine.control import listener as listeners
from sot_tui.engine.doors.requests import NOT_KNOWN, TOO_LATE, Waiting
from sot_tui.engine.duties import give_up, until
from sot_tui.fleet import needs
from sot_tui.hooks.hook_input import Input
from sot_tui.wire import endpoints, hook_to_engine

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.agents.doors.request_form import Reply
    from sot_tui.engine.core import Core
    from sot_tui.engine.doors.requests import Requests
    from sot_tui.engine.prompts.plugin_route import PluginChannels
    from sot_tui.engine.session_watch import SessionWatch

SAY_SECS = 10.0
"""Seconds that a hook has for its request, and for its word that it took the answer."""
PATH_SECS = 10.0
MOST_OF_ONE = 32
"""Requests of one session at a time; further ones are left to its terminal."""


class HookDoor:
    """The duty."""

    def __init__(self, core: Core, requests: Requests, sessions: SessionWatch, plugins: PluginChannels) -> None:
        self._core, self._requests, self._sessions, self._plugins = core, requests, sessions, plugins
        self._tasks: set[asyncio.Task[None]] = set()
        self._open = Counter[str]()

    async def run(self, well: Callable[[], None]) -> None:
        """Listen for ever."""
        home = self._core.home
        listener = await listeners.opened(home, self._core.run("desk", self._listen))
        try:
            server = await asyncio.start_unix_server(
                self._connected, sock=listener.socket, limit=hook_to_engine.LINE_BYTES, start_serving=False
            )
            try:
                await server.start_serving()
                while await self._core.run("desk", lambda: listeners.is_there(home, listener)):
                    well()
                    await asyncio.sleep(PATH_SECS)
            finally:
                server.close()
            raise Unreadable(f"{listener.path} is not this engine's socket any more")
        finally:
            listeners.close(home, listener)
            await give_up(*self._tasks)

    def _listen(self) -> listeners.Listener:
        home, path = self._core.home, paths.door_socket(paths.own_state(self._core.environ))
        paths.make_folder(home.disk, os.path.dirname(path))
        above = os.path.dirname(paths.short_lanes())
        if path.startswith(f"{above}/") and not endpoints.is_private(home, above):
            raise Refused(f"{above} is not private, so no socket is opened there")
        return listeners.listen(home, path)

    def _connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self._attend(reader, writer), name="sot-hook")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: writer.close())

    async def _attend(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, ValueError, RecursionError, jsonline.NotStrict):
            if peers.is_own(writer.get_extra_info("socket")):
                async with asyncio.timeout(SAY_SECS):
                    line = await reader.readline()
                if line == hook_to_engine.PROMPT_CHANNEL:
                    pid = peers.process_of(writer.get_extra_info("socket"))
                    parent = await self._core.run("desk", lambda: next(processes.above(pid), 0))
                    await self._plugins.serve(parent, reader, writer)
                    return
                await self._offer(Input(jsonline.decode_object(line)), reader, writer)
                writer.write(b"\n")  # there is no answer to be had here; a connection that just ends is tried again

    async def _offer(self, said: Input, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Keep a request in the list until its hook ends, or has no more reason to wait."""
        core, pid, event = self._core, peers.process_of(writer.get_extra_info("socket")), said.below("event")
        table, over, taken = catalog.table_of(said.text("agent")), asyncio.Event(), False

        def is_unwanted() -> bool:
            return said.is_true("hidden") and not core.fleet.away

        async def send(reply: Reply) -> str:
            writer.write(json.dumps(reply.data).encode() + b"\n")
            if not await until(over, SAY_SECS):
                return NOT_KNOWN
            return "" if taken else TOO_LATE

        async def listen() -> None:
            nonlocal taken
            with suppress(OSError):
                taken = await reader.read(len(hook_to_engine.TAKEN)) == hook_to_engine.TAKEN
            over.set()

        form = hook_forms.form_of(table.key, event.fields)
        if not (form and form.is_whole) or is_unwanted() or not await self._is_of(pid, table.key, event.session):
            return
        since = min(moment(said.fields.get("since")), core.home.clock.now())
        asker = text(event.fields, "agent_id") and (text(event.fields, "agent_type") or "a sub-agent")
        name = needs.id_of(pid, said.fields)
        if name in core.fleet.requests or self._open[event.session] >= MOST_OF_ONE:
            return
        one = Waiting(name, event.session, asker, needs.HOOK, since, form, send)
        listening = asyncio.create_task(listen())
        unheard = core.listen(lambda: over.set() if is_unwanted() and not one.answered else None)
        self._open += Counter([one.session])
        self._requests.add(one)
        try:
            await over.wait()
        finally:
            unheard()
            self._open -= Counter([one.session])
            self._requests.remove(one)
            await give_up(listening)

    async def _is_of(self, pid: int, agent: str, session: str) -> bool:
        """Tell whether a process runs below the agent of a session, which may be too new for the last look."""
        above = await self._core.run("desk", lambda: set(processes.above(pid)))

        def is_known() -> bool:
            known = self._core.fleet.sessions.values()
            return any((one.agent, one.id) == (agent, session) and one.pid in above for one in known)

        if not is_known():
            await self._sessions.look_again()
        return is_known()
