"""The control socket server: listens, and serves each connection from its hello to its end.

A connection from another account is closed unread, and nothing is served before a hello (docs/reference/socket.md).
Each request runs in its own task, so a slow one delays no other, and its response carries the same op and id. Events go
to every connection; a slow reader is dropped and does not affect the others. Links from other machines connect here
too, and messages for those machines go out over them (`engine.mail.hub`). The socket is never taken from a live
daemon. At shutdown, running requests get a limited time to finish.
"""

import asyncio
import math
import socket
from collections.abc import Callable, Mapping
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.errors import SotError, UnreadableError
from sot_tui.base.records import Record
from sot_tui.client import endpoints, links, rpc
from sot_tui.client.machines.handshake import REMOTE_PROTOCOL
from sot_tui.engine.client import LocalEngine, PauseRegistryWrites
from sot_tui.engine.control_socket import listener as listeners
from sot_tui.engine.control_socket.acceptor import ConnectionAcceptor
from sot_tui.engine.control_socket.dispatcher import RequestDispatcher
from sot_tui.engine.control_socket.file_changes import FileChangeBroadcaster
from sot_tui.engine.control_socket.ops import terminal_relay, terminals as row_ops
from sot_tui.engine.control_socket.ops.admission import ClientHello, ClientRole, HandshakeRejection, HandshakeValidator
from sot_tui.engine.control_socket.ops.connection import ConnectionDropped, PeerConnection
from sot_tui.engine.control_socket.ops.request import InvalidRequestPayload, OpContext, OpRequest
from sot_tui.engine.control_socket.roster import LONG_LIVED_ROLES, ClientRoster
from sot_tui.engine.executors import GrowingThreadPool
from sot_tui.engine.mail.filer import InboxDeliverer, OfferToLinks
from sot_tui.engine.mail.hub import MailHub
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.identity import ancestry
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.terminals.row import Row
lazy from sot_tui.engine.terminals.row_manager import RowManager

HELLO_SECS = 10.0
"""How long a new connection has to send its hello (docs/reference/socket.md)."""
SILENCE_SECS = 90.0
"""A frontend or link that has sent pings is dropped after this much silence (docs/reference/socket.md)."""
SOCKET_CHECK_SECS = 5.0
"""How often the server checks that its socket file still exists."""
THREADS_LIMIT = 256
"""Threads for blocking work. Message delivery continues until this many wait for inbox locks."""
DRAIN_SECS = 5.0
"""How long running requests get to finish at shutdown. Filing a message takes no longer than its lock wait."""

LOG_REPEAT_SECS = 60.0
"""The minimum interval between two identical log lines about a rejected client."""

_HANDOFF_OPS = frozenset({"proxy.connect", "lane.connect", "fe.lease"})
"""The ops that a `handoff` connection may request (docs/reference/socket.md). None of them is implemented here."""
_WIRE_ACTIONS = frozenset({"created", "destroyed", "agent_joined", "run_ended"})
"""The row changes that are broadcast to clients (docs/reference/socket.md)."""


class ControlServerConfig(Record):
    """A daemon's message folder, host name, socket path and version."""

    home: CommHome
    environ: Mapping[str, str]
    host: str
    path: str
    """The path of the control socket."""
    version: str
    label: str = endpoints.DEFAULT_LABEL


