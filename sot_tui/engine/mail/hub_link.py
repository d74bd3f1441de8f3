"""This machine's persistent ssh connection (link) to the hub, the machine that relays mail to its agents.

A machine keeps a link if it does not share the hub's mail folder (DEL-02); this is decided once, at startup. Each
message from the hub is handled in its own task, so a locked inbox delays only its own mail (RT2-07). Such messages are
never forwarded. A lost link is reconnected with backoff, and ssh's last error line is reported as the reason. The ssh
process and its children end with the engine.
"""

import asyncio
import signal
from collections.abc import Callable, Mapping
from contextlib import suppress
lazy from asyncio.subprocess import Process

from sot_tui.base import runner
from sot_tui.base.text import sanitize_line
from sot_tui.client import links, rpc, topology
from sot_tui.engine.control_socket.ops import mail
from sot_tui.engine.control_socket.ops.connection import PENDING_LIMIT, ConnectionDropped, PeerConnection
from sot_tui.engine.control_socket.ops.request import InvalidRequestPayload
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.mail.filer import InboxDeliverer
from sot_tui.engine.service_supervisor import cancel_and_wait
lazy from sot_tui.client.endpoints import SshEndpoint
lazy from sot_tui.comm.home import CommHome

GREETING_SECS = 30.0
"""Timeout for ssh to connect and for the hub to answer the hello."""
PING_SECS = 30.0
"""Ping interval. The link is closed if a ping is unanswered when the next is due. The hub allows three intervals."""
STDERR_WAIT_SECS = 1.0
"""How long to keep reading ssh's stderr after the connection has ended."""
SHUTDOWN_GRACE_SECS = 3.0
"""Grace period for offers in progress at shutdown. A filing takes no longer than its lock wait."""
EXIT_WAIT_SECS = 1.0
"""How long to wait for ssh to exit: on its own, after SIGTERM, and after SIGKILL."""
STDERR_BYTES = 4096
"""How many trailing bytes of ssh's stderr are kept."""
_HELLO_ID = 1
"""The request id of the hello. Pings use the following ids."""


