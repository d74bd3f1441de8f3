"""Sends one request to a daemon and reads its response (docs/reference/socket.md).

A frame is one line of compact JSON of at most 1 MiB, with fields in the order `v,id,kind,op,payload`. The hello and the
request are sent together, both with id 1. The first response with the request's op is the answer; transport errors
after it are ignored (RES-06). Nothing is sent until the listener is known to run as the same user. Requests are never
retried and always have a timeout.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import jsonline, peers, processes
from sot_tui.base.clock import seconds_said
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple, Protocol
from sot_tui.base.program import NO_PROGRAMS
from sot_tui.comm import frames
from sot_tui.wire import endpoints
from sot_tui.wire.endpoints import Remote

if TYPE_CHECKING:
    from _socket import socket
    from collections.abc import Iterator, Mapping
    from subprocess import Popen
    from typing import Any

    from sot_tui.base.clock import Clock

PROTOCOL = 3
"""The protocol version, on which both sides must agree (docs/reference/socket.md)."""
FRAME_LIMIT = 1 << 20
"""The maximum frame size in bytes, without the newline (docs/reference/socket.md)."""
WINDOW_SECS = 10.0
"""The default response timeout. `$SOT_SEND_TIMEOUT`, or else `$SEND_TIMEOUT`, overrides it.

See docs/reference/socket.md.
"""
NOT_LISTENING = "no daemon is listening (`sotd run` starts one)"

_CHUNK = 1 << 16
_NUMBER_LIMIT = (1 << 64) - 1
_BUSY_PAUSE_S = 0.02
"""The delay between connection attempts while the socket's accept queue is full."""
_QUOTED_LIMIT = 200
_STDERR_LIMIT = 4096
"""How many bytes of ssh's stderr to report when no response arrives."""

_SSH = ("ssh", "-T", "-o", "BatchMode=yes", "-o", "ServerAliveInterval=15", "-o", "ServerAliveCountMax=3")
OWN_CONNECTION = ("-o", "ControlMaster=no", "-o", "ControlPath=none")
"""Options that turn off ssh connection sharing, even if the user's ssh config enables it."""
_PRELUDE = 'PATH="$HOME/.local/share/sot/bin:$HOME/.cargo/bin:$HOME/.local/bin:$PATH"'


class Caller(NamedTuple):
    """The client's identity, as sent in the hello frame."""

    host: str
    """The host name that the client declares."""
    name: str
    """The session's handle; empty when it has none."""
    role: str
    """`agent` inside a row, otherwise `cli`."""
    comm_home: str = ""
    """Lets a local daemon refuse the request if it serves a different comm home. Not sent if empty."""


def caller(environ: Mapping[str, str], host: str, name: str, comm_home: str = "") -> Caller:
    """Return the identity that this process presents to a daemon."""
    return Caller(host, name, "agent" if environ.get("SOT_WORKSPACE") else "cli", comm_home)


class Answer(NamedTuple):
    """A response from the daemon, either a success or a refusal."""

    payload: dict[str, Any]

    @property
    def error(self) -> str:
        """The daemon's error message, or "" if it did not refuse."""
        error = self.payload.get("error")
        if error is None:
            return ""
        return error if isinstance(error, str) and error else shown(error)

    @property
    def code(self) -> str:
        """The error code of a refusal, or "" if there is none."""
        return jsonline.text_at(self.payload, "code")


class NoAnswer(NamedTuple):
    """A request that got no response. The daemon may still have carried it out, unless `unsent` is set."""

    why: str
    """The error message to show to the user."""
    unsent: bool = False


class Frame(NamedTuple):
    """A decoded frame of the daemon protocol."""

    kind: str
    op: str
    payload: Any
    number: int = -1
    """The request id, or -1 if the frame has no valid integer id."""

    @property
    def blob_bytes(self) -> int:
        """How many raw bytes follow the frame's line."""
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


def encode(number: int, kind: str, op: str, payload: Mapping[str, Any], rev: int | None = None) -> bytes:
    """Encode a frame as a JSON line. Invalid Unicode becomes U+FFFD, as in inbox lines."""
    revision = {} if rev is None else {"rev": rev}
    text = jsonline.compact({"v": 1, "id": number, "kind": kind, "op": op, **revision, "payload": payload})
    return frames.utf8(text) + b"\n"


def decode(line: bytes) -> Frame | None:
    """Parse a line as a frame. Return None if it is not a valid version 1 envelope."""
    try:
        fields = jsonline.decode_object(line)
    except jsonline.NotStrict:
        return None
    kind, op = fields.get("kind"), fields.get("op")
    if fields.get("v") != 1 or not isinstance(kind, str) or not isinstance(op, str) or "payload" not in fields:
        return None
    number = fields.get("id")
    if not isinstance(number, int) or isinstance(number, bool) or not 0 <= number <= _NUMBER_LIMIT:
        number = -1
    return Frame(kind, op, fields["payload"], number)


def window(environ: Mapping[str, str]) -> float:
    """Return the default response timeout in seconds. Raises Misuse if the environment sets an invalid one."""
    name = "SOT_SEND_TIMEOUT" if environ.get("SOT_SEND_TIMEOUT") else "SEND_TIMEOUT"
    return seconds_said(environ, name, WINDOW_SECS)


