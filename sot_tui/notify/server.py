"""The notify daemon: accepts events on a private socket, acknowledges them at once, then pushes them.

Each request is validated first. A finished turn is then recorded atomically, so that a duplicate is not pushed again
(see `claims`). The reply is sent next (NAK-01), and only then is the event summarised and pushed (NAK-04).

Read time, connection count and shutdown time are all limited. A second daemon refuses to start if the lock is held or
the socket is in use, so a live socket is never replaced.
"""

from __future__ import annotations

import json
import os
import select
import signal
import socket
import stat
from collections import deque
from contextlib import suppress
from itertools import islice, takewhile
from threading import Lock, Thread, current_thread
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from sot_tui.base import paths, peers
from sot_tui.base.errors import RefusedError
from sot_tui.notify import claims as all_claims, decide, delivery, event as events, socket_lines as frames

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.notify.claims import FinishedTurnKey
    from sot_tui.notify.delivery import PushDeliveryContext
    from sot_tui.notify.socket_lines import NotifyRequestFrame

READ_SECS = 5.0
"""The time allowed for a whole request line, from when the connection is accepted (NFR-04)."""
DRAIN_SECS = 20.0
"""How long shutdown waits for accepted events to be delivered (NFA-06)."""
MAX_CONNECTIONS = 256
"""The maximum number of concurrent connections. As many again can wait in the listen backlog."""

_ACTIVATION_FD = 3
"""The first descriptor passed by socket activation (sd_listen_fds(3))."""
_CHUNK = 65536
_RECORD_BYTES = 256
_QUIET_SECS = 0.005
"""Delivery starts once no request has arrived for this long."""
_MAX_DELAY_SECS = 0.05
"""The longest that a delivery is delayed in order to acknowledge other clients."""

_T = TypeVar("_T")


class NotifySocket(NamedTuple):
    """The notify daemon's listening socket, with the path and lock to clean up on exit."""

    listener: socket.socket
    path: str
    """The path to remove on exit; empty for an inherited socket."""
    inode: int
    lock: int
    """The descriptor of the single-instance lock, -1 when there is none."""


class NotifySocketOpenError(RefusedError):
    """The notify socket could not be opened."""


class NotifySocketInUse(NotifySocketOpenError):
    """Another notify daemon already owns the socket."""


class NotifySocketOwner(NamedTuple):
    """The process that serves the notify socket, as recorded in its lock file."""

    pid: int
    what: str
    """`notifyd`, `dashboard` or `daemon`. Untrusted text."""


def open_notify_socket(
    home: CommHome, environ: Mapping[str, str], path: str, process_kind: str = "notifyd"
) -> NotifySocket:
    """Use the socket inherited from systemd if there is one, otherwise bind `path`. Raises NotifySocketOpenError.

    `process_kind` is recorded in the lock file for status reports.
    """
    if _is_systemd_socket_activated(home, environ):
        try:
            inherited = socket.socket(fileno=_ACTIVATION_FD)
            if not inherited.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                raise NotifySocketOpenError("the inherited socket does not listen")
        except OSError as error:
            raise NotifySocketOpenError(f"the inherited socket cannot be used: {error.strerror}") from error
        inherited.setblocking(False)
        return NotifySocket(inherited, "", 0, -1)
    folder = os.path.dirname(path)
    try:
        paths.make_folder(home.disk, folder)
        _require_private_folder(home, folder)
        lock = _acquire_notify_socket_lock(home, f"{path}.lock", process_kind)
    except OSError as error:
        raise NotifySocketOpenError(f"{folder}: {error.strerror}") from error
    try:
        return _bind_socket(home, path, lock)
    except OSError as error:
        home.disk.close(lock)
        raise NotifySocketOpenError(f"{path}: {error.strerror or error}") from error
    except NotifySocketOpenError:
        home.disk.close(lock)
        raise


def close_notify_socket(home: CommHome, listening: NotifySocket) -> None:
    """Close the socket, remove its file unless that was replaced, and release the lock."""
    listening.listener.close()
    with suppress(OSError):
        if listening.path and home.disk.stat(listening.path).st_ino == listening.inode:
            home.disk.unlink(listening.path)
    if listening.lock >= 0:
        with suppress(OSError):
            home.disk.truncate(listening.lock, 0)
        home.disk.close(listening.lock)