class HubLink:
    """Maintains this daemon's ssh connection to the hub.

    It does nothing on a machine that needs no such connection.
    """

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        host: str,
        log: Callable[[str, bool], None],
        on_failure: Callable[[str], None],
    ) -> None:
        """`log` takes a log line and whether it reports a success. `on_failure` gets the reason for each disconnect."""
        self._home = home
        self._environ = environ
        self._host = host
        self._log = log
        self._on_failure = on_failure
        self._pool = GrowingThreadPool("link", PENDING_LIMIT)
        self._filer = InboxDeliverer(home, environ, host, self._pool.run, log)
        self._hub: SshEndpoint | None = None
        self._decided = False
        self._up = False
        self._failure_reason = ""
        self._since = home.clock.monotonic()
        self._next_try = self._since
        self._filing: set[asyncio.Task[None]] = set()
        self._request_slots = asyncio.Semaphore(PENDING_LIMIT)

    def status(self) -> links.LinkStatus:
        if self._hub is None:
            return links.LinkStatus()
        now = self._home.clock.monotonic()
        retry_in = 0 if self._up else max(0, round(self._next_try - now))
        return links.LinkStatus(self._hub.target, self._up, int(now - self._since), self._failure_reason, retry_in)

    async def maintain_link(self, mark_healthy: Callable[[], None]) -> None:
        """Keep the link connected until cancelled. `mark_healthy` is called after each successful connection."""
        if not self._decided:
            hosts_config = await self._pool.run(lambda: topology.read_topology(self._environ, self._home.disk))
            self._hub = links.find_hub_link_endpoint(hosts_config, self._host)
            self._decided = True
        if self._hub is None:
            await asyncio.Event().wait()  # forever, because a service that returns is reported as failed
        pause = 0.0
        while True:
            reason = await self._run_ssh_connection(mark_healthy)
            lasted = self._home.clock.monotonic() - self._since if self._up else 0.0
            pause = links.next_reconnect_delay(pause, lasted)
            self._mark_link_disconnected(reason, pause)
            await asyncio.sleep(pause)

    def close(self) -> None:
        """Shut down the thread pool once its current work is done."""
        self._pool.close()

    def _mark_link_disconnected(self, reason: str, pause: float) -> None:
        now = self._home.clock.monotonic()
        # Repeated failures keep the time of the first.
        if self._up or not self._failure_reason:
            self._since = now
        self._up = False
        self._failure_reason = sanitize_line(reason, links.MAX_REASON_CHARS)
        self._next_try = now + pause
        hub = self._hub.target if self._hub is not None else ""
        self._on_failure(f"the link to {hub} failed: {self._failure_reason}")

    def _mark_link_connected(self, mark_healthy: Callable[[], None]) -> None:
        self._up = True
        self._failure_reason = ""
        self._since = self._home.clock.monotonic()
        hub = self._hub.target if self._hub is not None else ""
        mark_healthy()
        self._log(f"the link to {hub} stands", True)

    # -- one connection ----------------------------------------------------------------------------------------------

    async def _run_ssh_connection(self, mark_healthy: Callable[[], None]) -> str:
        """Start ssh and serve the link until it is lost. Return the reason."""
        assert self._hub is not None  # noqa: S101  (for the type checker: only called when there is a hub)
        starting = asyncio.create_task(
            asyncio.create_subprocess_exec(
                *rpc.build_ssh_bridge_command(self._hub, shared=rpc.NO_CONNECTION_SHARING),
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
                limit=rpc.FRAME_LIMIT,
                env=dict(self._environ),
                cwd="/",
                start_new_session=True,  # no terminal for ssh to prompt on, and a process group to kill
            )
        )
        try:
            process = await asyncio.shield(starting)
        except asyncio.CancelledError:
            # A cancelled start would kill ssh alone, and leave its children running and its pipes open.
            with suppress(OSError):
                process = await starting
                runner.signal_process_group(process.pid, signal.SIGKILL)
                await _close_ssh(process)
            raise
        except OSError as error:
            return f"ssh could not be started: {error.strerror or error}"
        stderr_tail = _StderrTail(process.stderr)
        try:
            reason = await self._exchange_frames_with_hub(process, mark_healthy)
            return reason or await stderr_tail.last_line() or "it ended without a word"
        finally:
            stderr_tail.stop()
            await _close_ssh(process)

    async def _exchange_frames_with_hub(self, process: Process, mark_healthy: Callable[[], None]) -> str:
        """Exchange frames with the hub until either side closes. Return the reason, or "" if ssh simply exited."""
        if process.stdin is None or process.stdout is None:
            return "ssh has no pipes"
        connection = PeerConnection(process.stdout, process.stdin, process.pid)
        pings = _LinkPinger(connection)
        serving = asyncio.create_task(self._serve_requests(connection, pings, mark_healthy), name="sot-link")
        pinging = asyncio.create_task(pings.ping_until_timeout(), name="sot-link-pings")
        writing = asyncio.create_task(connection.run_write_loop(), name="sot-link-out")
        try:
            await asyncio.wait([serving, pinging, writing], return_when=asyncio.FIRST_COMPLETED)
            if serving.done():
                return serving.result()
            return pinging.result() if pinging.done() else connection.drop_reason
        except asyncio.CancelledError:
            serving.cancel()
            await self._finish_pending_deliveries(connection)
            raise
        finally:
            await cancel_and_wait(serving, pinging, writing)
            connection.abort_connection("")

    async def _finish_pending_deliveries(self, connection: PeerConnection) -> None:
        """At shutdown, wait briefly until the messages received from the hub are in their inboxes and acknowledged."""
        if self._filing:
            await asyncio.wait(self._filing, timeout=SHUTDOWN_GRACE_SECS)
        with suppress(TimeoutError):
            async with asyncio.timeout(EXIT_WAIT_SECS):
                await connection.flush()

    async def _serve_requests(
        self, connection: PeerConnection, pings: _LinkPinger, mark_healthy: Callable[[], None]
    ) -> str:
        """Send the handshake to the hub, then answer its requests until the connection ends.

        Return why the connection ended, or "" at EOF.
        """
        hello = rpc.encode_hello(
            rpc.ClientIdentity(self._host, f"sotd-{self._host}", "link"), f"sotd-hub-link-{self._home.procs.pid()}"
        )
        connection.send_event(hello)
        try:
            async with asyncio.timeout(GREETING_SECS):
                refused = await _await_hello_response(connection)
            if refused is not None:
                return refused
            self._mark_link_connected(mark_healthy)
            pings.start()
            while (frame := await connection.read_frame()) is not None:
                await connection.skip_frame_blob(frame.blob_size)
                if frame.kind == "res":
                    pings.handle_response(frame)
                elif frame.kind == "req":
                    await self._start_request_task(connection, frame)
        except TimeoutError:
            return f"the hub did not answer within {GREETING_SECS:g} s"
        except ConnectionDropped as dropped:
            return str(dropped)
        return ""

    async def _start_request_task(self, connection: PeerConnection, frame: rpc.DaemonFrame) -> None:
        """Start a task that handles a request. If too many are running, wait first, which pauses reading from ssh."""
        await self._request_slots.acquire()
        task = asyncio.create_task(self._respond_to_request(connection, frame), name="sot-link-offer")
        self._filing.add(task)
        task.add_done_callback(self._filing.discard)

    async def _respond_to_request(self, connection: PeerConnection, frame: rpc.DaemonFrame) -> None:
        try:
            payload = await self._execute_hub_request(frame)
            await connection.send(rpc.encode_frame(frame.number, "res", frame.op, payload))
        finally:
            self._request_slots.release()

    async def _execute_hub_request(self, frame: rpc.DaemonFrame) -> Mapping[str, object]:
        if frame.op == "ping":
            return {"ok": True}
        if frame.op != "comm.file":
            return {"error": f"unknown op: {frame.op}"}
        try:
            request = mail.parse_delivery_request(frame.payload)
            # Whatever its flags, a message that arrives over the link is never forwarded.
            outcome = await self._filer.deliver_message(request.replace(forwarded=True, offered=True))
        except InvalidRequestPayload as error:
            message = str(error)
        except Exception as unexpected:  # noqa: BLE001  (top level of a request: report any error to the hub)
            message = f"{type(unexpected).__name__}: {unexpected}"
            self._log(f"an offer of the hub failed: {message}", False)
        else:
            return mail.build_delivery_reply(outcome).payload
        return {"error": f"{frame.op} payload: {message}", "code": "handler_error"}


