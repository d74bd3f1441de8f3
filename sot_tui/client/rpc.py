"""Sends one request to a daemon and reads its response (docs/reference/socket.md).

A frame is one line of compact JSON of at most 1 MiB, with fields in the order `v,id,kind,op,payload`. The opening
(hello) frame and the request are sent together, both with id 1. The first response with the request's `op` is the
answer; transport errors after it are ignored (RES-06). Nothing is sent until the listener is known to run as the same
user. Requests are never retried and always have a timeout.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import IO, Any, Protocol
lazy import _socket
lazy import select
lazy import subprocess
lazy import tempfile
lazy from _socket import socket
lazy from subprocess import Popen

from sot_tui.base import jsonline, peers, processes
from sot_tui.base.clock import Clock, read_env_seconds
from sot_tui.base.program import NO_PROGRAMS_VARIABLE
from sot_tui.base.records import Record
from sot_tui.client import endpoints
from sot_tui.client.endpoints import SshEndpoint
from sot_tui.comm import frames

PROTOCOL = 3
"""The protocol version, on which both sides must agree (docs/reference/socket.md)."""
FRAME_LIMIT = 1 << 20
"""The maximum frame size in bytes, without the newline (docs/reference/socket.md)."""
RESPONSE_TIMEOUT_SECS = 10.0
"""The default response timeout. `$SOT_SEND_TIMEOUT`, or else `$SEND_TIMEOUT`, overrides it.

See docs/reference/socket.md.
"""
HELLO_REFUSED = "hello refused: "
"""The protocol prescribes these words (RES-03). They are also all that a daemon reports about a refused link."""
NOT_LISTENING = "no daemon is listening (`sotd run` starts one)"

_ENVELOPE_VERSION = 1
"""The field `v` of every frame. It versions the frame's outer fields, while `PROTOCOL` versions the requests."""
_REQUEST_ID = 1
"""The id of a hello, and of the one request that `send_request` sends."""
_MIN_TIMEOUT_SECS = 0.001
"""A timeout of zero would make a socket non-blocking."""
_CHUNK = 1 << 16
_MAX_REQUEST_ID = (1 << 64) - 1
_BUSY_PAUSE_SECS = 0.02
"""The delay between connection attempts while the socket's accept queue is full."""
_MAX_QUOTED_CHARS = 200
_STDERR_LIMIT = 4096
"""How many bytes of ssh's stderr to report when no response arrives."""

_SSH = ("ssh", "-T", "-o", "BatchMode=yes", "-o", "ServerAliveInterval=15", "-o", "ServerAliveCountMax=3")
NO_CONNECTION_SHARING = ("-o", "ControlMaster=no", "-o", "ControlPath=none")
"""Options that turn off ssh connection sharing, even if the user's ssh config enables it."""
_REMOTE_PATH_SETUP = 'PATH="$HOME/.local/share/sot/bin:$HOME/.cargo/bin:$HOME/.local/bin:$PATH"'


class ClientIdentity(Record):
    """The client's identity, as sent to the daemon in the opening (hello) frame of a connection."""

    host: str
    """The host name that the client declares."""
    name: str
    """The session's handle; empty when it has none."""
    role: str
    """`agent` inside a row, otherwise `cli`."""
    comm_home: str = ""
    """Lets a local daemon refuse the request if it serves a different comm home. Not sent if empty."""


def build_client_identity(environ: Mapping[str, str], host: str, name: str, comm_home: str = "") -> ClientIdentity:
    """Return the identity that this process presents to a daemon."""
    return ClientIdentity(host, name, "agent" if environ.get("SOT_WORKSPACE") else "cli", comm_home)


class DaemonResponse(Record):
    """A response from the daemon, either a success or a refusal."""

    payload: dict[str, Any]
    earlier_parts: tuple[Any, ...] = ()
    """The payloads of the events with the request's own op. They carry the start of a long response."""

    @property
    def error_message(self) -> str:
        """The daemon's error message, or "" if it did not refuse."""
        error = self.payload.get("error")
        if error is None:
            return ""
        return error if isinstance(error, str) and error else format_payload_for_error(error)

    @property
    def error_code(self) -> str:
        """The error code of a refusal, or "" if there is none."""
        return jsonline.get_str(self.payload, "code")

    @property
    def is_unknown_op(self) -> bool:
        """Whether the daemon does not know the request. The protocol prescribes this text, and gives it no code."""
        return self.error_message.startswith("unknown op")