def is_socket_file_unchanged(home: CommHome, listening: NotifySocket) -> bool:
    """Return whether the socket file is still the one that this process bound. True if it cannot be checked."""
    try:
        return not listening.path or home.disk.stat(listening.path).st_ino == listening.inode
    except FileNotFoundError:
        return False
    except OSError:
        return True


def read_socket_owner(home: CommHome, path: str) -> NotifySocketOwner | None:
    """Return the running process that is named in the notify socket's lock file, or None.

    Only that file is read, so a third-party daemon that does not write its process id into it is not detected.
    """
    try:
        fields = home.disk.read_with_size_limit(f"{path}.lock", _RECORD_BYTES).decode("utf-8", "replace").split()
    except (OSError, ValueError):
        return None
    if len(fields) != len(NotifySocketOwner._fields) + 1 or not fields[0].isdecimal():
        return None
    pid = int(fields[0])
    return NotifySocketOwner(pid, fields[2]) if home.procs.read_process_start_time(pid) == fields[1] else None


def _is_systemd_socket_activated(home: CommHome, environ: Mapping[str, str]) -> bool:
    count, pid = environ.get("LISTEN_FDS", ""), environ.get("LISTEN_PID", "")
    if not (count.isascii() and count.isdigit() and int(count) >= 1):
        return False
    return not pid or pid == str(home.procs.pid())


def _require_private_folder(home: CommHome, folder: str) -> None:
    status = home.disk.stat(folder)
    if not stat.S_ISDIR(status.st_mode) or stat.S_IMODE(status.st_mode) != 0o700 or status.st_uid != os.getuid():
        raise NotifySocketOpenError(f"{folder} is no private folder (it must be yours, and 0700)")


def _acquire_notify_socket_lock(home: CommHome, path: str, process_kind: str) -> int:
    descriptor = home.disk.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW)
    try:
        is_locked = home.disk.try_lock(descriptor)
    except OSError:
        home.disk.close(descriptor)
        raise
    if not is_locked:
        home.disk.close(descriptor)
        raise NotifySocketInUse("another notifyd is running")
    pid = home.procs.pid()
    with suppress(OSError):  # the lock is valid even if the record cannot be written
        home.disk.truncate(descriptor, 0)
        home.disk.write(descriptor, f"{pid} {home.procs.read_process_start_time(pid)} {process_kind}\n".encode())
    return descriptor


def _bind_socket(home: CommHome, path: str, lock: int) -> NotifySocket:
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(1)
        # Another daemon implementation may take no lock, so check that nothing listens on the socket.
        with suppress(FileNotFoundError, ConnectionRefusedError):
            probe.connect(path)
            raise NotifySocketInUse("another notifyd listens there")
    with suppress(FileNotFoundError):
        home.disk.unlink(path)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        listener.setblocking(False)
        listener.bind(path)
        home.disk.chmod(path, 0o600)
        listener.listen(MAX_CONNECTIONS)
        return NotifySocket(listener, path, home.disk.stat(path).st_ino, lock)
    except OSError:
        listener.close()
        raise


class _IncomingRequest:
    """A client connection whose request line is still being received."""

    __slots__ = ("_buffer", "deadline", "peer")

    def __init__(self, peer: socket.socket, deadline: float) -> None:
        self.peer, self.deadline = peer, deadline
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
        if end := self._buffer.find(b"\n", searched) + 1:
            return bytes(self._buffer[:end])
        return None if chunk and len(self._buffer) < frames.LINE_BYTES else b""


