"""The capsule's socket server: accepts clients of the same user and buffers their requests and responses.

As on the control socket (docs/reference/socket.md), a connection from another user is closed unread, and a client that
stops reading is dropped after ten seconds. A client's next request is not read until its previous response has been
sent, so each client buffers at most one response and none can block the agent's output. Requests are handled in
`capsule_requests`.
"""

import os
import selectors
import socket
import stat
from collections.abc import Callable, Iterable
from contextlib import suppress

from sot_tui.base import paths, peers, processes
from sot_tui.base.records import Record
from sot_tui.engine.terminals.capsule import capsule_protocol
lazy from sot_tui.agents.terminal_status import TerminalStatus
lazy from sot_tui.base.disk import Disk

VIEWERS_LIMIT = 32
"""Maximum number of clients. A further one is refused, unless another process holds too many connections."""
STALL_SECS = 10.0
"""A client that reads nothing for this long is dropped (docs/reference/socket.md)."""
SHUTDOWN_SECS = 1.0
"""Timeout for sending the final event at shutdown."""

STATUS_INTERVAL_SECS = 0.02
"""Minimum interval between status events. The first is sent immediately, and bursts are throttled."""

_BACKLOG = 128
_BATCH_LINES = 64
"""Maximum requests handled per client in one loop iteration."""
_READ_BYTES = 1 << 16
_FULL_PAUSE_SECS = 1.0
"""How long to stop accepting connections after running out of file descriptors."""
_UMASK = 0o177


class CapsuleListenFailure(Record):
    """The capsule's socket could not be created."""

    reason: str


def create_listening_socket(disk: Disk, row: str) -> tuple[socket.socket, str] | CapsuleListenFailure:
    """Create a capsule's listening socket, and return it with its path.

    The caller must hold the terminal's lock. An existing socket file is replaced: since the caller got the lock, the
    process that created the file is gone.
    """
    path = paths.capsule_socket_path(row)
    folder = os.path.dirname(path)
    try:
        if folder == paths.fallback_socket_folder():
            paths.make_folder(disk, folder)
            for path_part in (os.path.dirname(folder), folder):
                info = disk.stat(path_part)
                if not stat.S_ISDIR(info.st_mode) or info.st_uid != os.geteuid() or info.st_mode & 0o077:
                    return CapsuleListenFailure(f"{path_part} is not private, so no socket is opened there")
        with suppress(FileNotFoundError):
            if not stat.S_ISSOCK(disk.stat(path).st_mode):
                return CapsuleListenFailure(f"{path} is there, and is no socket")
            disk.unlink(path)
        listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        # bind creates the file, and only the umask can make it private from the start.
        old_umask = os.umask(_UMASK)
        try:
            listener.bind(path)
        finally:
            os.umask(old_umask)
        listener.setblocking(False)
        listener.listen(_BACKLOG)
    except OSError as error:
        return CapsuleListenFailure(f"{path}: {error.strerror or error}")
    return listener, path


class CapsuleClientConnection:
    """The server-side state of one client connection."""

    __slots__ = (
        "connection",
        "greeted",
        "incoming",
        "may_act",
        "outgoing",
        "pid",
        "seen",
        "signs",
        "stalled_at",
        "waits",
        "wants_copies",
        "watches",
    )

    def __init__(self, connection: socket.socket, pid: int = 0) -> None:
        self.connection = connection
        self.pid = pid
        self.may_act = False
        """Whether the client is allowed to send input."""
        self.incoming = bytearray()
        self.outgoing = bytearray()
        self.greeted = False
        """Whether the client has sent a hello with this protocol version."""
        self.watches = False
        """Whether the client has subscribed to screen changes."""
        self.waits = False
        """Whether the client has subscribed or requested a snapshot since its last `changed` event."""
        self.wants_copies = False
        self.seen = -1
        """The revision of the client's last snapshot."""
        self.signs: TerminalStatus | None = None
        """The last status sent to the client; None if it has not subscribed."""
        self.stalled_at: float | None = None
        """The monotonic time at which the client is dropped unless it reads."""

    @property
    def is_connected(self) -> bool:
        return self.connection.fileno() >= 0


