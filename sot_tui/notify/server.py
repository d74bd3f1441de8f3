"""The notify daemon: accepts events on a private socket, acknowledges them at once, then pushes them.

Each request is validated first. A finished turn is then recorded atomically, so that a duplicate is not pushed again
(see `claims`). The reply is sent next (NAK-01), and only then is the event summarised and pushed (NAK-04).

Read time, connection count and shutdown time are all limited. `listening_socket` opens and closes the socket.
"""

import json
import select
import signal
import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from itertools import takewhile
from threading import Lock, Thread, current_thread

from sot_tui.base import peers
from sot_tui.base.records import Record
from sot_tui.notify import claims as all_claims, decide, delivery, event as events, socket_lines as frames
from sot_tui.notify.claims import FinishedTurnKey
from sot_tui.notify.delivery import PushDeliveryContext
from sot_tui.notify.listening_socket import MAX_CONNECTIONS
from sot_tui.notify.socket_lines import NotifyRequestFrame

READ_SECS = 5.0
"""The time allowed for a whole request line, from when the connection is accepted (NFR-04)."""
DRAIN_SECS = 20.0
"""How long shutdown waits for accepted events to be delivered (NFA-06)."""

_CHUNK = 65536
_QUIET_SECS = 0.005
"""Delivery starts once no request has arrived for this long."""
_MAX_DELAY_SECS = 0.05
"""The longest that a delivery is delayed in order to acknowledge other clients."""


class _IncomingRequest:
    """A client connection whose request line is still being received."""

    __slots__ = ("_buffer", "deadline", "peer")

    def __init__(self, peer: socket.socket, deadline: float) -> None:
        self.peer = peer
        self.deadline = deadline
        self._buffer = bytearray()

    def read_line(self) -> bytes | None:
        """Read available data. Return the line once complete, None if more is needed, or b"" if it will never come."""
        searched = len(self._buffer)
        try:
            chunk = self.peer.recv(min(_CHUNK, frames.LINE_BYTES - searched))
        except BlockingIOError:
            return None
        except OSError:
            return b""  # disconnected
        self._buffer += chunk
        newline = self._buffer.find(b"\n", searched)
        if newline >= 0:
            return bytes(self._buffer[: newline + 1])
        if not chunk or len(self._buffer) >= frames.LINE_BYTES:  # the client has closed, or its line is too long
            return b""
        return None


class _EventAwaitingPush(Record):
    """An event that the server has acknowledged but not pushed yet.

    For a finished turn, `key` and `token` identify its record in `PushedTurnRegistry`, which prevents duplicate pushes.
    """

    since: float
    peer: socket.socket
    frame: NotifyRequestFrame
    key: FinishedTurnKey | None
    token: int | None


