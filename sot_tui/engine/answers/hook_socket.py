"""The socket on which agents' hooks wait for the user's answers, and Claude Code's plugin waits for prompts.

Each request names an agent session, and is accepted only from a process that descends from that agent. The answer is
sent only on the connection that made the request. A client of this socket cannot itself answer a request or send a
prompt.

See docs/internals/agent-integration.md.
"""

import asyncio
import os
from collections.abc import Callable
from contextlib import suppress

from sot_tui.base import jsonline, paths, peers, processes
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.client import endpoints, hook_to_engine
from sot_tui.engine.control_socket import listener as listeners
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_next_poll
from sot_tui.hooks.hook_input import HookInput
lazy from sot_tui.engine.answers.hook_requests import HookRequestHandler
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.prompts.plugin_route import ClaudePluginConnections

REQUEST_TIMEOUT_SECS = 10.0
SOCKET_CHECK_SECS = 10.0


class HookSocketServer:
    """Accepts connections from agent hooks and from the Claude Code plugin."""

    def __init__(self, core: EngineCore, requests: HookRequestHandler, plugins: ClaudePluginConnections) -> None:
        self._core = core
        self._requests = requests
        self._plugins = plugins
        self._tasks: set[asyncio.Task[None]] = set()

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Serve until cancelled. Raises UnreadableError if the socket file is removed or replaced."""
        home = self._core.home
        listener = await listeners.await_listener_or_close_on_cancel(
            home, self._core.run_in_thread("storage", self._open_socket)
        )
        try:
            server = await asyncio.start_unix_server(
                self._on_connection, sock=listener.socket, limit=hook_to_engine.LINE_BYTES, start_serving=False
            )
            try:
                await server.start_serving()
                while await self._core.run_in_thread("storage", lambda: listeners.owns_socket_file(home, listener)):
                    mark_healthy()
                    await wait_for_next_poll(SOCKET_CHECK_SECS)
            finally:
                server.close()
            raise UnreadableError(f"{listener.path} is not this engine's socket any more")
        finally:
            listeners.close_control_socket(home, listener)
            await cancel_and_wait(*self._tasks)
            self._requests.close()

    def _open_socket(self) -> listeners.ControlSocketListener:
        home = self._core.home
        path = paths.answer_socket_path(paths.tui_state_folder(self._core.environ))
        paths.make_folder(home.disk, os.path.dirname(path))
        shared_dir = os.path.dirname(paths.fallback_socket_folder())
        if path.startswith(f"{shared_dir}/") and not endpoints.is_private_dir(home, shared_dir):
            raise RefusedError(
                f"{shared_dir} is not private, so no socket is opened there. Make it yours, with mode 700"
            )
        return listeners.open_control_socket(home, path)

    def _on_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(self._serve_connection(reader, writer), name="sot-hook")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: writer.close())

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, ValueError, RecursionError, jsonline.StrictJsonError):
            if peers.is_peer_same_user(writer.get_extra_info("socket")):
                async with asyncio.timeout(REQUEST_TIMEOUT_SECS):
                    line = await reader.readline()
                if line == hook_to_engine.PROMPT_CHANNEL:
                    pid = peers.get_peer_pid(writer.get_extra_info("socket"))
                    parent = await self._core.run_in_thread("storage", lambda: next(processes.iter_ancestors(pid), 0))
                    await self._plugins.serve_plugin_connection(parent, reader, writer)
                    return
                pid = peers.get_peer_pid(writer.get_extra_info("socket"))
                await self._requests.serve_hook_request(HookInput(jsonline.decode_object(line)), pid, reader, writer)
                if not reader.at_eof():
                    writer.write(b"\n")  # means "no answer"; after a plain disconnect the hook would try again