class NoResponse(Record):
    """A request that got no response. The daemon may still have carried it out, unless `unsent` is set."""

    reason: str
    """The error message to show to the user."""
    unsent: bool = False
    hello_refused: bool = False
    other_user: bool = False
    """Whether another OS account listens on the socket."""
    stopped_pid: int = 0
    """The daemon's process, if nothing was sent because that is suspended."""


class DaemonFrame(Record):
    """A decoded frame of the daemon protocol."""

    kind: str
    op: str
    payload: Any
    number: int = -1
    """The request id, or -1 if the frame has no valid integer id."""

    @property
    def blob_size(self) -> int:
        """The size in bytes of the binary data that follows this frame's JSON line."""
        blob = self.payload.get("blob") if isinstance(self.payload, dict) else None
        size = blob.get("len") if isinstance(blob, dict) else None
        return max(size, 0) if isinstance(size, int) and not isinstance(size, bool) else 0


class _Transport(Protocol):
    """An open connection to a daemon, over a Unix socket or ssh."""

    def send(self, data: bytes, seconds: float) -> None:
        """Send all of `data`. Raises OSError on failure."""

    def receive(self, seconds: float) -> bytes:
        """Return the next bytes, or b"" at end of stream. Raises TimeoutError or another OSError."""

    def close(self) -> str:
        """Close the connection and return any diagnostic output, to be shown if no response arrived."""


def encode_frame(request_id: int, kind: str, op: str, payload: Mapping[str, Any], rev: int | None = None) -> bytes:
    """Encode a frame as a JSON line. Invalid Unicode becomes U+FFFD, as in inbox lines."""
    revision = {} if rev is None else {"rev": rev}
    fields = {"v": _ENVELOPE_VERSION, "id": request_id, "kind": kind, "op": op, **revision, "payload": payload}
    return frames.encode_utf8(jsonline.encode_compact(fields)) + b"\n"


def decode_frame(line: bytes) -> DaemonFrame | None:
    """Parse a line as a frame. Return None if it is not a valid version 1 envelope."""
    try:
        fields = jsonline.decode_object(line)
    except jsonline.StrictJsonError:
        return None
    kind = fields.get("kind")
    op = fields.get("op")
    if fields.get("v") != _ENVELOPE_VERSION or "payload" not in fields:
        return None
    if not isinstance(kind, str) or not isinstance(op, str):
        return None
    return DaemonFrame(kind, op, fields["payload"], _parse_request_id(fields.get("id")))


def _parse_request_id(value: object) -> int:
    """Return a frame's id, or -1 if it is not valid. JSON's `true` is an int in Python, but is no id."""
    if not isinstance(value, int) or isinstance(value, bool):
        return -1
    return value if 0 <= value <= _MAX_REQUEST_ID else -1


def read_response_timeout(environ: Mapping[str, str]) -> float:
    """Return the default response timeout in seconds. Raises UsageError if the environment sets an invalid one."""
    name = "SOT_SEND_TIMEOUT" if environ.get("SOT_SEND_TIMEOUT") else "SEND_TIMEOUT"
    return read_env_seconds(environ, name, RESPONSE_TIMEOUT_SECS)