class NotifyServer:
    """Serves the notify socket until stopped. Each instance starts with an empty record of pushed turns.

    One thread reads and acknowledges every request, so even 200 simultaneous clients never wait for each other's
    pushes. Each accepted event is delivered in its own thread.
    """

    def __init__(
        self,
        channel: PushDeliveryContext,
        log: Callable[[str], None],
        *,
        cancel: Callable[[], None] | None = None,
        read_secs: float = READ_SECS,
        drain_secs: float = DRAIN_SECS,
    ) -> None:
        self._channel = channel
        self._clock = channel.home.clock
        self._log = log
        self._cancel = cancel
        self._read_secs = read_secs
        self._drain_secs = drain_secs
        self._claims = all_claims.PushedTurnRegistry(self._clock)
        self._poll = select.poll()
        self._incoming: dict[int, _IncomingRequest] = {}
        """Keyed by descriptor, in order of acceptance and therefore of deadline."""
        self._accepted: deque[_EventAwaitingPush] = deque()
        """The acknowledged events whose delivery has not started, oldest first."""
        self._lock = Lock()
        """Guards `_handlers`, from which each delivery thread removes itself."""
        self._handlers: set[Thread] = set()
        self._is_listening = False
        """Whether the listener is polled. At the connection limit it is not, so new clients wait in the backlog."""
        self._is_quiet = False
        """Whether the last poll found nothing to read."""
        self._stopping = False
        self._handles_signals = False
        self._wakeup_reader, self._wakeup_writer = socket.socketpair()
        for end in (self._wakeup_reader, self._wakeup_writer):
            end.setblocking(False)
        self._poll.register(self._wakeup_reader, select.POLLIN)

    def stop(self) -> None:
        """Stop accepting connections. Safe to call from a signal handler or any thread."""
        self._stopping = True
        self._wake_poll_loop()

    def stop_on_signals(self, *signals: int) -> None:
        """Make the server stop when the process receives any of `signals`.

        Python runs signal handlers only in the main thread, so a wakeup fd is set to interrupt that thread's wait.
        """
        signal.set_wakeup_fd(self._wakeup_writer.fileno(), warn_on_full_buffer=False)
        self._handles_signals = True
        for number in signals:
            signal.signal(number, lambda *_: self.stop())

    def serve(self, listener: socket.socket) -> str:
        """Serve until `stop`, then finish accepted events. Return an error message if accepting failed, else ""."""
        error_message = ""
        try:
            while not self._stopping:
                self._pause_or_resume_accepting(listener)
                ready = self._poll_sockets_and_ack_requests()
                if listener.fileno() in ready:
                    self._accept_connections(listener)
        except OSError as error:
            error_message = f"accept failed: {error.strerror}"
        if self._is_listening:
            self._poll.unregister(listener)
        self._finish_pending_requests()
        if self._handles_signals:
            signal.set_wakeup_fd(-1)
        self._wakeup_reader.close()
        self._wakeup_writer.close()
        return error_message

    def _poll_sockets_and_ack_requests(self, end: float | None = None) -> set[int]:
        """Poll once, until `end` at the latest, and acknowledge complete requests. Return the ready descriptors.

        Incoming requests are read before accepted events are delivered, because an acknowledgement is due within 250 ms
        but a push may take seconds.
        """
        polled = self._poll.poll(self._compute_poll_timeout_ms(end))
        ready = {descriptor for descriptor, _ in polled}
        if self._wakeup_reader.fileno() in ready:
            with suppress(BlockingIOError):
                self._wakeup_reader.recv(4096)
        for descriptor in ready & self._incoming.keys():
            self._call_and_log_errors(self._read_request, self._incoming[descriptor])
        self._reject_timed_out_requests()
        self._is_quiet = not ready
        self._start_due_deliveries()
        return ready

    def _start_due_deliveries(self) -> None:
        # An event that has waited long enough is delivered even while requests keep arriving.
        while self._accepted and self._is_overdue(self._accepted[0]):
            self._start_delivery_thread(self._accepted.popleft())
        # The others start one at a time, with a poll for new requests in between.
        if self._is_quiet and self._accepted:
            self._start_delivery_thread(self._accepted.popleft())

    def _is_overdue(self, accepted: _EventAwaitingPush) -> bool:
        return self._stopping or self._clock.monotonic() - accepted.since >= _MAX_DELAY_SECS

    def _compute_poll_timeout_ms(self, end: float | None) -> float | None:
        """Return the time until the first of `end`, a request's deadline and a delivery; None to wait forever."""
        deadlines = [] if end is None else [end]
        # Requests are kept in order of deadline, so only the first one matters.
        oldest_request = next(iter(self._incoming.values()), None)
        if oldest_request is not None:
            deadlines.append(oldest_request.deadline)
        if self._accepted:
            delivery_delay = 0.0 if self._is_quiet else _QUIET_SECS
            deadlines.append(self._clock.monotonic() + delivery_delay)
        if not deadlines:
            return None
        seconds_left = min(deadlines) - self._clock.monotonic()
        return max(0.0, seconds_left) * 1000

    def _pause_or_resume_accepting(self, listener: socket.socket) -> None:
        has_room = self._is_below_connection_limit()
        if has_room and not self._is_listening:
            self._poll.register(listener, select.POLLIN)
        elif self._is_listening and not has_room:
            self._poll.unregister(listener)
        self._is_listening = has_room

    def _is_below_connection_limit(self) -> bool:
        with self._lock:
            return len(self._handlers) + len(self._incoming) + len(self._accepted) < MAX_CONNECTIONS

    def _accept_connections(self, listener: socket.socket) -> None:
        while not self._stopping and self._is_below_connection_limit():
            try:
                peer, _ = listener.accept()
            except BlockingIOError:
                return
            except ConnectionAbortedError:
                continue
            try:
                peers.require_peer_is_same_user(peer)  # an inherited socket may be open to all
            except OSError:
                peer.close()
                continue
            peer.setblocking(False)
            request = _IncomingRequest(peer, self._clock.monotonic() + self._read_secs)
            self._incoming[peer.fileno()] = request
            self._poll.register(peer, select.POLLIN)
            self._call_and_log_errors(self._read_request, request)

    def _wake_poll_loop(self) -> None:
        with suppress(OSError):  # full: a wakeup is already pending; closed: the server has stopped
            self._wakeup_writer.send(b"x")

    def _finish_pending_requests(self) -> None:
        """Stop generating summaries, then wait for accepted events to be pushed, up to the shutdown timeout."""
        self._stopping = True
        if self._cancel is not None:
            self._cancel()
        end = self._clock.monotonic() + self._drain_secs
        while self._incoming and self._clock.monotonic() < end:
            self._poll_sockets_and_ack_requests(end)
        for request in self._incoming.values():
            request.peer.close()  # without an acknowledgement, the client delivers the event itself
        while self._accepted:
            self._start_delivery_thread(self._accepted.popleft())
        with self._lock:
            handlers = list(self._handlers)
        for handler in handlers:
            handler.join(max(0.0, end - self._clock.monotonic()))

    def _read_request(self, request: _IncomingRequest) -> None:
        if request.deadline <= self._clock.monotonic():
            return  # too late, even if data has arrived
        line = request.read_line()
        if line is None:
            return
        self._stop_reading_request(request)
        try:
            frame = frames.decode_request_frame(line)
        except frames.InvalidNotifyRequest:
            self._reject_request(request.peer, "invalid_frame")
            return
        key, token = self._claim_finished_turn_for_dedup(frame)
        is_duplicate = key is not None and token is None
        if is_duplicate:
            self._send_ack(request.peer, frames.DUPLICATE)
            self._log(_format_log_line("notify frame duplicate", frame))
            request.peer.close()
            return
        self._accepted.append(_EventAwaitingPush(self._clock.monotonic(), request.peer, frame, key, token))
        self._send_ack(request.peer, frames.ACCEPTED)
        event = frame.event
        # Without both ids, a second report of the same finished turn could not be recognized.
        has_turn_ids = bool(event.session_id and event.completion_id)
        is_degraded = event.kind == events.COMPLETION and not has_turn_ids
        message = "notify frame accepted degraded" if is_degraded else "notify frame accepted"
        self._log(_format_log_line(message, frame))

    def _reject_timed_out_requests(self) -> None:
        if not self._incoming:
            return
        now = self._clock.monotonic()
        timed_out = list(takewhile(lambda request: request.deadline <= now, self._incoming.values()))
        for request in timed_out:
            self._stop_reading_request(request)
            self._reject_request(request.peer, "read_deadline")

    def _stop_reading_request(self, request: _IncomingRequest) -> None:
        descriptor = request.peer.fileno()
        self._poll.unregister(descriptor)
        del self._incoming[descriptor]

    def _reject_request(self, peer: socket.socket, reason: str) -> None:
        with peer:
            self._send_ack(peer, frames.REJECTED)
            self._log(f'msg="notify frame rejected" reason={reason}')

    def _claim_finished_turn_for_dedup(self, frame: NotifyRequestFrame) -> tuple[FinishedTurnKey | None, int | None]:
        """Reserve a finished turn, so that it is pushed only once. Return its key and the reservation's token.

        The token is None if the turn was reserved before. Both are None for an event that is not deduplicated.
        """
        is_dry = frame.dry_run or self._channel.send is None
        if is_dry or not decide.can_deduplicate_event(frame.event):
            return None, None
        key = all_claims.make_finished_turn_key(frame.event)
        return key, self._claims.reserve_turn_unless_duplicate(key)

    def _send_ack(self, peer: socket.socket, status: str) -> None:
        """Send an acknowledgement. This never blocks, because the connection's send buffer is still empty."""
        try:
            peer.sendall(frames.encode_ack(status))
        except OSError:
            self._log('msg="notify ack failed" reason=write')

    def _start_delivery_thread(self, accepted: _EventAwaitingPush) -> None:
        handler = Thread(target=self._run_delivery_thread, args=(accepted,), daemon=True, name="notify")
        with self._lock:
            self._handlers.add(handler)
        try:
            handler.start()
        except RuntimeError:  # out of threads: deliver the accepted event here, while others wait
            with self._lock:
                self._handlers.discard(handler)
            self._call_and_log_errors(self._deliver_event, accepted)

    def _run_delivery_thread(self, accepted: _EventAwaitingPush) -> None:
        try:
            self._call_and_log_errors(self._deliver_event, accepted)
        finally:
            with self._lock:
                self._handlers.discard(current_thread())
            self._wake_poll_loop()  # there may be room for another connection now

    def _deliver_event(self, accepted: _EventAwaitingPush) -> None:
        settled = False
        # Closing the connection tells a waiting client that delivery has finished.
        with accepted.peer:
            try:
                settled = delivery.push_and_log_event(self._channel, accepted.frame)
            finally:
                if not settled:
                    self._log(_format_log_line("notify send failed", accepted.frame))
                    if accepted.key is not None and accepted.token is not None:
                        self._claims.release_turn_for_retry(accepted.key, accepted.token)

    def _call_and_log_errors[T](self, work: Callable[[T], None], argument: T) -> None:
        """Call `work` and log any exception, so that one failing connection does not stop the server.

        Only the exception's type is logged, because its text may contain the request.
        """
        try:
            work(argument)
        except Exception as error:  # noqa: BLE001  (the top level of a thread or connection)
            self._log(f'msg="notify handler failed" kind={type(error).__name__}')


def _format_log_line(message: str, frame: NotifyRequestFrame) -> str:
    event = frame.event
    names = ("harness", "session_id", "kind", "completion_id", "source_event")
    # Values are quoted as JSON, so that a session id cannot forge log fields.
    fields = [f"{name}={json.dumps(getattr(event, name))}" for name in names]
    return " ".join([f'msg="{message}"', *fields])