def ask(
    clock: Clock,
    endpoint: str,
    identity: Caller,
    op: str,
    payload: Mapping[str, Any],
    seconds: float,
    *,
    who: str = "the daemon",
) -> Answer | NoAnswer:
    """Send one request to the daemon at `endpoint` over a new connection, and return its response.

    `daemon_name` is used in error messages.
    """
    request = encode(1, "req", op, payload)
    if len(request) - 1 > FRAME_LIMIT:
        return NoAnswer(f"frame envelope is {len(request) - 1} bytes; cap is {FRAME_LIMIT}", unsent=True)
    no_response = f"{who} did not answer at {endpoint}"
    deadline = clock.monotonic() + seconds
    transport = _open(clock, endpoint, deadline)
    if isinstance(transport, str):
        return NoAnswer(f"{no_response}: {transport}" if transport else no_response, unsent=True)
    reason, response = "", None
    try:
        transport.send(_hello(identity, endpoint) + request, max(0.0, deadline - clock.monotonic()))
    except OSError as error:
        reason = _said(error)  # a daemon may refuse and close early, so still try to read
    try:
        response = _answer_in(_frames(clock, transport, deadline), op)
    except OSError as error:  # timeout or broken connection
        reason = reason or _said(error)
    finally:
        reason = transport.close() or reason
    if response is None:
        return NoAnswer(f"{no_response}: {reason}" if reason else no_response)
    return response


def _hello(identity: Caller, endpoint: str) -> bytes:
    # Comm home paths cannot be compared across machines, so the path is sent only to a local daemon.
    comm_home = identity.comm_home if endpoint.startswith("unix:") else ""
    return hello(identity._replace(comm_home=comm_home))


def hello(identity: Caller, client_id: str = "sot-comm") -> bytes:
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
        **({"comm_home": identity.comm_home} if identity.comm_home else {}),
    }
    return encode(1, "req", "hello", payload)


def _answer_in(frames: Iterator[Frame], op: str) -> Answer | NoAnswer | None:
    """Return the response to `op`, a refusal of the hello, or None if the stream ends without either.

    An older daemon refuses the hello with a protocol mismatch but still answers, so reading continues in that case.
    """
    refused: NoAnswer | None = None
    try:
        for frame in frames:
            if frame.kind != "res" or not isinstance(frame.payload, dict):
                continue
            answer = Answer(frame.payload)
            if frame.op == op:
                return answer
            if frame.op == "hello" and answer.error:
                refused = NoAnswer(f"hello refused: {answer.error}")
                if answer.code != "protocol_mismatch":
                    break
    except OSError:
        if refused is None:
            raise
    return refused


def _frames(clock: Clock, transport: _Transport, deadline: float) -> Iterator[Frame]:
    """Yield incoming frames. Raises TimeoutError at the deadline, or another OSError.

    Lines that are not frames, such as a login banner, are skipped. A line over the size limit ends the stream.
    """
    buffer, skip = b"", 0
    while True:
        remaining = deadline - clock.monotonic()
        if remaining <= 0:
            raise TimeoutError
        chunk = transport.receive(remaining)
        if not chunk:
            return
        buffer += chunk
        while True:
            skipped = min(skip, len(buffer))
            buffer, skip = buffer[skipped:], skip - skipped
            line, newline, rest = buffer.partition(b"\n")
            if len(line) > FRAME_LIMIT:
                return
            if not newline:
                break
            buffer = rest
            frame = decode(line)
            if frame is not None:
                skip = frame.blob_bytes
                yield frame


def why_not_ok(answer: Answer | NoAnswer) -> str:
    """Return an error message for a response, or "" if the daemon explicitly confirmed success."""
    if isinstance(answer, NoAnswer):
        return answer.why
    return answer.error or ("" if answer.payload.get("ok") is True else neither(answer.payload))


def neither(payload: object) -> str:
    """Return the error message for a response that is neither a success nor a refusal."""
    return f"the daemon answered neither ok nor a refusal: {shown(payload)}"


def shown(payload: object) -> str:
    """Format a payload as one truncated line of JSON, for use in an error message."""
    text = jsonline.compact(payload)
    return text if len(text) <= _QUOTED_LIMIT else text[:_QUOTED_LIMIT] + "…"


def _said(error: OSError) -> str:
    return "" if isinstance(error, TimeoutError) else error.strerror or str(error)


# Transports


def _open(clock: Clock, endpoint: str, deadline: float) -> _Transport | str:
    """Connect to an endpoint. Return an error message on failure."""
    address = endpoints.parsed(endpoint)
    if address is None:
        return "this version cannot dial it"
    if isinstance(address, Remote):
        if os.environ.get(NO_PROGRAMS):
            return "a command that was let out of Codex' sandbox starts no ssh; use sot-tui relay, with approval"
        try:
            return _Bridge(clock, address)
        except OSError as error:
            return f"ssh could not be started: {_said(error)}"
    connection = connected(clock, address.path, deadline)
    if isinstance(connection, str):
        return connection
    with suppress(OSError):
        if stopped := stopped_engine(peers.process_of(connection)):
            connection.close()
            return stopped
    return _Socket(connection)


