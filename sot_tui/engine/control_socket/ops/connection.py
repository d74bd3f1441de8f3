"""One connection to the control socket: reads and writes frames, with bounded buffers.

A malformed or oversized line ends the connection, since nothing after it can be trusted (docs/reference/socket.md). Raw
bytes that follow a frame are read and discarded. A peer that does not read a frame in time is dropped. A response waits
until the previous one was read, so only events can pile up, and their total size is limited. A daemon uses this class
for each client, and for its own connection to the hub.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from typing import Protocol

from sot_tui.base.records import Record
from sot_tui.client import rpc
from sot_tui.engine.control_socket.ops.admission import ClientHello, ClientRole
from sot_tui.fleet.values.fleet import Fleet

WRITE_SECS = 10.0
"""How long a peer may take to read one frame (docs/reference/socket.md)."""
EVENTS_BYTES = 4 << 20
"""The most bytes of events that may be queued for a peer before it is dropped."""
PENDING_LIMIT = 64
"""The most concurrent requests per connection. At the limit, no further request is read."""
_BLOB_CHUNK_BYTES = 1 << 16
_CLOSE_SECS = 1
"""How long a closing connection waits for the peer to read the rest."""
_ANONYMOUS_HELLO = ClientHello(client_id="", protocol=0, role=ClientRole.CLI)


class ConnectionDropped(Exception):
    """The connection has ended. The message gives the reason, and is empty if the peer simply disconnected."""


class _QueuedFrame(Record):
    data: bytes
    sent: asyncio.Future[bool] | None
    """Resolves, once the frame is written or the peer is gone, to whether any of it was sent. None for an event."""


class RelayedTerminal(Protocol):
    """A channel to an agent's terminal. `terminal_relay.py` implements it."""

    def forward_input(self, text: str) -> None: ...

    def acknowledge_screen_updates(self, count: int) -> None: ...

    def close(self) -> None: ...