def send_request(
    clock: Clock,
    endpoint: str,
    identity: ClientIdentity,
    op: str,
    payload: Mapping[str, Any],
    timeout: float,
    *,
    daemon_name: str = "the daemon",
) -> DaemonResponse | NoResponse:
    """Send one request to the daemon at `endpoint` over a new connection, and return its response.

    `daemon_name` is used in error messages.
    """
    request = encode_frame(_REQUEST_ID, "req", op, payload)
    size = len(request) - 1  # without the newline
    if size > FRAME_LIMIT:
        return NoResponse(f"frame envelope is {size} bytes; cap is {FRAME_LIMIT}", unsent=True)
    no_response = f"{daemon_name} did not answer at {endpoint}"
    deadline = clock.monotonic() + timeout
    transport = _open_transport(clock, endpoint, deadline)
    if isinstance(transport, NoResponse):
        reason = f"{no_response}: {transport.reason}" if transport.reason else no_response
        return transport.replace(reason=reason, unsent=True)
    send_error = ""
    read_error = ""
    response = None
    try:
        hello = _encode_hello_for_endpoint(identity, endpoint)
        remaining = max(0.0, deadline - clock.monotonic())
        transport.send(hello + request, remaining)
    except OSError as error:
        send_error = _describe_os_error(error)  # a daemon may refuse and close early, so still try to read
    try:
        response = _read_until_response(_read_frames(clock, transport, deadline), op)
    except OSError as error:  # timeout or broken connection
        read_error = _describe_os_error(error)
    finally:
        ssh_errors = transport.close()
    if response is None:
        reason = ssh_errors or send_error or read_error
        return NoResponse(f"{no_response}: {reason}" if reason else no_response)
    return response


def _encode_hello_for_endpoint(identity: ClientIdentity, endpoint: str) -> bytes:
    # Comm home paths cannot be compared across machines, so the path is sent only to a local daemon.
    comm_home = identity.comm_home if endpoint.startswith("unix:") else ""
    return encode_hello(identity.replace(comm_home=comm_home))


def encode_hello(identity: ClientIdentity, client_id: str = "sot-comm") -> bytes:
    """Return the first frame of a connection; `client_id` names the client in logs."""
    payload = {
        "client_id": client_id,
        "last_seen_revision": 0,
        "protocol": PROTOCOL,
        "app_version": "comm",
        "host": identity.host,
        "os_user": f"uid:{os.geteuid()}",
        "role": identity.role,
        "name": identity.name,
    }
    if identity.comm_home:
        payload["comm_home"] = identity.comm_home
    return encode_frame(_REQUEST_ID, "req", "hello", payload)


def _read_until_response(incoming: Iterator[DaemonFrame], op: str) -> DaemonResponse | NoResponse | None:
    """Read frames until the daemon's response to the request `op` arrives, and return it.

    Returns NoResponse if the daemon refused the opening hello frame, and None if the stream just ends. An older daemon
    refuses the hello with a protocol mismatch but still answers, so reading continues after that refusal.
    """
    refused: NoResponse | None = None
    earlier_parts = []
    try:
        for frame in incoming:
            if frame.kind == "evt" and frame.op == op:
                earlier_parts.append(frame.payload)
            if frame.kind != "res" or not isinstance(frame.payload, dict):
                continue
            answer = DaemonResponse(frame.payload, tuple(earlier_parts))
            if frame.op == op:
                return answer
            if frame.op == "hello" and answer.error_message:
                refused = NoResponse(HELLO_REFUSED + answer.error_message, hello_refused=True)
                if answer.error_code != "protocol_mismatch":
                    break
    except OSError:
        if refused is None:
            raise
    return refused


def _read_frames(clock: Clock, transport: _Transport, deadline: float) -> Iterator[DaemonFrame]:
    """Yield incoming frames. Raises TimeoutError at the deadline, or another OSError.

    Lines that are not frames, such as a login banner, are skipped. A line over the size limit ends the stream.
    """
    buffer = b""
    blob_bytes_left = 0  # bytes of binary data that follow the last frame, and are not lines
    while True:
        remaining = deadline - clock.monotonic()
        if remaining <= 0:
            raise TimeoutError
        chunk = transport.receive(remaining)
        if not chunk:
            return
        buffer += chunk
        while True:
            skipped = min(blob_bytes_left, len(buffer))
            buffer = buffer[skipped:]
            blob_bytes_left -= skipped
            line, newline, rest = buffer.partition(b"\n")
            if len(line) > FRAME_LIMIT:
                return
            if not newline:
                break
            buffer = rest
            frame = decode_frame(line)
            if frame is not None:
                blob_bytes_left = frame.blob_size
                yield frame