def stopped_engine(pid: int) -> str | None:
    """Return advice for the user if the engine's process is suspended and cannot respond, otherwise None."""
    return f"its process {pid} is stopped; resume it with: kill -CONT {pid}" if processes.is_stopped(pid) else None


class _Socket:
    """A connection to a local daemon's Unix socket."""

    def __init__(self, connection: socket) -> None:
        self._connection = connection

    def send(self, data: bytes, seconds: float) -> None:
        self._connection.settimeout(max(seconds, 0.001))
        self._connection.sendall(data)

    def receive(self, seconds: float) -> bytes:
        self._connection.settimeout(seconds)
        return self._connection.recv(_CHUNK)

    def close(self) -> str:
        self._connection.close()
        return ""


def connected(clock: Clock, path: str, deadline: float) -> socket | str:
    """Connect to a Unix socket and check that the listener runs as the same user.

    Return an error message on failure, in which case nothing was sent.
    """
    # Importing `socket` builds enums of hundreds of constants, which adds half to the interpreter's startup time.
    import _socket  # noqa: PLC0415  (most verbs never connect)

    connection = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
    try:
        while True:
            remaining = deadline - clock.monotonic()
            connection.settimeout(max(remaining, 0.001))
            try:
                connection.connect(path)
                break
            except BlockingIOError:  # the accept queue is full, and connect() does not block
                if remaining <= 0:
                    raise
                clock.sleep(_BUSY_PAUSE_S)
        peers.require_own(connection)
    except (OSError, ValueError) as error:
        connection.close()
        if isinstance(error, FileNotFoundError | ConnectionRefusedError):  # stopped or killed
            return f"{path}: {NOT_LISTENING}"
        reason = _said(error) if isinstance(error, OSError) else str(error)
        return f"{path}: {reason}" if reason else ""
    return connection


class _Bridge:
    """A connection to `sotd stdio-bridge` on another machine over ssh. Its stdin stays open until the response."""

    def __init__(self, clock: Clock, address: Remote) -> None:
        import subprocess  # noqa: PLC0415  (only needed for ssh)
        import tempfile  # noqa: PLC0415  (as above)

        # Use a file, because a persistent ssh master connection would keep a pipe open.
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115  (closed with the bridge)
        try:
            self._bridge: Popen[bytes] = subprocess.Popen(
                bridge_command(address, shared=_shared_connection()),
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
        unsent, target = memoryview(data), self._pipe(0)
        os.set_blocking(target, False)
        while unsent:
            self._wait(target, deadline - self._clock.monotonic(), writing=True)
            with suppress(BlockingIOError):
                unsent = unsent[os.write(target, unsent) :]

    def receive(self, seconds: float) -> bytes:
        self._wait(self._pipe(1), seconds, writing=False)
        return os.read(self._pipe(1), _CHUNK)

    def close(self) -> str:
        self._bridge.kill()
        for pipe in (self._bridge.stdin, self._bridge.stdout):
            if pipe is not None:
                with suppress(OSError):
                    pipe.close()
        self._bridge.wait()
        with self._stderr as file:
            file.seek(0)
            stderr = file.read(_STDERR_LIMIT).decode("utf-8", "replace")
        return " ".join(stderr.split())

    def _pipe(self, which: int) -> int:
        pipe = self._bridge.stdin if which == 0 else self._bridge.stdout
        return -1 if pipe is None else pipe.fileno()

    @staticmethod
    def _wait(descriptor: int, seconds: float, *, writing: bool) -> None:
        import select  # noqa: PLC0415  (only needed for ssh)

        watched = ([], [descriptor]) if writing else ([descriptor], [])
        readable, writable, _ = select.select(*watched, [], max(0.0, seconds))
        if not readable and not writable:
            raise TimeoutError


def bridge_command(address: Remote, *, shared: tuple[str, ...]) -> list[str]:
    """Return the ssh command that runs the bridge on another machine.

    `shared` holds ssh's connection sharing options. The target follows `--` so that a host name is never parsed as an
    option. The remote login shell may be fish or tcsh, so it is only used to start `sh`.
    """
    bridge = "sotd stdio-bridge" + (f" --host {address.host}" if address.host else "")
    return [*_SSH, *shared, "--", address.target, f"sh -c '{_PRELUDE}; exec \"$@\"' sh {bridge}"]


def _shared_connection() -> tuple[str, ...]:
    """Return the ssh options that reuse one connection for later requests, or none if that is unavailable."""
    import subprocess  # noqa: PLC0415  (only needed for ssh)

    folder = os.environ.get("XDG_RUNTIME_DIR", "")
    if not folder:
        return ()
    options = ("ControlMaster=auto", f"ControlPath={folder}/sot-comm-ssh-%C", "ControlPersist=600")
    arguments = tuple(word for option in options for word in ("-o", option))
    probe = subprocess.run(["ssh", "-G", *arguments, "localhost"], capture_output=True, check=False)
    return arguments if probe.returncode == 0 else ()