class _EventAwaitingPush(NamedTuple):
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
        self._read_secs, self._drain_secs = read_secs, drain_secs
        self._claims = all_claims.PushedTurnRegistry(self._clock)
        self._poll = select.poll()
        self._incoming: dict[int, _IncomingRequest] = {}
        """Keyed by descriptor, in order of acceptance and therefore of deadline."""
        self._accepted: deque[_EventAwaitingPush] = deque()
        self._lock = Lock()
        self._handlers: set[Thread] = set()
        self._is_listening = self._is_quiet = False
        self._stopping = self._handles_signals = False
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
                if listener.fileno() in self._poll_sockets_and_ack_requests():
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
        ready = {number for number, _ in self._poll.poll(self._compute_poll_timeout_ms(end))}
        if self._wakeup_reader.fileno() in ready:
            with suppress(BlockingIOError):
                self._wakeup_reader.recv(4096)
        for number in ready & self._incoming.keys():
            self._call_and_log_errors(self._read_request, self._incoming[number])
        self._reject_timed_out_requests()
        self._is_quiet = not ready
        while self._accepted and (
            self._stopping or self._clock.monotonic() - self._accepted[0].since >= _MAX_DELAY_SECS
        ):
            self._start_delivery_thread(self._accepted.popleft())
        if self._is_quiet and self._accepted:
            self._start_delivery_thread(self._accepted.popleft())
        return ready

    def _compute_poll_timeout_ms(self, end: float | None) -> float | None:
        ends = [] if end is None else [end]
        ends += [reading.deadline for reading in islice(self._incoming.values(), 1)]
        if self._accepted:
            ends.append(self._clock.monotonic() + (0.0 if self._is_quiet else _QUIET_SECS))
        return max(0.0, min(ends) - self._clock.monotonic()) * 1000 if ends else None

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
            reading = _IncomingRequest(peer, self._clock.monotonic() + self._read_secs)
            self._incoming[peer.fileno()] = reading
            self._poll.register(peer, select.POLLIN)
            self._call_and_log_errors(self._read_request, reading)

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
        for reading in self._incoming.values():
            reading.peer.close()  # without an acknowledgement, the client delivers the event itself
        while self._accepted:
            self._start_delivery_thread(self._accepted.popleft())
        with self._lock:
            handlers = list(self._handlers)
        for handler in handlers:
            handler.join(max(0.0, end - self._clock.monotonic()))

    def _read_request(self, reading: _IncomingRequest) -> None:
        if reading.deadline <= self._clock.monotonic():
            return  # too late, even if data has arrived
        line = reading.read_line()
        if line is None:
            return
        self._stop_reading_request(reading)
        try:
            frame = frames.decode_request_frame(line)
        except frames.InvalidNotifyRequest:
            self._reject_request(reading.peer, "invalid_frame")
            return
        key, token = self._claim_finished_turn_for_dedup(frame)
        if key is not None and token is None:
            self._send_ack(reading.peer, frames.DUPLICATE)
            self._log(_format_log_line("notify frame duplicate", frame))
            reading.peer.close()
            return
        self._accepted.append(_EventAwaitingPush(self._clock.monotonic(), reading.peer, frame, key, token))
        self._send_ack(reading.peer, frames.ACCEPTED)
        event = frame.event
        is_degraded = event.kind == events.COMPLETION and not (event.session_id and event.completion_id)
        self._log(_format_log_line("notify frame accepted" + " degraded" * is_degraded, frame))

    def _reject_timed_out_requests(self) -> None:
        if not self._incoming:
            return
        now = self._clock.monotonic()
        for reading in [*takewhile(lambda each: each.deadline <= now, self._incoming.values())]:
            self._stop_reading_request(reading)
            self._reject_request(reading.peer, "read_deadline")

    def _stop_reading_request(self, reading: _IncomingRequest) -> None:
        number = reading.peer.fileno()
        self._poll.unregister(number)
        del self._incoming[number]

    def _reject_request(self, peer: socket.socket, reason: str) -> None:
        with peer:
            self._send_ack(peer, frames.REJECTED)
            self._log(f'msg="notify frame rejected" reason={reason}')

    def _claim_finished_turn_for_dedup(self, frame: NotifyRequestFrame) -> tuple[FinishedTurnKey | None, int | None]:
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
            self._wake_poll_loop()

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

    def _call_and_log_errors(self, work: Callable[[_T], None], argument: _T) -> None:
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
    return " ".join([f'msg="{message}"', *(f"{name}={json.dumps(getattr(event, name))}" for name in names)])