class CapsuleServer:
    """The socket server of the process that hosts an agent's terminal. The caller's selector watches its sockets."""

    def __init__(
        self,
        selector: selectors.BaseSelector,
        listener: socket.socket,
        handle_line: Callable[[CapsuleClientConnection, bytes], Iterable[bytes] | None],
        monotonic: Callable[[], float],
    ) -> None:
        """Set up the server.

        `handle_line` is called with each request. It returns the response lines, or None to disconnect the client.
        """
        self._selector = selector
        self._listener = listener
        self._handle_line = handle_line
        self._monotonic = monotonic
        self._viewers: dict[int, CapsuleClientConnection] = {}
        self._accepts_at: float | None = None
        self._next_status_at: float | None = None
        self._is_open = False
        self._start_accepting_clients()

    @property
    def has_waiting_viewers(self) -> bool:
        """Whether any client is waiting for a screen change."""
        return any(viewer.waits for viewer in self._viewers.values())

    @property
    def has_pending_requests(self) -> bool:
        """Whether any buffered request can be handled now."""
        return any(not viewer.outgoing and b"\n" in viewer.incoming for viewer in self._viewers.values())

    def next_work_due_at(self) -> float | None:
        """Return when to call `resume_accepting_and_serve_clients` next (monotonic time), or None if not needed."""
        stalls = [viewer.stalled_at for viewer in self._viewers.values() if viewer.stalled_at is not None]
        return min([*stalls, *(at for at in (self._accepts_at, self._next_status_at) if at is not None)], default=None)

    def resume_accepting_and_serve_clients(self, now: float) -> None:
        """Resume accepting connections if that is due, drop stalled clients and handle buffered requests."""
        if self._accepts_at is not None and now >= self._accepts_at:
            self._start_accepting_clients()
        for viewer in list(self._viewers.values()):
            if viewer.stalled_at is not None and now >= viewer.stalled_at:
                self._disconnect(viewer)
            elif not viewer.outgoing and b"\n" in viewer.incoming:
                self._handle_requests(viewer)

    def broadcast_screen_change(self, revision: int) -> None:
        """Send a `changed` event to the clients that wait for a screen change.

        A client gets no further event until it has requested a snapshot of the screen.
        """
        event = capsule_protocol.encode_line({"event": "changed", "revision": revision})
        for viewer in list(self._viewers.values()):
            if viewer.waits and viewer.seen != revision:
                viewer.waits = False
                self._send_to_client(viewer, [event])

    def broadcast_status(self, signs: TerminalStatus) -> None:
        """Send the status of the terminal's foreground program to the subscribed clients.

        Clients that have not read all earlier output yet are skipped.
        """
        if self._next_status_at is not None and self._monotonic() < self._next_status_at:
            return
        self._next_status_at = None
        for viewer in list(self._viewers.values()):
            if viewer.signs is not None and viewer.signs != signs and not viewer.outgoing:
                viewer.signs = signs
                self._next_status_at = self._monotonic() + STATUS_INTERVAL_SECS
                self._send_to_client(viewer, [capsule_protocol.encode_line({"event": "signs", "signs": signs})])

    def broadcast_clipboard(self, payload: str) -> None:
        """Forward text that the agent copied to the clipboard to the subscribed clients.

        Clients that are behind with reading are skipped, and the text is not stored for clients that connect later.
        """
        for viewer in list(self._viewers.values()):
            if viewer.wants_copies and len(viewer.outgoing) < capsule_protocol.LINE_LIMIT:
                self._send_to_client(viewer, [capsule_protocol.encode_line({"event": "copied", "data_b64": payload})])

    def shut_down(self, event: dict[str, object]) -> None:
        """Send a final event to all clients, wait briefly for them to read it, and close all sockets."""
        self._stop_accepting_clients()
        self._listener.close()
        for viewer in list(self._viewers.values()):
            self._send_to_client(viewer, [capsule_protocol.encode_line(event)])
            if not viewer.outgoing:
                self._disconnect(viewer)
        deadline = self._monotonic() + SHUTDOWN_SECS
        while self._viewers:
            remaining = deadline - self._monotonic()
            if remaining <= 0:
                break
            for key, _ in self._selector.select(remaining):
                waiting = self._viewers.get(key.fd)
                if waiting is None:
                    self._selector.unregister(key.fileobj)  # registered by the caller; irrelevant during shutdown
                    continue
                self._flush_client_output(waiting)
                if not waiting.outgoing:
                    self._disconnect(waiting)
        for viewer in list(self._viewers.values()):
            self._disconnect(viewer)

    # -- connections ---------------------------------------------------------------------------------------------------

    def _start_accepting_clients(self) -> None:
        self._accepts_at = None
        self._selector.register(self._listener, selectors.EVENT_READ, self._accept_client)
        self._is_open = True

    def _stop_accepting_clients(self) -> None:
        if self._is_open:
            self._selector.unregister(self._listener)
            self._is_open = False

    def _accept_client(self, _events: int) -> None:
        try:
            connection, _ = self._listener.accept()
        except BlockingIOError, ConnectionError:
            return
        except OSError:  # out of descriptors or memory: pause, or the pending connection would busy-loop
            self._stop_accepting_clients()
            self._accepts_at = self._monotonic() + _FULL_PAUSE_SECS
            return
        try:
            is_own = peers.is_peer_same_user(connection)
            pid = peers.get_peer_pid(connection)
        except OSError:
            is_own = False
            pid = 0
        if not is_own or not self._evict_client_if_at_limit(pid):
            connection.close()
            return
        connection.setblocking(False)
        viewer = CapsuleClientConnection(connection, pid)
        self._viewers[connection.fileno()] = viewer
        self._selector.register(connection, selectors.EVENT_READ, lambda events: self._on_socket_ready(viewer, events))

    def _evict_client_if_at_limit(self, pid: int) -> bool:
        """Try to make room for a connection from `pid`, and return whether there is room."""
        viewers = list(self._viewers.values())
        if len(viewers) >= VIEWERS_LIMIT:
            index = processes.choose_connection_to_evict([viewer.pid for viewer in viewers], pid)
            if index is not None:
                self._disconnect(viewers[index])
        return len(self._viewers) < VIEWERS_LIMIT

    def _on_socket_ready(self, viewer: CapsuleClientConnection, events: int) -> None:
        if events & selectors.EVENT_WRITE:
            self._flush_client_output(viewer)
        # The flush above may have disconnected the client.
        if events & selectors.EVENT_READ and viewer.connection.fileno() in self._viewers:
            self._read_from_client(viewer)

    def _read_from_client(self, viewer: CapsuleClientConnection) -> None:
        try:
            data = viewer.connection.recv(_READ_BYTES)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._disconnect(viewer)
            return
        viewer.incoming += data
        self._handle_requests(viewer)

    def _handle_requests(self, viewer: CapsuleClientConnection) -> None:
        """Handle a client's buffered requests, until sending would block or the batch limit is reached."""
        for _ in range(_BATCH_LINES):
            end = viewer.incoming.find(b"\n", 0, capsule_protocol.LINE_LIMIT + 1)
            if end < 0:
                if len(viewer.incoming) > capsule_protocol.LINE_LIMIT:
                    self._disconnect(viewer)
                break
            line = bytes(viewer.incoming[:end])
            del viewer.incoming[: end + 1]
            responses = self._handle_line(viewer, line)
            if responses is None:
                self._disconnect(viewer)
                return
            self._send_to_client(viewer, responses)
            if viewer.outgoing:
                break

    def _send_to_client(self, viewer: CapsuleClientConnection, lines: Iterable[bytes]) -> None:
        for line in lines:
            viewer.outgoing += line
        self._flush_client_output(viewer)

    def _flush_client_output(self, viewer: CapsuleClientConnection) -> None:
        """Send a client as much of its buffered output as possible, without blocking.

        If some is left, the selector then watches the socket for writing. Otherwise it watches for the next request.
        """
        size_before = len(viewer.outgoing)
        try:
            while viewer.outgoing:
                del viewer.outgoing[: viewer.connection.send(viewer.outgoing)]
        except BlockingIOError:
            pass
        except OSError:
            self._disconnect(viewer)
            return
        if viewer.outgoing:
            # A slow client is kept as long as it reads something.
            if viewer.stalled_at is None or len(viewer.outgoing) < size_before:
                viewer.stalled_at = self._monotonic() + STALL_SECS
            self._set_selector_events(viewer, selectors.EVENT_WRITE)
        else:
            viewer.stalled_at = None
            self._set_selector_events(viewer, selectors.EVENT_READ)

    def _set_selector_events(self, viewer: CapsuleClientConnection, events: int) -> None:
        with suppress(KeyError):  # the client was dropped in the meantime
            key = self._selector.get_key(viewer.connection)
            if key.events != events:
                self._selector.modify(viewer.connection, events, key.data)

    def _disconnect(self, viewer: CapsuleClientConnection) -> None:
        descriptor = viewer.connection.fileno()
        if self._viewers.pop(descriptor, None) is not None:
            self._selector.unregister(viewer.connection)
            viewer.connection.close()
