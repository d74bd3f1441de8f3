"""The socket on which hooks wait for answers and Claude Code's plugin waits for prompts.

A request is accepted only from a descendant of the agent whose session it names, and is answered only on its own
connection. Clients of this socket cannot answer requests or send prompts.

See docs/internals/agent-integration.md.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.base import jsonline, paths, peers, processes
from sot_tui.base.errors import Refused, Unreadable
from sot_tui.engine.control import listener as listeners
from sot_tui.engine.duties import give_up
from sot_tui.hooks.hook_input import Input
from sot_tui.wire import endpoints, hook_to_engine

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import Core
    from sot_tui.engine.doors.hook_requests import HookRequests
    from sot_tui.engine.prompts.plugin_route import PluginChannels

SAY_SECS = 10.0
PATH_SECS = 10.0


class HookDoor:
    """Accepts connections from agent hooks and from the Claude Code plugin."""

    def __init__(self, core: Core, requests: HookRequests, plugins: PluginChannels) -> None:
        self._core, self._requests, self._plugins = core, requests, plugins
        self._tasks: set[asyncio.Task[None]] = set()

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Serve until cancelled. Raises Unreadable if the socket file is removed or replaced."""
        home = self._core.home
        listener = await listeners.opened(home, self._core.run("desk", self._listen))
        try:
            server = await asyncio.start_unix_server(
                self._connected, sock=listener.socket, limit=hook_to_engine.LINE_BYTES, start_serving=False
            )
            try:
                await server.start_serving()
                while await self._core.run("desk", lambda: listeners.is_there(home, listener)):
                    mark_healthy()
                    await asyncio.sleep(PATH_SECS)
            finally:
                server.close()
            raise Unreadable(f"{listener.path} is not this engine's socket any more")
        finally:
            listeners.close(home, listener)
            await give_up(*self._tasks)
            self._requests.close()

    def _listen(self) -> listeners.Listener:
        home, path = self._core.home, paths.door_socket(paths.own_state(self._core.environ))
        paths.make_folder(home.disk, os.path.dirname(path))
        shared_dir = os.path.dirname(paths.short_lanes())
        if path.startswith(f"{shared_dir}/") and not endpoints.is_private(home, shared_dir):
            raise Refused(f"{shared_dir} is not private, so no socket is opened there")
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
                pid = peers.process_of(writer.get_extra_info("socket"))
                await self._requests.serve(Input(jsonline.decode_object(line)), pid, reader, writer)
                if not reader.at_eof():
                    writer.write(b"\n")  # means "no answer"; after a plain disconnect the hook would try again