async def _await_hello_response(connection: PeerConnection) -> str | None:
    """Wait for the hub's response to the handshake. Return None if it accepted, else the reason ("" at EOF)."""
    while True:
        frame = await connection.read_frame(skip_banner=True)
        if frame is None:
            return ""
        await connection.skip_frame_blob(frame.blob_size)
        if (frame.kind, frame.op, frame.number) != ("res", "hello", _HELLO_ID):
            continue
        if not isinstance(frame.payload, dict):
            return "the hub's answer to the hello is no object"
        error = rpc.DaemonResponse(frame.payload).error_message
        return rpc.HELLO_REFUSED + error if error else None


class _LinkPinger:
    """Sends periodic pings to the hub, so that both sides can detect a dead connection."""

    def __init__(self, connection: PeerConnection) -> None:
        self._connection = connection
        self._began = asyncio.Event()
        self._sent = _HELLO_ID
        self._answered = _HELLO_ID

    def start(self) -> None:
        """Start pinging. Called once the hub has accepted the handshake."""
        self._began.set()

    def handle_response(self, frame: rpc.DaemonFrame) -> None:
        """Record the response to the latest ping, and ignore any other frame."""
        if frame.op == "ping" and frame.number == self._sent:
            self._answered = self._sent

    async def ping_until_timeout(self) -> str:
        """Send pings until one goes unanswered, then return an error message."""
        await self._began.wait()
        while True:
            self._sent += 1
            self._connection.send_event(rpc.encode_frame(self._sent, "req", "ping", {}))
            await asyncio.sleep(PING_SECS)
            if self._answered != self._sent:
                return f"the hub answered no ping within {PING_SECS:g} s"


class _StderrTail:
    """Collects the last few kilobytes of a process's stderr."""

    def __init__(self, stream: asyncio.StreamReader | None) -> None:
        self._tail = b""
        self._reading = asyncio.create_task(self._read_stream_into_tail(stream), name="sot-link-words")

    async def _read_stream_into_tail(self, stream: asyncio.StreamReader | None) -> None:
        while stream is not None and (part := await stream.read(STDERR_BYTES)):
            self._tail = (self._tail + part)[-STDERR_BYTES:]

    async def last_line(self) -> str:
        """Return the last non-empty line of stderr, after waiting briefly for EOF."""
        await asyncio.wait([self._reading], timeout=STDERR_WAIT_SECS)
        lines = self._tail.decode("utf-8", "replace").splitlines()
        return next((line.strip() for line in reversed(lines) if line.strip()), "")

    def stop(self) -> None:
        self._reading.cancel()


async def _close_ssh(process: Process) -> None:
    """Stop ssh and close its pipes, even if this is cancelled."""
    try:
        await _stop_ssh(process)
    finally:
        if process.returncode is None:  # the engine is shutting down while we wait for ssh to exit
            runner.signal_process_group(process.pid, signal.SIGKILL)
        # The pipes stay open while they hold unread data or a child of ssh lives. No public API closes them,
        # and a transport that outlives the event loop prints a traceback.
        process._transport.close()  # type: ignore[attr-defined]  # noqa: SLF001
        with suppress(TimeoutError):  # reap the process while the event loop still runs
            async with asyncio.timeout(EXIT_WAIT_SECS):
                await process.wait()
                await _collect_stdin_error(process)


async def _collect_stdin_error(process: Process) -> None:
    """Take the error of a write to an ssh that had exited. If nobody does, asyncio prints it with a traceback."""
    if process.stdin is not None:
        with suppress(OSError):
            await process.stdin.wait_closed()


async def _stop_ssh(process: Process) -> None:
    """Stop ssh and its process group, escalating from waiting to SIGTERM to SIGKILL.

    Its stdin is already closed, so it normally exits by itself once it has sent the remaining data.
    """
    for signum in (None, signal.SIGTERM, signal.SIGKILL):
        if process.returncode is not None:
            return
        if signum is not None:
            runner.signal_process_group(process.pid, signum)
        with suppress(TimeoutError):
            async with asyncio.timeout(EXIT_WAIT_SECS):
                await process.wait()