class PeerConnection:
    """A framed connection to one peer, with its outgoing queue and per-client state."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, pid: int) -> None:
        self.pid = pid
        """The pid of the client, or 0 if unknown."""
        self.hello = _ANONYMOUS_HELLO
        """The client's identity; set once the handshake has succeeded."""
        self.in_flight: set[asyncio.Task[None]] = set()
        """The requests that are not answered yet."""
        self.active = False
        """Whether this frontend has reported that the user is active."""
        self.sessions: Sequence[Mapping[str, str]] = ()
        """The sessions that this frontend has reported."""
        self.wants_changes = False
        """Whether the client is subscribed to the next change of the fleet."""
        self.window = False
        """Whether the client is one of the user's windows. The user counts as present while one is connected."""
        self.last_sent_fleet = Fleet()
        """The client's current copy of the fleet, from which the next delta is computed."""
        self.parts: dict[int, str] = {}
        """The remaining text of multi-part replies, by ticket."""
        self.write_pauses = 0
        """How many lock recovery dialogs the client has open. Each pauses the engine's own registry writes."""
        self.terminals: dict[int, RelayedTerminal] = {}
        """The terminals that are relayed to the client, by channel."""
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self.pending = asyncio.Semaphore(PENDING_LIMIT)
        """One slot for each request that this peer may have open at a time."""
        self.drop_reason = ""
        self._reader = reader
        self._writer = writer
        self._outgoing: deque[_QueuedFrame] = deque()
        self._waiting_bytes = 0
        self._has_outgoing = asyncio.Event()
        self._closed = False
        # A frame counts as delivered once the kernel has all of it.
        writer.transport.set_write_buffer_limits(high=0)

    def start_task(self, name: str, work: Callable[[], Coroutine[None, None, None]]) -> bool:
        """Start `work` as a background task that is cancelled when the connection ends.

        Return False, and start nothing, if the connection has already ended or a task called `name` is still running.
        """
        if self._closed or name in self._tasks:
            return False
        task = asyncio.create_task(work(), name=f"sot-peer-{name}")
        self._tasks[name] = task
        task.add_done_callback(lambda _: self._drop_connection_if_task_failed(name))
        return True

    def _drop_connection_if_task_failed(self, name: str) -> None:
        task = self._tasks.pop(name)
        error = None if task.cancelled() else task.exception()
        if error:
            self.abort_connection(f"{name} failed: {type(error).__name__}: {error}")

    # -- reading -------------------------------------------------------------------------------------------------------

    async def read_frame(self, *, skip_banner: bool = False) -> rpc.DaemonFrame | None:
        """Return the next frame, or None at EOF. Raises ConnectionDropped for a line that is not a frame.

        With `skip_banner`, lines that are not frames are skipped, since a login may print text before the first frame.
        """
        while True:
            line = await self._read_line()
            if line is None:
                return None
            frame = rpc.decode_frame(line)
            if frame is not None and frame.number >= 0 and frame.kind in {"req", "res", "evt"}:
                return frame
            if not skip_banner:
                raise ConnectionDropped("a line is no envelope")

    async def _read_line(self) -> bytes | None:
        """Return the next line without its newline, or None at EOF."""
        try:
            return (await self._reader.readuntil(b"\n"))[:-1]
        except asyncio.IncompleteReadError as error:
            if error.partial:
                raise ConnectionDropped("it ended within a frame") from error
            return None
        except asyncio.LimitOverrunError as error:
            raise ConnectionDropped(f"a line is longer than {rpc.FRAME_LIMIT} bytes") from error
        except OSError as error:
            raise ConnectionDropped("") from error

    async def skip_frame_blob(self, count: int) -> None:
        """Read and discard the raw bytes that follow a frame."""
        while count:
            try:
                part = await self._reader.read(min(count, _BLOB_CHUNK_BYTES))
            except OSError as error:
                raise ConnectionDropped("") from error
            if not part:
                raise ConnectionDropped("it ended within a blob")
            count -= len(part)

    # -- writing -------------------------------------------------------------------------------------------------------

    def send(self, data: bytes) -> asyncio.Future[bool]:
        """Queue a message frame for sending to the peer, and return a future for the outcome.

        The future resolves once the frame is written or the peer has disconnected. It is False if no byte was sent.
        """
        sent: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        if self._closed:
            sent.set_result(False)
        else:
            self._outgoing.append(_QueuedFrame(data, sent))
            self._has_outgoing.set()
        return sent

    def cancel_queued_frame(self, sent: asyncio.Future[bool]) -> bool:
        """Remove a frame from the outgoing queue. Return False if it is already being sent."""
        remaining = deque(frame for frame in self._outgoing if frame.sent is not sent)
        withdrawn = len(remaining) < len(self._outgoing)
        self._outgoing = remaining
        sent.cancel()
        return withdrawn

    def send_event(self, data: bytes) -> None:
        """Queue an event. A peer with too many unread events is dropped."""
        if self._closed:
            return
        if self._waiting_bytes + len(data) > EVENTS_BYTES:
            self.abort_connection("it does not take its events")
            return
        self._waiting_bytes += len(data)
        self._outgoing.append(_QueuedFrame(data, None))
        self._has_outgoing.set()

    async def run_write_loop(self) -> None:
        """Write queued frames, one at a time, until the connection ends."""
        while not self._closed:
            await self._has_outgoing.wait()
            self._has_outgoing.clear()
            while self._outgoing and not self._closed:
                await self._write_frame(self._outgoing.popleft())

    async def _write_frame(self, frame: _QueuedFrame) -> None:
        try:
            self._writer.write(frame.data)
            async with asyncio.timeout(WRITE_SECS):
                await self._writer.drain()
        except TimeoutError:
            self.abort_connection(f"it did not take a frame within {WRITE_SECS:g} s")
        except OSError:
            self.abort_connection("")
        finally:
            if frame.sent is None:
                self._waiting_bytes -= len(frame.data)
            elif not frame.sent.done():
                frame.sent.set_result(True)

    async def flush(self) -> None:
        """Wait until all queued frames have been written."""
        await self.send(b"")  # frames are written in order, so this empty one finishes last

    def abort_connection(self, reason: str) -> None:
        """Abort the connection at once, and wake all callers that are waiting for a frame to be written."""
        if self._closed:
            return
        self.drop_reason = reason
        if not self._writer.transport.is_closing():  # a pipe that has already closed cannot be aborted
            self._writer.transport.abort()
        self._shut_down()

    def _shut_down(self) -> None:
        """Mark the connection as closed, and end its tasks, relayed terminals and queued frames.

        The caller closes the socket.
        """
        self._closed = True
        for task in self._tasks.values():
            task.cancel()
        for terminal in self.terminals.values():
            terminal.close()
        self._discard_outgoing_queue()
        self._has_outgoing.set()  # wakes the write loop, so that it ends

    def _discard_outgoing_queue(self) -> None:
        """Drop the queued frames, and tell those who wait for one that it was not sent."""
        while self._outgoing:
            frame = self._outgoing.popleft()
            if frame.sent is not None and not frame.sent.done():
                frame.sent.set_result(False)

    async def close(self) -> None:
        """Close the connection once the data already written has been flushed."""
        if not self._closed:
            self._shut_down()
            self._writer.close()
        with suppress(OSError, TimeoutError):
            async with asyncio.timeout(_CLOSE_SECS):
                await self._writer.wait_closed()
        self._writer.transport.abort()
