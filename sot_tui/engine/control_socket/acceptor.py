"""Accepts the control socket's connections: only from this account, and only so many."""

import asyncio
import socket
from collections.abc import Callable
from contextlib import suppress

from sot_tui.base import peers, processes
from sot_tui.base.records import Record
from sot_tui.engine.control_socket import listener as listeners

CONNECTIONS_LIMIT = 512
"""The most concurrent connections. A further one is closed at once, unless another process holds too many."""
ACCEPT_PAUSE_SECS = 0.1
"""The pause before accepting again after running out of file descriptors."""


class _AcceptedSocket(Record):
    """A client's socket, and the id of the process at its other end."""

    pid: int
    socket: socket.socket


class ConnectionAcceptor:
    def __init__(
        self, serve: Callable[[socket.socket, int], asyncio.Task[None] | None], log_rejection: Callable[..., None]
    ) -> None:
        """`serve` takes a socket and its peer's pid. It returns the connection's task, or None during shutdown."""
        self._serve = serve
        self._log_rejection = log_rejection
        self._connection_tasks: dict[asyncio.Task[None], _AcceptedSocket] = {}
        """One task per connection, recorded on accept so that a burst cannot exceed the limit."""

    async def accept_connections(self, listener: socket.socket) -> None:
        while True:
            try:
                accepted = await listeners.accept_connection(listener)
            except OSError as error:
                self._log_rejection(f"a connection could not be accepted: {error.strerror}")
                await asyncio.sleep(ACCEPT_PAUSE_SECS)
                continue
            self._start_serving_connection(accepted)
            await asyncio.sleep(0)  # yield to the loop: accept does not suspend while connections are waiting

    def _start_serving_connection(self, accepted: socket.socket) -> None:
        """Start serving an accepted socket, unless its peer is another account or there are too many connections."""
        try:
            is_own_account = peers.is_peer_same_user(accepted)
            pid = peers.get_peer_pid(accepted)
        except OSError:
            accepted.close()
            return
        if not is_own_account:
            self._log_rejection("a process of another account was turned away from the control socket")
            accepted.close()
            return
        is_full = len(self._connection_tasks) >= CONNECTIONS_LIMIT
        if is_full and not self._evict_connection_of_busiest_client(pid):
            self._log_rejection(f"there are {CONNECTIONS_LIMIT} connections; one more was turned away")
            accepted.close()
            return
        task = self._serve(accepted, pid)
        if task is None:
            accepted.close()
            return
        self._connection_tasks[task] = _AcceptedSocket(pid, accepted)
        task.add_done_callback(lambda done: self._connection_tasks.pop(done, None))

    def _evict_connection_of_busiest_client(self, pid: int) -> bool:
        """Close one connection to make room for a new one from process `pid`. Return whether one was closed.

        Only a connection of a process that has too many open is closed.
        """
        connected_pids = [accepted.pid for accepted in self._connection_tasks.values()]
        index = processes.choose_connection_to_evict(connected_pids, pid)
        if index is None:
            return False
        task = list(self._connection_tasks)[index]
        evicted = self._connection_tasks.pop(task)
        with suppress(OSError):
            evicted.socket.shutdown(socket.SHUT_RDWR)
        self._log_rejection("a connection was closed to make room", f": process {evicted.pid} holds too many")
        return True