class ControlServer:
    """Serves one daemon's control socket."""

    def __init__(  # noqa: PLR0913  (dependencies, and overrides for tests)
        self,
        config: ControlServerConfig,
        rows: RowManager,
        client: LocalEngine,
        log: Callable[[str, bool], None],
        *,
        offers: OfferToLinks | None = None,
        why_not_user: Callable[[CommHome, int], str] = ancestry.explain_why_process_is_not_user,
        on_window_count: Callable[[int], None] = lambda _count: None,
        link: Callable[[], links.LinkStatus] = links.LinkStatus,
        own_window: str = "",
        show_notice: Callable[[str], None] = lambda _words: None,
    ) -> None:
        """Set up the server without listening yet.

        `client` is the engine. `log` takes a log line and whether it reports a success. `on_window_count` gets the
        number of the user's dashboards whenever one connects or disconnects.

        `link` returns the status of this machine's connection to the hub. `own_window` is the name of the dashboard
        that this daemon runs in, and `show_notice` shows a notice in all dashboards. Tests can pass `offers` to replace
        mail delivery to other machines.
        """
        self.config = config
        self.ready = asyncio.Event()
        """Set while the server is listening."""
        self._home = config.home
        self._log = log
        self._rows = rows
        self._client = client
        self._pool = GrowingThreadPool("wire", THREADS_LIMIT)
        self._admission = HandshakeValidator(config.version, config.host, config.home.path)
        self._hub = MailHub(config.home, config.environ, config.host, self._pool.run, log)
        self.roster = ClientRoster(config.home, self._hub, log, on_window_count, link)
        self._acceptor = ConnectionAcceptor(self._start_connection_task, self._log_rejection)
        self._connections: dict[PeerConnection, None] = {}
        """All open connections, with or without a hello, as an ordered set."""
        self._unstarted_sockets: set[socket.socket] = set()
        """Sockets whose task has not started. A task that is cancelled before it starts does not close its socket."""
        self._in_flight: set[asyncio.Task[None]] = set()
        self._draining = False
        self._last_logged: dict[str, float] = {}
        """When each message about a rejected client was last logged."""
        self._listener: listeners.ControlSocketListener | None = None
        self._accepting: asyncio.Task[None] | None = None
        self._group: asyncio.TaskGroup | None = None
        self._unsubscribe_rows: Callable[[], None] = lambda: None
        context = OpContext(
            home=config.home,
            environ=config.environ,
            host=config.host,
            version=config.version,
            rows=rows,
            filer=InboxDeliverer(config.home, config.environ, config.host, self._pool.run, log, offers or self._hub),
            client=client,
            in_thread=self._pool.run,
            roster=self.roster,
            started_at=config.home.clock.monotonic(),
            why_not_user=why_not_user,
            own_window=own_window,
            show_notice=show_notice,
            log=log,
        )
        self._dispatcher = RequestDispatcher(context)

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def serve(self, mark_healthy: Callable[[], None]) -> None:
        """Listen and serve until cancelled or until the socket file is gone.

        Raises RefusedError if it cannot listen.
        """
        opening = self._pool.run(lambda: listeners.open_control_socket(self._home, self.config.path))
        self._listener = await listeners.await_listener_or_close_on_cancel(self._home, opening)
        self._unsubscribe_rows = self._rows.subscribe_to_changes(self._publish_row_change)
        unsubscribe_fleet = self._client.subscribe_to_changes(self.roster.notify_fleet_changed)
        try:
            async with asyncio.TaskGroup() as self._group:
                accepting = self._acceptor.accept_connections(self._listener.socket)
                self._accepting = self._group.create_task(accepting, name="sot-accept")
                files = FileChangeBroadcaster(
                    self._home, self.config.environ, self._pool.run, self.roster.broadcast_event
                )
                await self._pool.run(files.read_initial_contents)
                self._group.create_task(files.poll_for_changes(self.roster.has_clients), name="sot-poll")
                self.ready.set()
                mark_healthy()
                while await self._pool.run(self._owns_socket_file):
                    await wait_for_next_poll(SOCKET_CHECK_SECS)
                raise UnreadableError(f"{self.config.path} is not this daemon's socket any more")
        except BaseExceptionGroup as errors:
            # The task group wraps every error. An expected one is unwrapped, so that the user sees its message.
            expected, others = errors.split(SotError)
            if others is not None or expected is None:
                raise
            raise _find_first_exception(expected) from None
        finally:
            self.ready.clear()
            self._unsubscribe_rows()
            unsubscribe_fleet()
            for connection in tuple(self._connections):
                connection.abort_connection("")
            while self._unstarted_sockets:
                self._unstarted_sockets.pop().close()
            self._group = None
            if self._listener is not None:
                listeners.close_control_socket(self._home, self._listener)
                self._listener = None

    async def drain(self, seconds: float = DRAIN_SECS) -> None:
        """Stop accepting connections and requests, and let running requests finish."""
        self._draining = True
        await self._stop_listening()
        if self._in_flight:
            await asyncio.wait(self._in_flight, timeout=seconds)
        await asyncio.gather(*(connection.close() for connection in tuple(self._connections)), return_exceptions=True)

    def switch_to_new_terminal_manager(self, rows: RowManager) -> None:
        """Send terminal requests to `rows` from now on. Called when the service that runs agent terminals restarts."""
        self._unsubscribe_rows()
        self._rows = rows
        self._dispatcher.context = self._dispatcher.context.replace(rows=rows)
        self._unsubscribe_rows = rows.subscribe_to_changes(self._publish_row_change)

    def close(self) -> None:
        """Let the worker threads exit once their current work is done."""
        self._pool.close()

    def _publish_row_change(self, action: str, row: Row) -> None:
        if action in _WIRE_ACTIONS:
            self.roster.broadcast_event("workspace.changed", row_ops.build_row_changed_event(action, row))

    def _owns_socket_file(self) -> bool:
        return self._listener is None or listeners.owns_socket_file(self._home, self._listener)

    async def _stop_listening(self) -> None:
        """Close the listener. Accepting stops first, so that the loop never watches a reused file descriptor."""
        listener = self._listener
        self._listener = None
        if listener is None:
            return
        if self._accepting is not None:
            self._accepting.cancel()
            await asyncio.wait([self._accepting])
        await self._pool.run(lambda: listeners.close_control_socket(self._home, listener))

    def _log_rejection(self, message: str, details: str = "") -> None:
        """Log why a client was rejected. The same message is logged at most once a minute."""
        now = self._home.clock.monotonic()
        if now - self._last_logged.get(message, -math.inf) >= LOG_REPEAT_SECS:
            self._last_logged[message] = now
            self._log(message + details, False)

    # -- connections ---------------------------------------------------------------------------------------------------

    def _start_connection_task(self, accepted: socket.socket, pid: int) -> asyncio.Task[None] | None:
        if self._group is None or self._draining:
            return None
        self._unstarted_sockets.add(accepted)
        return self._group.create_task(self._run_connection(accepted, pid), name="sot-connection")

    async def _run_connection(self, accepted: socket.socket, pid: int) -> None:
        """Serve a connection until it ends. An error ends only this connection."""
        self._unstarted_sockets.discard(accepted)
        loop = asyncio.get_running_loop()
        reader = asyncio.StreamReader(limit=rpc.FRAME_LIMIT)
        protocol = asyncio.StreamReaderProtocol(reader)
        try:
            transport, _ = await loop.connect_accepted_socket(lambda: protocol, accepted)
        except OSError:
            accepted.close()
            return
        connection = PeerConnection(reader, asyncio.StreamWriter(transport, protocol, reader, loop), pid)
        self._connections[connection] = None
        writing = asyncio.create_task(connection.run_write_loop(), name="sot-connection-out")
        try:
            await self._serve_requests(connection)
        except ConnectionDropped as dropped:
            connection.abort_connection(str(dropped))
        except TimeoutError:
            connection.abort_connection("it was silent")
        except Exception as error:  # noqa: BLE001  (an error must end only this connection)
            self._log(f"a connection ended by a fault: {type(error).__name__}: {error}", False)
        finally:
            self._connections.pop(connection, None)
            self.roster.remove_client(connection)
            # A dashboard pauses registry writes while a recovery dialog is open. Once it has disconnected, it can no
            # longer end those pauses itself.
            while connection.write_pauses:
                connection.write_pauses -= 1
                await self._client.run_command(PauseRegistryWrites(paused=False))
            writing.cancel()
            with suppress(asyncio.CancelledError):
                await writing
            await connection.close()

    async def _serve_requests(self, connection: PeerConnection) -> None:
        """Accept or reject a client's hello, then serve it until all its requests are answered."""
        async with asyncio.timeout(HELLO_SECS):
            first = await connection.read_frame()
        if first is None:
            return
        hello = await self._validate_hello(connection, first)
        if isinstance(hello, HandshakeRejection):
            self._log_rejection(
                f"a hello was refused ({hello.code})", f", of process {connection.pid}: {hello.message}"
            )
            await connection.send(rpc.encode_frame(first.number, "res", "hello", hello.to_payload()))
            return
        if hello.role is ClientRole.HANDOFF:
            await self._reject_unsupported_handoff_role(connection, first)
            return
        self._admit_client(connection, hello, first)
        await self._dispatch_frames(connection, hello.role)
        # A client that has finished sending may still be waiting for responses.
        if connection.in_flight:
            await asyncio.wait(connection.in_flight)
        await connection.flush()

    async def _dispatch_frames(self, connection: PeerConnection, role: ClientRole) -> None:
        """Read an admitted client's frames until it has finished sending.

        Each request gets its own task. Reading pauses while the connection has `PENDING_LIMIT` requests open.
        """
        has_pinged = False
        while True:
            # Silence is a sign of a dead peer only if the client has shown that it sends pings.
            expects_pings = has_pinged and role in LONG_LIVED_ROLES
            silence_limit = SILENCE_SECS if expects_pings else None
            async with asyncio.timeout(silence_limit):
                frame = await connection.read_frame()
                if frame is None:
                    return
                await connection.skip_frame_blob(frame.blob_size)
            if frame.kind == "res" and role is ClientRole.LINK:
                self._hub.handle_response(connection, frame)
            elif frame.kind == "evt" and frame.op == "tui.terminal":
                # Terminal input is handled here and not in a task, so that keys keep their order.
                with suppress(InvalidRequestPayload):
                    terminal_relay.handle_terminal_event(OpRequest(frame.op, frame.payload, connection))
            elif frame.kind == "req":
                if frame.op == "hello":
                    raise ConnectionDropped("it said hello twice")
                if frame.op == "ping":
                    has_pinged = True
                await connection.pending.acquire()
                self._start_request_task(connection, frame)

    async def _validate_hello(
        self, connection: PeerConnection, first: rpc.DaemonFrame
    ) -> ClientHello | HandshakeRejection:
        """Check a client's first frame. A link is offered other agents' mail, so no agent may open one."""
        hello = self._admission.validate(first)
        claims_to_be_link = isinstance(hello, ClientHello) and hello.role is ClientRole.LINK
        if claims_to_be_link and connection.pid:
            reason = await self._pool.run(lambda: self._dispatcher.context.why_not_user(self._home, connection.pid))
            if reason:
                return HandshakeRejection("not_a_person", f"this process is no link of another machine: {reason}")
        return hello

    def _admit_client(self, connection: PeerConnection, hello: ClientHello, first: rpc.DaemonFrame) -> None:
        """Answer a client's handshake, replay the events that it missed, and subscribe it to new ones."""
        connection.hello = hello
        self.roster.add_client(connection)
        missed = self.roster.list_events_missed_by_client(hello)
        connection.send_event(self._build_hello_response(first, has_lost_events=missed is None))
        for data in missed or ():
            connection.send_event(data)

    def _build_hello_response(self, first: rpc.DaemonFrame, *, has_lost_events: bool) -> bytes:
        """Return the response to a client's handshake.

        `has_lost_events` tells a reconnecting client that some of the events it missed are no longer available.
        """
        payload = {
            "session_id": self.roster.session,
            "revision": self.roster.latest_event_number,
            "snapshot_pending": has_lost_events,
            "host": self.config.host,
            "project_root": paths.home_folder(self.config.environ),
            "label": self.config.label,
            "clients_connected": len(self.roster.list_clients()),
            "protocol": rpc.PROTOCOL,
            "app_version": self.config.version,
            "proxy": False,
            "comm_home": self._home.path,
        }
        if first.payload.get("remote") is True:
            payload["remote_protocol"] = REMOTE_PROTOCOL
        return rpc.encode_frame(first.number, "res", "hello", payload, self.roster.latest_event_number)

    async def _reject_unsupported_handoff_role(self, connection: PeerConnection, first: rpc.DaemonFrame) -> None:
        """Complete the handshake of a client with the unsupported `handoff` role, then refuse its first request."""
        await connection.send(self._build_hello_response(first, has_lost_events=False))
        async with asyncio.timeout(HELLO_SECS):
            frame = await connection.read_frame()
        if frame is None or frame.kind != "req":
            return
        if frame.op in _HANDOFF_OPS:
            payload = {"error": f"unknown op: {frame.op}"}
        else:
            payload = {"error": f"a handoff connection cannot ask for {frame.op}", "code": "bad_request"}
        await connection.send(rpc.encode_frame(frame.number, "res", frame.op, payload))

    def _start_request_task(self, connection: PeerConnection, frame: rpc.DaemonFrame) -> None:
        if self._group is None or self._draining:
            connection.pending.release()
            return
        task = self._group.create_task(
            self._dispatcher.handle_request(connection, frame), name=f"sot-op-{frame.op[:40]}"
        )
        for tasks in (self._in_flight, connection.in_flight):
            tasks.add(task)
            task.add_done_callback(tasks.discard)


def _find_first_exception(group: BaseExceptionGroup[SotError]) -> BaseException:
    error: BaseException = group
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error