def describe_response_error(answer: DaemonResponse | NoResponse) -> str:
    """Return an error message for a response, or "" if the daemon explicitly confirmed success."""
    if isinstance(answer, NoResponse):
        return answer.reason
    if answer.error_message:
        return answer.error_message
    return "" if answer.payload.get("ok") is True else describe_unexpected_response(answer.payload)


def describe_unexpected_response(payload: object) -> str:
    """Return the error message for a response that is neither a success nor a refusal."""
    return f"the daemon answered neither ok nor a refusal: {format_payload_for_error(payload)}"


def format_payload_for_error(payload: object) -> str:
    """Format a payload as one truncated line of JSON, for use in an error message."""
    text = jsonline.encode_compact(payload)
    return text if len(text) <= _MAX_QUOTED_CHARS else text[:_MAX_QUOTED_CHARS] + "…"


def _describe_os_error(error: OSError) -> str:
    if isinstance(error, TimeoutError):
        return ""  # the message already says that the daemon did not answer
    return error.strerror or str(error)


# Transports


def _open_transport(clock: Clock, endpoint: str, deadline: float) -> _Transport | NoResponse:
    address = endpoints.parse_endpoint(endpoint)
    if address is None:
        return NoResponse("this version cannot dial it")
    if isinstance(address, SshEndpoint):
        if os.environ.get(NO_PROGRAMS_VARIABLE):
            return NoResponse(
                "a command that was let out of Codex' sandbox starts no ssh; use sot-tui relay, with approval"
            )
        try:
            return _SshTransport(clock, address)
        except OSError as error:
            return NoResponse(f"ssh could not be started: {_describe_os_error(error)}")
    connection = connect_unix_socket(clock, address.path, deadline)
    if isinstance(connection, NoResponse):
        return connection
    with suppress(OSError):
        # The kernel accepts connections for a suspended process, so the request would only time out.
        pid = peers.get_peer_pid(connection)
        if advice := format_advice_if_engine_suspended(pid):
            connection.close()
            return NoResponse(advice, stopped_pid=pid)
    return _SocketTransport(connection)


def format_advice_if_engine_suspended(pid: int) -> str | None:
    """Return advice for the user if the engine's process is suspended and cannot respond, otherwise None."""
    if processes.is_stopped_by_signal(pid):
        return f"its process {pid} is stopped; resume it with: kill -CONT {pid}"
    return None


class _SocketTransport:
    """A connection to a local daemon's Unix socket."""

    def __init__(self, connection: socket) -> None:
        self._connection = connection

    def send(self, data: bytes, seconds: float) -> None:
        self._connection.settimeout(max(seconds, _MIN_TIMEOUT_SECS))
        self._connection.sendall(data)

    def receive(self, seconds: float) -> bytes:
        self._connection.settimeout(seconds)
        return self._connection.recv(_CHUNK)

    def close(self) -> str:
        self._connection.close()
        return ""


def connect_unix_socket(clock: Clock, path: str, deadline: float) -> socket | NoResponse:
    """Connect to a Unix socket and check that the listener runs as the same user.

    On failure, nothing was sent.
    """
    # `socket` itself builds enums of hundreds of constants, which adds half to the start-up time of the interpreter.
    try:
        connection = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
    except PermissionError as error:  # a sandbox forbids sockets
        return NoResponse(f"{path}: {_describe_os_error(error)}", unsent=True)
    try:
        while True:
            remaining = deadline - clock.monotonic()
            connection.settimeout(max(remaining, _MIN_TIMEOUT_SECS))
            try:
                connection.connect(path)
                break
            except BlockingIOError:  # the accept queue is full, and connect() does not block
                if remaining <= 0:
                    raise
                clock.sleep(_BUSY_PAUSE_SECS)
        peers.require_peer_is_same_user(connection)
    except (OSError, ValueError) as error:
        connection.close()
        if isinstance(error, FileNotFoundError | ConnectionRefusedError):  # stopped or killed
            return NoResponse(f"{path}: {NOT_LISTENING}", unsent=True)
        reason = _describe_os_error(error) if isinstance(error, OSError) else str(error)
        other_user = isinstance(error, peers.OtherUserError)
        return NoResponse(f"{path}: {reason}" if reason else "", unsent=True, other_user=other_user)
    return connection


class _SshTransport:
    """A connection to another machine's daemon, through `sotd stdio-bridge` over ssh.

    The ssh process's stdin is kept open until the response arrives.
    """

    def __init__(self, clock: Clock, address: SshEndpoint) -> None:
        # Use a file, because a persistent ssh master connection would keep a pipe open.
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115  (closed with the bridge)
        try:
            self._process: Popen[bytes] = subprocess.Popen(
                build_ssh_bridge_command(address, shared=_ssh_multiplexing_options()),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self._stderr,
                bufsize=0,
            )
        except OSError:
            self._stderr.close()
            raise
        self._clock = clock

    def send(self, data: bytes, seconds: float) -> None:
        deadline = self._clock.monotonic() + seconds
        unsent = memoryview(data)
        target = _get_descriptor(self._process.stdin)
        os.set_blocking(target, False)
        while unsent:
            self._wait_until_pipe_is_ready(target, deadline - self._clock.monotonic(), writing=True)
            with suppress(BlockingIOError):
                written = os.write(target, unsent)
                unsent = unsent[written:]

    def receive(self, seconds: float) -> bytes:
        source = _get_descriptor(self._process.stdout)
        self._wait_until_pipe_is_ready(source, seconds, writing=False)
        return os.read(source, _CHUNK)

    def close(self) -> str:
        self._process.kill()
        for pipe in (self._process.stdin, self._process.stdout):
            if pipe is not None:
                with suppress(OSError):
                    pipe.close()
        self._process.wait()
        with self._stderr as file:
            file.seek(0)
            stderr = file.read(_STDERR_LIMIT).decode("utf-8", "replace")
        return " ".join(stderr.split())

    @staticmethod
    def _wait_until_pipe_is_ready(descriptor: int, seconds: float, *, writing: bool) -> None:
        watched = ([], [descriptor]) if writing else ([descriptor], [])
        readable, writable, _ = select.select(*watched, [], max(0.0, seconds))
        if not readable and not writable:
            raise TimeoutError


def _get_descriptor(pipe: IO[bytes] | None) -> int:
    return -1 if pipe is None else pipe.fileno()


def build_ssh_bridge_command(address: SshEndpoint, *, shared: tuple[str, ...]) -> list[str]:
    """Return the ssh command that runs `sotd stdio-bridge` on another machine, to reach its daemon.

    `shared` holds ssh's connection sharing options. The destination comes after `--`, so it is never parsed as an
    option. The remote command is wrapped in `sh -c`, because the login shell may be fish or tcsh.
    """
    bridge = "sotd stdio-bridge" + (f" --host {address.host}" if address.host else "")
    return [*_SSH, *shared, "--", address.target, f"sh -c '{_REMOTE_PATH_SETUP}; exec \"$@\"' sh {bridge}"]


def _ssh_multiplexing_options() -> tuple[str, ...]:
    """Return the ssh options that reuse one connection for later requests, or none if that is unavailable."""
    folder = os.environ.get("XDG_RUNTIME_DIR", "")
    if not folder:
        return ()
    options = ("ControlMaster=auto", f"ControlPath={folder}/sot-comm-ssh-%C", "ControlPersist=600")
    arguments = tuple(word for option in options for word in ("-o", option))
    # `-G` only evaluates the options, so this shows whether ssh accepts them without connecting.
    command = ["ssh", "-G", *arguments, "localhost"]
    try:
        probe = subprocess.run(command, capture_output=True, check=False, timeout=RESPONSE_TIMEOUT_SECS)
    except subprocess.TimeoutExpired:  # the user's ssh config can run commands, with `Match exec`
        return ()
    return arguments if probe.returncode == 0 else ()
